"""jOOQ generates classes from a schema, and jooq/Queries.java runs queries with them."""

import os
from pathlib import Path

from support import connection, query, run

database = connection()
SOURCES = Path(__file__).with_name("jooq")
query((SOURCES / "schema.sql").read_text())
Path("library.xml").write_text(f"""
<configuration>
  <onError>FAIL</onError>
  <jdbc>
    <url>jdbc:postgresql://{database["host"]}:{database["port"]}/{database["dbname"]}</url>
    <user>{database["user"]}</user>
    <password>{database["password"]}</password>
  </jdbc>
  <generator>
    <database><inputSchema>public</inputSchema></database>
    <target><packageName>library</packageName><directory>generated</directory></target>
  </generator>
</configuration>
""")
run("java", "org.jooq.codegen.GenerationTool", "library.xml")
os.environ["CLASSPATH"] += os.pathsep + "classes"
run("javac", "-d", "classes", *Path("generated").rglob("*.java"))
run("javac", "-d", "classes", "-Xlint:all,-classfile,-path", "-Werror", SOURCES / "Queries.java")
run("java", "scenarios.Queries")

"""Liquibase updates and rolls back a schema, and rebuilds it from a generated changelog."""

import json
import shutil
from pathlib import Path

from support import connection, equal, query, run

database = connection()
Path("liquibase.properties").write_text(f"""
url = jdbc:postgresql://{database["host"]}:{database["port"]}/{database["dbname"]}
username = {database["user"]}
password = {database["password"]}
liquibase.analytics.enabled = false
liquibase.showBanner = false
""")
shutil.copy(Path(__file__).with_name("liquibase_changelog.yaml"), "changelog.yaml")
Path("customers.csv").write_text("name,active\nAda,true\nBob,false\n")
CHANGELOG = "--changelog-file=changelog.yaml"
APPLIED = "SELECT id FROM databasechangelog ORDER BY orderexecuted"


def liquibase(*arguments):
    return run("java", "liquibase.integration.commandline.LiquibaseCommandLine", *arguments)


def snapshot():
    """The objects that Liquibase sees, by kind and name."""
    found = json.loads(liquibase("snapshot", "--snapshot-format=json"))["snapshot"]["objects"]
    objects = {}
    for java_class, entries in found.items():
        values = [value for entry in entries for value in entry.values()]
        objects[java_class.split(".")[-1]] = {value["name"]: value for value in values}
    return objects


def check_schema():
    objects = snapshot()
    equal(
        sorted(objects["Table"]),
        ["customer", "databasechangelog", "databasechangeloglock", "invoice"],
    )
    equal(
        sorted(objects["Index"]),
        [
            "by_customer",
            "customer_name_key",
            "customer_pkey",
            "databasechangeloglock_pkey",
            "invoice_pkey",
        ],
    )
    equal(list(objects["View"]), ["debt"])
    equal(list(objects["UniqueConstraint"]), ["customer_name_key"])
    equal(objects["Table"]["customer"]["remarks"], "People who buy")
    equal(objects["Column"]["issued"]["type"]["typeName"], "timestamptz")
    equal(list(objects["Sequence"]), ["invoice_number"])
    assert objects["Sequence"]["invoice_number"]["incrementBy"].startswith("5!")
    assert objects["ForeignKey"]["invoice_customer"]["deleteRule"].startswith("importedKeyCascade")


liquibase("update", CHANGELOG)
equal(query(APPLIED), ["tables", "data", "tag", "refactor", "widen"])
equal(query("SELECT * FROM debt ORDER BY 1"), ["Ada|London|14.50", "Bob|London|7.00"])
equal(query("SELECT id FROM invoice ORDER BY 1"), ["100", "105", "110"])
assert "is up to date" in liquibase("status", CHANGELOG)
check_schema()
liquibase("generate-changelog", "--changelog-file=generated.xml")

liquibase("rollback", "--tag=loaded", CHANGELOG)
equal(query(APPLIED), ["tables", "data"])
equal(query("SELECT * FROM customer ORDER BY name"), ["1|Ada|t", "2|Bob|f"])

liquibase("drop-all")
equal(query("SELECT relname FROM pg_class WHERE relnamespace = 'public'::regnamespace"), [])
liquibase("update", "--changelog-file=generated.xml")
check_schema()

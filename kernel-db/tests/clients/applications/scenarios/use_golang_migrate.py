"""golang-migrate migrates from several processes at once, recovers from a failure, and drops."""

import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from support import URL, equal, query, run

MIGRATE = ["migrate", "-path", ".", "-database", f"{URL}?sslmode=disable"]
VERSION = "SELECT version, dirty FROM schema_migrations"


def write(name, up, down):
    Path(f"{name}.up.sql").write_text(up)
    Path(f"{name}.down.sql").write_text(down)


write(
    "1_users",
    """
    CREATE TABLE IF NOT EXISTS users (id serial PRIMARY KEY, name varchar(50) UNIQUE NOT NULL);
    CREATE TABLE logins (user_id integer REFERENCES users, at timestamptz DEFAULT now());
    INSERT INTO users (name) VALUES ('Ada'), ('Bob');
    """,
    "DROP TABLE IF EXISTS logins, users;",
)
write(
    "2_mood",
    """
    BEGIN;
    CREATE TYPE mood AS ENUM ('happy', 'sad');
    ALTER TABLE users ADD COLUMN mood mood;
    UPDATE users SET mood = 'happy' WHERE name = 'Ada';
    COMMIT;
    """,
    "BEGIN; ALTER TABLE users DROP COLUMN mood; DROP TYPE mood; COMMIT;",
)
write("3_index", "CREATE INDEX by_name ON users (lower(name));", "DROP INDEX by_name;")
# An advisory lock lets only one of them migrate.
with ThreadPoolExecutor() as pool:
    list(pool.map(lambda _: run(*MIGRATE, "up"), range(3)))
equal(query(VERSION), ["3|f"])
equal(query("SELECT * FROM users ORDER BY id"), ["1|Ada|happy", "2|Bob|"])

require_mood = "ALTER TABLE users ALTER mood SET NOT NULL;"
allow_no_mood = "ALTER TABLE users ALTER mood DROP NOT NULL;"
write("4_required", f"UPDATE users SET name = upper(name); {require_mood}", allow_no_mood)
failed = subprocess.run([*MIGRATE, "up"], capture_output=True, text=True)
assert failed.returncode != 0 and "contains null values" in failed.stderr, failed.stderr
equal(query(VERSION), ["4|t"])
write("4_required", f"UPDATE users SET mood = 'sad' WHERE id = 2; {require_mood}", allow_no_mood)
run(*MIGRATE, "force", "3")
run(*MIGRATE, "up")
equal(query("SELECT * FROM users ORDER BY id"), ["1|Ada|happy", "2|Bob|sad"])

run(*MIGRATE, "goto", "1")
equal(query(VERSION), ["1|f"])
equal(query("SELECT * FROM users ORDER BY id"), ["1|Ada", "2|Bob"])
run(*MIGRATE, "drop", "-f")
equal(query("SELECT tablename FROM pg_tables WHERE schemaname = 'public'"), [])

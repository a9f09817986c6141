"""goose migrates up, down and out of order, and survives a failed migration."""

import subprocess
from pathlib import Path

from support import URL, equal, query, run

GOOSE = ["goose", "postgres", URL]
APPLIED = "SELECT version_id FROM goose_db_version WHERE version_id > 0 ORDER BY id"


def write(name, up, down, header=""):
    Path(f"{name}.sql").write_text(f"{header}\n-- +goose Up\n{up}\n-- +goose Down\n{down}\n")


write(
    "1_tables",
    """
    CREATE TYPE state AS ENUM ('draft', 'public');
    CREATE TABLE post (id bigserial PRIMARY KEY, title text NOT NULL, state state DEFAULT 'draft');
    INSERT INTO post (title) VALUES ('Hello World');
    """,
    "DROP TABLE post; DROP TYPE state;",
)
write(
    "2_slug",
    """
    ALTER TABLE post ADD slug text;
-- +goose StatementBegin
    CREATE FUNCTION set_slug() RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN
      NEW.slug := regexp_replace(lower(NEW.title), '[^a-z]+', '-', 'g');
      RETURN NEW;
    END $$;
-- +goose StatementEnd
    CREATE TRIGGER set_slug BEFORE INSERT OR UPDATE ON post
      FOR EACH ROW EXECUTE FUNCTION set_slug();
    UPDATE post SET state = 'public';
    ALTER TABLE post ALTER slug SET NOT NULL;
    """,
    "DROP FUNCTION set_slug CASCADE; ALTER TABLE post DROP slug;",
)
write(
    "4_index",
    "CREATE UNIQUE INDEX CONCURRENTLY by_slug ON post (slug);",
    "DROP INDEX CONCURRENTLY by_slug;",
    header="-- +goose NO TRANSACTION",
)
run(*GOOSE, "up")
equal(query(APPLIED), ["1", "2", "4"])
equal(query("SELECT * FROM post"), ["1|Hello World|public|hello-world"])

write(
    "5_duplicate",
    "ALTER TABLE post ADD views integer;\nINSERT INTO post (title) VALUES ('hello, world');",
    "",
)
failed = subprocess.run([*GOOSE, "up"], capture_output=True, text=True)
assert failed.returncode != 0 and "SQLSTATE 23505" in failed.stderr, failed.stderr
equal(query("SELECT * FROM post"), ["1|Hello World|public|hello-world"])
Path("5_duplicate.sql").unlink()

run(*GOOSE, "redo")
write("3_late", "INSERT INTO post (title) VALUES ('Late news');", "DELETE FROM post WHERE id > 1;")
run(*GOOSE, "-allow-missing", "up")
equal(query(APPLIED), ["1", "2", "4", "3"])
equal(query("SELECT slug FROM post ORDER BY id"), ["hello-world", "late-news"])

run(*GOOSE, "down-to", "1")
equal(query("SELECT * FROM post"), ["1|Hello World|public"])
run(*GOOSE, "reset")
equal(query(APPLIED), [])
equal(query("SELECT to_regclass('post'), to_regtype('state')"), ["|"])

"""Gitea hosts a repository, tracks and searches its issues, and deletes it."""

import os
import secrets
import shutil
from pathlib import Path

from support import connection, equal, free_port, json_api, query, run, server, wait_for

NOBODY = 65534
port, database = free_port(), connection()
program = shutil.which("gitea")
# Gitea refuses to run as root, and another user may be unable to read root's folders.
if os.geteuid() == 0:
    program = shutil.copy(program, Path.cwd())
    "localhost".encode("idna")  # Loads the codec that sockets need.
    os.chown(".", NOBODY, NOBODY)
    os.setgid(NOBODY)
    os.setuid(NOBODY)
Path("app.ini").write_text(f"""
[database]
DB_TYPE = postgres
HOST = {database["host"]}:{database["port"]}
NAME = {database["dbname"]}
USER = {database["user"]}
PASSWD = {database["password"]}
DB_RETRIES = 1
[server]
HTTP_ADDR = 127.0.0.1
HTTP_PORT = {port}
DISABLE_SSH = true
OFFLINE_MODE = true
[security]
INSTALL_LOCK = true
[indexer]
ISSUE_INDEXER_TYPE = db
[cron.update_checker]
ENABLED = false
""")
gitea = [program, "--work-path", Path.cwd(), "--config", Path("app.ini").resolve()]
run(*gitea, "migrate")
account = ["--username", "ada", "--email", "ada@example.com", "--password", secrets.token_hex()]
run(*gitea, "admin", "user", "create", "--admin", *account)
token = run(*gitea, "admin", "user", "generate-access-token", "--username", "ada", "--raw")
api = json_api(port, "/api/v1", Authorization=f"token {token.split()[-1]}")
REPO = "/repos/lab/engine"


def issues(condition):
    return [issue["number"] for issue in api("GET", f"{REPO}/issues?{condition}")]


with server(*gitea, "web", port=port):
    api("POST", "/orgs", {"username": "lab"})
    api("POST", "/orgs/lab/repos", {"name": "engine", "auto_init": True})
    label = api("POST", f"{REPO}/labels", {"name": "bug", "color": "#ff0000"})["id"]
    milestone = api("POST", f"{REPO}/milestones", {"title": "First"})["id"]
    api("POST", f"{REPO}/issues", {"title": "Gears jam", "labels": [label], "milestone": milestone})
    api("POST", f"{REPO}/issues", {"title": "Print tables", "assignees": ["ada"]})
    api("POST", f"{REPO}/issues/2/comments", {"body": "Needs paper, and #1"})
    equal([issues(each) for each in ["labels=bug", "q=PAPER", "assigned_by=ada"]], [[1], [2], [2]])
    api("PATCH", f"{REPO}/issues/1", {"state": "closed"})
    equal(issues("state=open"), [2])
    equal(api("GET", f"{REPO}/milestones/{milestone}")["closed_issues"], 1)

    api("POST", f"{REPO}/contents/notes.txt", {"content": "b2ls", "new_branch": "oil"})
    wait_for(lambda: len(api("GET", f"{REPO}/branches")) == 2)
    pull = api("POST", f"{REPO}/pulls", {"title": "Add oil", "head": "oil", "base": "main"})
    equal(pull["number"], 3)
    equal([repo["open_pr_counter"] for repo in api("GET", "/repos/search?q=gin")["data"]], [1])
    assert sum(slot["contributions"] for slot in api("GET", "/users/ada/heatmap")) >= 5
    api("DELETE", REPO)
equal(query("SELECT count(*) FROM issue"), ["0"])
run(*gitea, "doctor", "check", "--run", "check-db-consistency")

"""n8n migrates, imports a workflow, and runs it from its command line and behind a webhook."""

import json
import os
import secrets
from pathlib import Path

from support import connection, equal, free_port, json_api, query, run, server, wait_for

port, database = free_port(), connection()
os.environ.update(
    DB_TYPE="postgresdb",
    DB_POSTGRESDB_HOST=database["host"],
    DB_POSTGRESDB_PORT=str(database["port"]),
    DB_POSTGRESDB_USER=database["user"],
    DB_POSTGRESDB_PASSWORD=database["password"],
    DB_POSTGRESDB_DATABASE=database["dbname"],
    N8N_ENCRYPTION_KEY=secrets.token_hex(),
    N8N_LISTEN_ADDRESS="127.0.0.1",
    N8N_PORT=str(port),
    N8N_RUNNERS_ENABLED="false",
    N8N_DISABLE_UI="true",
    # The default engine needs a native module, which the installation does not build.
    N8N_EXPRESSION_ENGINE="legacy",
    # Each of these would call n8n's own servers.
    N8N_DIAGNOSTICS_ENABLED="false",
    N8N_VERSION_NOTIFICATIONS_ENABLED="false",
    N8N_TEMPLATES_ENABLED="false",
    N8N_DYNAMIC_BANNERS_ENABLED="false",
    N8N_LICENSE_AUTO_RENEW_ENABLED="false",
    N8N_COMMUNITY_PACKAGES_ENABLED="false",
    N8N_VERIFIED_PACKAGES_ENABLED="false",
)
http = json_api(port, "")


def node(name, kind, version, **parameters):
    return {
        "id": name,
        "name": name,
        "type": f"n8n-nodes-base.{kind}",
        "typeVersion": version,
        "position": [0, 0],
        "parameters": parameters,
    }


def workflow(name, trigger, teeth):
    """A workflow that doubles the value of the expression `teeth`."""
    output = "={{ { doubled: 2 * (" + teeth + ") } }}"
    return {
        "id": name,
        "name": name,
        "active": False,
        "tags": [{"name": name}],
        "nodes": [trigger, node("Double", "set", 3.4, mode="raw", jsonOutput=output)],
        "connections": {"Start": {"main": [[{"node": "Double", "type": "main", "index": 0}]]}},
    }


def executions():
    return query('SELECT "workflowId", mode, status FROM execution_entity ORDER BY id')


hook = node("Start", "webhook", 2, path="gear", httpMethod="POST", responseMode="lastNode")
workflows = [
    workflow("manual", node("Start", "manualTrigger", 1), "21"),
    workflow("hooked", {**hook, "webhookId": "gear"}, "$json.body.teeth"),
]
Path("workflows.json").write_text(json.dumps(workflows))
# The first command runs the migrations.
run("n8n", "import:workflow", "--input=workflows.json")
equal(query("SELECT count(*) FROM workflows_tags"), ["2"])
# An early migration gives this column a default with uuid_in.
equal(query('SELECT substr(id::text, 15, 1) FROM "user"'), ["4"])

assert '"doubled": 42' in run("n8n", "execute", "--id=manual", "--rawOutput")
equal(executions(), ["manual|cli|success"])

run("n8n", "update:workflow", "--id=hooked", "--active=true")
with server("n8n", "start", port=port):
    wait_for(lambda: query('SELECT "webhookPath" FROM webhook_entity') == ["gear"])
    equal(http("POST", "/webhook/gear", {"teeth": 8}), {"doubled": 16})
    wait_for(lambda: executions()[1:] == ["hooked|webhook|success"])
    counted = "SELECT count FROM workflow_statistics WHERE name = 'production_success'"
    wait_for(lambda: query(f"{counted} AND \"workflowId\" = 'hooked'") == ["1"])

run("n8n", "export:workflow", "--all", "--output=exported.json")
exported = json.loads(Path("exported.json").read_text())
equal(
    {each["id"]: each["nodes"] for each in exported},
    {each["id"]: each["nodes"] for each in workflows},
)

"""JupyterHub manages users, groups and tokens, spawns a server, and has them after a restart."""

import json
import secrets
import sys
from pathlib import Path

from support import equal, free_port, json_api, server, sqlalchemy_url, wait_for

port, token = free_port(), secrets.token_hex()
# A file server takes the place of the user's notebook server, which does not use the database.
notebook_port = free_port()
notebook = [sys.executable, "-m", "http.server", "--bind", "127.0.0.1", str(notebook_port)]
scopes = ["admin:users", "admin:groups", "admin:servers", "tokens"]
config = {
    "JupyterHub": {
        "db_url": sqlalchemy_url("psycopg2"),
        "bind_url": f"http://127.0.0.1:{free_port()}",
        "hub_bind_url": f"http://127.0.0.1:{port}",
        "authenticator_class": "null",
        "spawner_class": "simple",
        "services": [{"name": "suite", "api_token": token}],
        "load_roles": [{"name": "suite", "scopes": scopes, "services": ["suite"]}],
    },
    "ConfigurableHTTPProxy": {"api_url": f"http://127.0.0.1:{free_port()}"},
    "Spawner": {"cmd": notebook, "port": notebook_port, "http_timeout": 600},
    "SimpleLocalProcessSpawner": {"home_dir_template": f"{Path.cwd()}/{{username}}"},
}
Path("hub.json").write_text(json.dumps(config))
api = json_api(port, "/hub/api", Authorization=f"token {token}")


def users(condition):
    return [user["name"] for user in api("GET", f"/users?{condition}")]


with server("jupyterhub", "-f", "hub.json", port=port):
    api("POST", "/users", {"usernames": ["ada", "alan", "grace"]})
    api("POST", "/users/ada", {}, fails=409)
    api("POST", "/groups/lab", {"users": ["ada", "grace"]})
    issued = api("POST", "/users/ada/tokens", {"expires_in": 3600})
    equal(users("name_filter=RAC"), ["grace"])
    equal(users("sort=-name&limit=2"), ["grace", "alan"])
    api("POST", "/users/ada/server", {})
    equal(wait_for(lambda: users("state=ready")), ["ada"])
    api("DELETE", "/users/ada/server")
    wait_for(lambda: len(users("state=inactive")) == 3)

with server("jupyterhub", "-f", "hub.json", port=port):
    ada = json_api(port, "/hub/api", Authorization=f"token {issued['token']}")
    equal(ada("GET", "/user")["groups"], ["lab"])
    api("DELETE", "/users/ada")
    ada("GET", "/user", fails=403)
    equal(api("GET", "/groups/lab")["users"], ["grace"])

"""Synapse, a Matrix server, runs its background updates, and then delivers and searches a chat."""

import json
from pathlib import Path

from support import connection, equal, free_port, json_api, query, run, server, wait_for

port = free_port()
listener = {"port": port, "bind_addresses": ["127.0.0.1"], "type": "http"}
config = {
    "server_name": "localhost",
    "listeners": [{**listener, "resources": [{"names": ["client"]}]}],
    "database": {"name": "psycopg2", "args": connection()},
    "report_stats": False,
    "trusted_key_servers": [],
    "federation_domain_whitelist": [],
    "signing_key_path": "signing.key",
    "enable_registration": True,
    "enable_registration_without_verification": True,
    "bcrypt_rounds": 4,
    "rc_message": {"per_second": 1000, "burst_count": 1000},
    "background_updates": {"sleep_enabled": False},
}
Path("synapse.yaml").write_text(json.dumps(config))
CLIENT = "/_matrix/client/v3"
TEXTS = ["The engines are running", "Lunch at noon?", "One engine has stopped"]


def register(name):
    account = {"username": name, "password": name, "auth": {"type": "m.login.dummy"}}
    token = json_api(port, CLIENT)("POST", "/register", account)["access_token"]
    return json_api(port, CLIENT, Authorization=f"Bearer {token}")


def bodies(events):
    return [event["content"]["body"] for event in events if "body" in event["content"]]


def chat(ada, alan):
    room_id = ada("POST", "/createRoom", {"name": "Lab", "invite": ["@alan:localhost"]})["room_id"]
    room = f"/rooms/{room_id}"
    alan("POST", f"{room}/join", {})
    since = alan("GET", "/sync")["next_batch"]
    sent = [
        ada("PUT", f"{room}/send/m.room.message/{n}", {"msgtype": "m.text", "body": text})
        for n, text in enumerate(TEXTS)
    ]
    alan("POST", f"{room}/receipt/m.read/{sent[0]['event_id']}", {})
    news = alan("GET", f"/sync?since={since}")["rooms"]["join"][room_id]
    equal(bodies(news["timeline"]["events"]), TEXTS)
    equal(news["unread_notifications"]["notification_count"], 2)
    ada("PUT", f"{room}/redact/{sent[1]['event_id']}/redaction", {})
    return room


def search(user):
    request = {"search_categories": {"room_events": {"search_term": "engine -stopped"}}}
    found = user("POST", "/search", request)["search_categories"]["room_events"]
    equal(bodies(hit["result"] for hit in found["results"]), TEXTS[:1])
    assert "engines" in found["highlights"], found
    request = {"search_term": "ad"}
    people = wait_for(lambda: user("POST", "/user_directory/search", request)["results"])
    equal([person["user_id"] for person in people], ["@ada:localhost"])


def exchange_keys(ada, alan):
    device = ada("GET", "/account/whoami")["device_id"]
    ada("POST", "/keys/upload", {"one_time_keys": {"curve25519:a": "key"}})
    claim = {"one_time_keys": {"@ada:localhost": {device: "curve25519"}}}
    claimed = alan("POST", "/keys/claim", claim)["one_time_keys"]
    equal(claimed, {"@ada:localhost": {device: {"curve25519:a": "key"}}})
    equal(alan("POST", "/keys/claim", claim)["one_time_keys"], {})


run("generate_signing_key", "-o", "signing.key")
run("update_synapse_database", "--database-config", "synapse.yaml", "--run-background-updates")
equal(query("SELECT update_name FROM background_updates"), [])
with server("synapse_homeserver", "-c", "synapse.yaml", port=port):
    ada, alan = register("ada"), register("alan")
    room = chat(ada, alan)
    search(alan)
    exchange_keys(ada, alan)
# A new process has empty caches.
with server("synapse_homeserver", "-c", "synapse.yaml", port=port):
    equal(bodies(alan("GET", f"{room}/messages?dir=b")["chunk"]), [TEXTS[2], TEXTS[0]])
    equal(len(alan("GET", "/sync")["rooms"]["join"]), 1)

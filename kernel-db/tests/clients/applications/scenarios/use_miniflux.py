"""Miniflux subscribes to a feed, refreshes it, and searches, marks and cleans up its entries."""

import base64
import os
import secrets
from pathlib import Path

from support import URL, equal, free_port, json_api, query, run, server

port, feed_port, password = free_port(), free_port(), secrets.token_hex()
os.environ.update(
    DATABASE_URL=f"{URL}?sslmode=disable",
    LISTEN_ADDR=f"127.0.0.1:{port}",
    CREATE_ADMIN="1",
    ADMIN_USERNAME="ada",
    ADMIN_PASSWORD=password,
    FETCHER_ALLOW_PRIVATE_NETWORKS="1",
)
SITE = f"http://127.0.0.1:{feed_port}"
login = base64.b64encode(f"ada:{password}".encode()).decode()
api = json_api(port, "/v1", Authorization=f"Basic {login}")


def publish(*articles):
    items = "".join(
        f"""<item>
          <title>{title}</title><description>{text}</description><category>news</category>
          <link>{SITE}/{day}</link><pubDate>0{day} Jan 2024 10:00:00 GMT</pubDate>
          <enclosure url="{SITE}/{day}.mp3" type="audio/mpeg" length="{day}"/>
        </item>"""
        for day, (title, text) in enumerate(articles, 1)
    )
    channel = f"<channel><title>Engines</title><link>{SITE}</link>{items}</channel>"
    Path("site/feed.xml").write_text(f'<rss version="2.0">{channel}</rss>')


def entries(condition=""):
    return api("GET", f"/entries?order=published_at&direction=asc&{condition}")["entries"]


def titles(condition=""):
    return [entry["title"] for entry in entries(condition)]


def read_feed():
    category = api("POST", "/categories", {"title": "Machines"})["id"]
    subscription = {
        "feed_url": f"{SITE}/feed.xml",
        "category_id": category,
        "ignore_http_cache": True,
    }
    feed = api("POST", "/feeds", subscription)["feed_id"]
    equal(titles(), ["Gears", "Paper"])
    publish(("Gears", "They were jamming"), ("Cards", "Punched holes"), ("Oil", "Ends a jam"))
    api("PUT", f"/feeds/{feed}/refresh")
    equal(titles(), ["Gears", "Cards", "Oil"])
    equal(sorted(titles("search=jams")), ["Gears", "Oil"])
    equal(titles("published_after=1704153600&limit=1"), ["Cards"])

    api("PUT", "/users/1", {"timezone": "Europe/Paris"})
    gears, cards, _ = entries()
    equal((gears["published_at"], gears["tags"]), ("2024-01-01T11:00:00+01:00", ["news"]))
    equal([each["size"] for each in api("GET", f"/entries/{cards['id']}")["enclosures"]], [2])
    api("PUT", "/entries", {"entry_ids": [gears["id"], cards["id"]], "status": "read"})
    api("PUT", f"/entries/{cards['id']}/bookmark")
    equal(titles("starred=true"), ["Cards"])
    equal(api("GET", "/feeds/counters"), {"reads": {str(feed): 2}, "unreads": {str(feed): 1}})
    counts = api("GET", "/categories?counts=true")
    equal({each["title"]: each["total_unread"] for each in counts}, {"All": 0, "Machines": 1})
    api("PUT", f"/categories/{category}/mark-all-as-read")
    equal(titles("status=unread"), [])
    return feed


run("miniflux", "-migrate")
Path("site").mkdir()
publish(("Gears", "They were jamming"), ("Paper", "Printed tables"))
site = ["python3", "-m", "http.server", "-b", "127.0.0.1", "-d", "site", str(feed_port)]
with server(*site, port=feed_port), server("miniflux", port=port):
    feed = read_feed()
    # The cleanup keeps starred entries.
    query("UPDATE entries SET created_at = now() - interval '1 year'")
    run("miniflux", "-run-cleanup-tasks")
    equal(titles("status=read"), ["Cards"])
    api("DELETE", f"/feeds/{feed}")
equal(query("SELECT count(*) FROM enclosures"), ["0"])

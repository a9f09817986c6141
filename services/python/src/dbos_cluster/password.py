"""Keeps the submitter's password out of a job, as in scheduler/src/jobs/spec/password.rs."""

import re
from urllib.parse import quote, urlsplit

import psycopg
from psycopg.conninfo import conninfo_to_dict, make_conninfo

from .session import Session


def omit_password(session: Session, inherited: dict[str, str]) -> dict[str, str]:
    """The variables without the session's password, if its tasks get a login of their own."""
    connection = session.connection
    if not connection.pgconn.used_password:
        return inherited
    password = connection.info.password
    cleaned = {
        name: _without(value, password)
        for name, value in inherited.items()
        if value != password or "PASS" not in name.upper()
    }
    if cleaned != inherited and session.value("SELECT sched.gets_login(current_user::text)"):
        return cleaned
    return inherited


def _without(value: str, password: str) -> str:
    # This also serves the URLs of drivers, such as postgresql+psycopg://.
    for spelling in (password, quote(password, safe="")):
        value = value.replace(f":{spelling}@", "@")
    urls = re.split(r",(?=\s*postgres(?:ql)?://)", value)
    return ",".join(_connection_without(url, password) for url in urls)


def _connection_without(text: str, password: str) -> str:
    try:
        parameters = conninfo_to_dict(text)
    except psycopg.ProgrammingError:
        return text
    if parameters.pop("password", None) != password:
        return text
    if "://" not in text:
        return make_conninfo("", **parameters)
    url = urlsplit(text)
    user, sign, hosts = url.netloc.rpartition("@")
    query = "&".join(pair for pair in url.query.split("&") if not pair.startswith("password="))
    address = f"{url.scheme}://{user.partition(':')[0]}{sign}{hosts}{url.path}"
    return f"{address}?{query}" if query else address

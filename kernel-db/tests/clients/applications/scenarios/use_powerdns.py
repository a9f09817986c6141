"""PowerDNS stores and signs a zone, and answers DNS queries from it."""

import os
import socket
import struct
from pathlib import Path

from support import URL, connection, equal, free_port, query, run, server

NO_ERROR, NO_SUCH_NAME = 0, 3
root, port = Path(os.environ["APPLICATION"]), free_port()
config = {
    "launch": "gpgsql",
    "module-dir": next(root.glob("usr/lib/*/pdns")),
    "gpgsql-dnssec": "yes",
    **{f"gpgsql-{name}": value for name, value in connection().items()},
    "local-address": "127.0.0.1",
    "local-port": port,
    "socket-dir": Path.cwd(),
    "security-poll-suffix": "",
    "cache-ttl": 0,
    "query-cache-ttl": 0,
    "negquery-cache-ttl": 0,
}
Path("pdns.conf").write_text("".join(f"{name}={value}\n" for name, value in config.items()))


def pdnsutil(words):
    return run("pdnsutil", "--config-dir=.", *words.split())


def resolve(name):
    """The response code, and the address if there is one. The format is that of RFC 1035."""
    labels = b"".join(bytes([len(label)]) + label.encode() for label in f"{name}.".split("."))
    request = struct.pack("!6H", 1, 0, 1, 0, 0, 0) + labels + struct.pack("!2H", 1, 1)
    with socket.create_connection(("127.0.0.1", port)) as link, link.makefile("rb") as stream:
        link.sendall(len(request).to_bytes(2) + request)
        response = stream.read(int.from_bytes(stream.read(2)))
    _, flags, _, answers = struct.unpack_from("!4H", response)
    return flags & 15, socket.inet_ntoa(response[-4:]) if answers else None


schema = root / "usr/share/pdns-backend-pgsql/schema/schema.pgsql.sql"
run("psql", "-Xq", "-v", "ON_ERROR_STOP=1", "-f", schema, URL)
pdnsutil("create-zone lab.test ns.lab.test")
pdnsutil("add-record lab.test ns A 192.0.2.1")
pdnsutil("add-record lab.test *.pool A 192.0.2.2")
pdnsutil("secure-zone lab.test")
pdnsutil("rectify-zone lab.test")
assert "0 errors" in pdnsutil("check-zone lab.test")
pdnsutil("add-autoprimary 2001:DB8:0::1 ns.lab.test staff")
assert "2001:db8::1" in pdnsutil("list-autoprimaries")
pdnsutil("remove-autoprimary 2001:db8::1 ns.lab.test")
equal(pdnsutil("list-autoprimaries"), "")
# PowerDNS's own test of a backend includes the ordered lookups of DNSSEC.
report = pdnsutil("test-schema schema.test")
assert "[+] ordername sorting is correct" in report, report

with server("pdns_server", "--config-dir=.", port=port):
    equal(resolve("ns.lab.test"), (NO_ERROR, "192.0.2.1"))
    equal(resolve("any.pool.lab.test"), (NO_ERROR, "192.0.2.2"))
    equal(resolve("www.lab.test"), (NO_SUCH_NAME, None))
    pdnsutil("replace-rrset lab.test ns A 192.0.2.3")
    equal(resolve("ns.lab.test"), (NO_ERROR, "192.0.2.3"))
pdnsutil("delete-zone lab.test")
equal(query("SELECT count(*) FROM records WHERE name LIKE '%lab.test'"), ["0"])

"""Hosts in network namespaces, each with one link to a bridge.

The bridge and the clients are in the caller's namespace. `tc tbf` limits each link in both
directions, so a host's traffic with the clients and with other hosts shares one bandwidth.

A namespace has no name, and lasts only as long as a process is in it. The caller is the first
process of a private process namespace, so Linux removes every host however the caller ends.
"""

import os
import subprocess
import time

from systems import BenchError, Host, run

# Reserved for documentation. No route leads out of the namespaces.
SUBNET = "192.0.2"
CLIENT_NUMBER = 254
HOSTS_MAX = 64
# With jumbo frames, headers take less than 1 % of a link.
MTU = "9000"
# The bucket must hold TCP's largest packet, and a millisecond of traffic.
BURST_BYTES_MIN = 128 << 10
QUEUE = "20ms"


class Network:
    """The links have no limit until `shape` is called."""

    def __init__(self, hosts: int) -> None:
        run("ip", "link", "add", "name", "switch", "mtu", MTU, "type", "bridge")
        configure(Host(f"{SUBNET}.{CLIENT_NUMBER}"), "switch")
        self.hosts = [add_host(number) for number in range(1, hosts + 1)]

    def shape(self, bits_per_s: int) -> None:
        burst = max(BURST_BYTES_MIN, bits_per_s // 8000)
        tbf = ["root", "tbf", "rate", f"{bits_per_s}bit", "burst", str(burst), "latency", QUEUE]
        for number, host in enumerate(self.hosts, 1):
            run("tc", "qdisc", "replace", "dev", f"cable{number}", *tbf)
            run(*host.enter, "tc", "qdisc", "replace", "dev", "eth0", *tbf)


def missing_support() -> str | None:
    """Tries each kind of device and the queue on spare devices. Returns the first error."""
    try:
        run("ip", "link", "add", "name", "spare0", "type", "bridge")
        run("ip", "link", "add", "name", "spare1", "type", "veth", "peer", "name", "spare2")
        run(*"tc qdisc add dev spare1 root tbf rate 1gbit burst 1m latency 1ms".split())
    except BenchError as error:
        return str(error)
    return None


def configure(host: Host, device: str) -> None:
    run(*host.enter, "ip", "address", "add", f"{host.address}/24", "dev", device)
    for name in (device, "lo"):
        run(*host.enter, "ip", "link", "set", name, "up")


def add_host(number: int) -> Host:
    holder = subprocess.Popen(["unshare", "--net", "sleep", "infinity"], stdin=subprocess.DEVNULL)
    namespace = f"/proc/{holder.pid}/ns/net"
    while holder.poll() is None and os.readlink(namespace) == os.readlink("/proc/self/ns/net"):
        time.sleep(0.005)
    cable = f"cable{number}"
    peer = ["peer", "name", "eth0", "mtu", MTU, "netns", str(holder.pid)]
    run("ip", "link", "add", "name", cable, "mtu", MTU, "type", "veth", *peer)
    run("ip", "link", "set", cable, "master", "switch", "up")
    host = Host(f"{SUBNET}.{number}", ("nsenter", f"--net={namespace}"))
    configure(host, "eth0")
    return host

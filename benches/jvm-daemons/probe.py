"""Usage: probe.py cassandra|zookeeper|spring [PORT VULNERABILITY]

Lists the probes of the daemon in the current directory, or runs one on loopback. Exits with 0 for fixed, 1 for vulnerable, and 2 if it can't tell.
The probes in this file use the daemon's protocol, and so meet its old objects and caches. The others run in ProbeAgent, on new objects.
"""
import json
import os
import socket
import sys
from collections.abc import Callable
from typing import Any

from clients import ACK, GOAWAY, PING, RESET, WINDOW_UPDATE, Cql, Http1, Http2

REFUSED_STREAM, ENHANCE_YOUR_CALM, UNAUTHORIZED = (code.to_bytes(4, "big") for code in (7, 11, 0x2100))


def require(condition: object) -> None:
    if not condition:
        raise ValueError("a sound input fails")


def judge(result: object, fixed: object, vulnerable: object) -> bool:
    if result not in (fixed, vulnerable):
        raise ValueError(f"unexpected result {result!r}")
    return result == fixed


def refuses_unknown_user(port: int) -> bool:
    require(Http1(port).log_in("/private/hat", "ann", "secret") == 200)
    return judge(Http1(port).log_in("/private/hat", "nobody", "null"), 401, 200)


def applies_each_constraint(port: int) -> bool:
    require(Http1(port).ask("/items/a.csv")[0] == 401)
    return judge(Http1(port).ask("/items/a.csv", "{}")[0], 401, 405)


def rewrites_question_mark(port: int) -> bool:
    return judge(json.loads(Http1(port).ask("/old/hat%3Fx")[1])["name"], "hat?x", "hat")


def redirects_with_session(port: int) -> bool:
    client = Http1(port)
    suffix = ";jsessionid=" + client.ask("/basket")[1]
    require(client.ask("/moved/hat" + suffix)[0] == 302)
    return judge(client.headers["Location"].partition("/items/hat")[2], suffix, "")


def checks_chunk_extension(port: int) -> bool:
    def status(extension: str) -> int:
        return Http1(port).ask("/items", f"2;{extension}\r\n{{}}\r\n0\r\n\r\n", Transfer_Encoding="chunked")[0]

    require(status("a=b") == 200)
    return judge(status("a=(b)"), 400, 200)


def limits_parts(port: int) -> bool:
    def accepts(count: int) -> bool:
        body = '--b\r\nContent-Disposition: form-data; name="a"\r\n\r\nx\r\n' * count + "--b--\r\n"
        return Http1(port).ask("/uploads", body, Content_Type="multipart/form-data; boundary=b") == (200, str(count))

    require(accepts(5))
    return not accepts(100)


def ignores_bad_priority(port: int) -> bool:
    item = Http2(port).ask("/items/hat", ("priority", "u=1"))
    require(item)
    try:
        return Http2(port).ask("/items/hat", ("priority", "u=1:i")) == item
    except (ConnectionError, TimeoutError):
        return False


def checks_field_value(port: int) -> bool:
    item = Http2(port).ask("/items/hat", ("note", "a b"))
    require(item)
    return judge(Http2(port).ask("/items/hat", ("note", "a\r\nb")), None, item)


def errors(client: Http2) -> set[bytes]:
    """The error codes with which the daemon answers the frames sent so far."""
    client.send(PING, 0, 0, bytes(8))
    codes = set()
    for _ in range(1000):
        kind, flags, _, payload = client.read()
        if kind == RESET:
            codes.add(payload)
        if kind == GOAWAY:
            return codes | {payload[4:8]}
        if (kind, flags) == (PING, ACK):
            return codes
    raise ConnectionError("no answer to a ping")


def limits_streams_at_once(port: int) -> bool:
    client = Http2(port, acknowledge=False)
    for _ in range(101):
        client.open("/items", [("content-type", "application/json")], "POST")
    return judge(errors(client), {REFUSED_STREAM}, set())


def counts_own_resets(port: int) -> bool:
    client = Http2(port)
    for _ in range(20):
        client.open("/items", [("content-type", "application/json")], "POST")
        client.send(WINDOW_UPDATE, 0, client.stream, bytes(4))
        codes = errors(client)
        require(codes)
        if ENHANCE_YOUR_CALM in codes:
            return True
    return False


def receipt(port: int, **changes: object) -> Any:
    order = {"buyer": {"name": "ann"}, "coupon": {"code": "x"}, "printer": "127.0.0.1:9100"} | changes
    return json.loads(Http1(port).ask("/orders", json.dumps(order))[1])


def denies(port: int, statement: str) -> bool:
    """Whether Cassandra denies a statement to a role that may modify all keyspaces."""
    admin = Cql(port)
    require(admin.query("CREATE ROLE IF NOT EXISTS clerk WITH LOGIN = true AND PASSWORD = 'clerk'"))
    require(admin.query("GRANT MODIFY ON ALL KEYSPACES TO clerk"))
    clerk = Cql(port, "clerk")
    return not clerk.query(statement) and judge(clerk.body[:4], UNAUTHORIZED, None)


IS_FIXED: dict[str, dict[str, Callable[[int], bool]]] = {
    "cassandra": {
        "CVE-2025-23015": lambda port: denies(port, "UPDATE system_auth.roles SET can_login = true WHERE role = 'clerk'"),
        "CVE-2025-24860": lambda port: denies(port, "ALTER ROLE clerk WITH ACCESS TO ALL DATACENTERS"),
    },
    "spring": {
        "CVE-2025-31650": ignores_bad_priority,
        "CVE-2025-31651": rewrites_question_mark,
        "CVE-2025-48988": limits_parts,
        "CVE-2025-48989": counts_own_resets,
        "CVE-2025-53506": limits_streams_at_once,
        "CVE-2025-55668": redirects_with_session,
        "CVE-2026-24880": checks_chunk_extension,
        "CVE-2026-41293": checks_field_value,
        "CVE-2026-43512": refuses_unknown_user,
        "CVE-2026-43515": applies_each_constraint,
        "CVE-2026-54514": lambda port: not receipt(port, printer="localhost:9100")["resolved"],
        "CVE-2026-59888": lambda port: judge(receipt(port, buyer={"name": "ann", "staff_role": "boss"})["role"], None, "boss"),
        "GHSA-5jmj-h7xm-6q6v": lambda port: judge(receipt(port, coupon={"code": "x", "discount": 9})["discount"], 0, 9),
    },
}


def ask_agent(port: int, name: str) -> bool:
    with socket.create_connection(("127.0.0.1", port + 2), 90) as peer:
        peer.sendall(f"{name}\n".encode())
        return judge(peer.makefile().readline().strip(), "0", "1")


def main() -> int:
    probes = IS_FIXED.get(sys.argv[1], {})
    if len(sys.argv) == 2:
        print(*sorted({*probes, *os.listdir("checks")}), sep="\n")
        return 0
    port, name = int(sys.argv[2]), sys.argv[3]
    try:
        fixed = probes[name](port) if name in probes else ask_agent(port, name)
    except Exception as error:
        print(name, "unknown:", repr(error))
        return 2
    print(name, "fixed" if fixed else "vulnerable")
    return 0 if fixed else 1


sys.exit(main())

"""Probes an etcd on loopback as a user who may read the key `a` and write `b`. Exits with 1 if it is vulnerable."""

import base64
import http.client
import json
import sys
from collections.abc import Callable
from typing import Any

READABLE, WRITABLE, NO_END = (base64.b64encode(key).decode() for key in (b"a", b"b", b"\0"))


def call(path: str, token: str = "", **request: object) -> Any:
    connection = http.client.HTTPConnection("127.0.0.1", 2379, timeout=20)
    connection.request("POST", "/v3/" + path, json.dumps(request), {"Authorization": token} if token else {})
    return json.loads(connection.getresponse().readline())


def as_user(path: str, **request: object) -> Any:
    return call(path, call("auth/authenticate", name="user", password="user")["token"], **request)


def prepare() -> bool:
    for name in ("root", "user"):
        call("auth/user/add", name=name, password=name)
        call("auth/role/add", name=name)
        call("auth/user/grant", user=name, role=name)
    for kind, key in (("READ", READABLE), ("WRITE", WRITABLE)):
        call("auth/role/grant", name="user", perm={"permType": kind, "key": key})
    call("auth/enable")
    return serves()


def puts(**options: object) -> list[bool]:
    put = {"request_put": {"key": WRITABLE, **options}}
    return ["header" in as_user("kv/txn", success=[step]) for step in (put, {"request_txn": {"success": [put]}})]


def watches(**options: object) -> bool:
    return not as_user("watch", create_request={"key": READABLE, **options})["result"].get("canceled")


def serves() -> bool:
    return all(puts()) and watches()


CHECKS: dict[str, Callable[[], bool]] = {
    "prepare": prepare,
    "serves": serves,
    "transaction": lambda: not any(puts(prev_kv=True)),
    "watch": lambda: not watches(range_end=NO_END),
}
sys.exit(0 if CHECKS[sys.argv[1]]() else 1)

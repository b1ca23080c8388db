"""Second probes for the etcd recipes, with boundary values. Usage: python3 boundaries.py CVE-ID

The probes are model-labelled, and were written from upstream's fix alone. Each expected result is that of v3.6.14.
Exit code: 0 if safe, 1 if vulnerable or different from the fixed release, 2 if the probe could not run.
"""

import base64
import http.client
import itertools
import json
import sys
import time
import traceback
import uuid
from collections.abc import Callable, Iterator
from contextlib import closing
from typing import Any

Json = dict[str, Any]
Results = Iterator[tuple[str, object, object]]  # The case, what happened, and what the fixed release does.

ROOT_PASSWORD = "root"
OK, INVALID, NOT_FOUND, DENIED = 0, 3, 5, 7  # gRPC status codes
MAX_INT64, MAX_OPERATIONS = 2**63 - 1, 128
RUN = uuid.uuid4().hex[:8]


def encode(data: bytes) -> str:
    return base64.b64encode(data).decode()


def span(key: bytes, end: bytes = b"") -> Json:
    return {"key": encode(key), "range_end": encode(end)}


def connect() -> http.client.HTTPConnection:
    return http.client.HTTPConnection("127.0.0.1", 2379, timeout=15)


def call(token: str, path: str, request: Json) -> Json:
    """Returns the first message of the answer."""
    with closing(connect()) as connection:
        connection.request("POST", "/v3/" + path, json.dumps(request), {"Authorization": token} if token else {})
        answer: Json = json.loads(connection.getresponse().readline())
        return answer


def must(token: str, path: str, request: Json) -> Json:
    answer = call(token, path, request)
    if "code" in answer:
        raise RuntimeError(f"{path}: {answer}")
    return answer


def log_in(name: str, password: str) -> str:
    return str(must("", "auth/authenticate", {"name": name, "password": password})["token"])


def log_in_as_root() -> str:
    """Waits for the server, and turns authentication on if it is off."""
    deadline = time.monotonic() + 20
    while True:
        try:
            status = call("", "auth/status", {})
            break
        except OSError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.05)
    if "code" not in status and not status.get("enabled"):
        must("", "auth/user/add", {"name": "root", "password": ROOT_PASSWORD})
        must("", "auth/user/grant", {"user": "root", "role": "root"})
        must("", "auth/enable", {})
    return log_in("root", ROOT_PASSWORD)


def add_user(root: str, label: str, *grants: tuple[str, bytes, bytes]) -> str:
    name = f"{label}-{RUN}"
    must(root, "auth/role/add", {"name": name})
    for kind, key, end in grants:
        must(root, "auth/role/grant", {"name": name, "perm": {"permType": kind, **span(key, end)}})
    must(root, "auth/user/add", {"name": name, "password": name})
    must(root, "auth/user/grant", {"user": name, "role": name})
    return name


def put(key: bytes, **options: object) -> Json:
    return {"request_put": {"key": encode(key), "value": encode(b"value"), **options}}


def nest(operations: list[Json], branches: str) -> Json:
    """Wraps operations in a transaction for each letter, outermost first: s for success, f for failure."""
    inner = operations if len(branches) == 1 else [{"request_txn": nest(operations, branches[1:])}]
    return {"success" if branches[0] == "s" else "failure": inner}


def transactions(root: str) -> Results:
    """A put in a transaction needs the rights of a plain put: to read for prev_kv, to write a lease's keys."""
    grants = [("WRITE", b"b/c", b"b/p"), ("READ", b"b/f", b"b/k"), ("READ", b"b/r", b""), ("READWRITE", b"b/x", b"")]
    name = add_user(root, "writer", *grants)
    user = log_in(name, name)

    def lease(number: int, *keys: bytes) -> str:
        call(root, "lease/revoke", {"ID": str(number)})
        must(root, "lease/grant", {"ID": str(number), "TTL": 600})
        for key in keys:
            must(root, "kv/put", put(key, lease=str(number))["request_put"])
        return str(number)

    def revision() -> object:
        return must(root, "kv/range", span(b"b/"))["header"]["revision"]

    def run(request: Json, token: str = user) -> object:
        before = revision()
        code = call(token, "kv/txn", request).get("code", OK)
        return "refused, but written" if code != OK and revision() != before else code

    cases: list[tuple[str, list[Json], int]] = []
    for key, write, read in [
        (b"b/b\xff", DENIED, DENIED), (b"b/c", OK, DENIED), (b"b/e\xff", OK, DENIED), (b"b/f", OK, OK),
        (b"b/F", DENIED, DENIED), (b"b/j\xff", OK, OK), (b"b/k", OK, DENIED), (b"b/o\xff", OK, DENIED),
        (b"b/p", DENIED, DENIED), (b"b/r", DENIED, DENIED), (b"b/x", OK, OK), (b"b/x\0", DENIED, DENIED),
        (b"\0", DENIED, DENIED), (b"", INVALID, INVALID),
    ]:
        cases += [(f"put {key!r}", [put(key)], write), (f"prev_kv of {key!r}", [put(key, prev_kv=True)], read)]
    for number in (1, -1, 2**31, 2**32, MAX_INT64, -MAX_INT64 - 1):
        cases.append((f"foreign lease {number}", [put(b"b/g", lease=lease(number, b"b/z%d" % number))], DENIED))
    own = [b"b/d%d" % index for index in range(20)]
    for number, (label, keys, code) in enumerate([
        ("no key", [], OK), ("the first writable key", [b"b/c\0"], OK), ("a key before the range", [b"b/b"], DENIED),
        ("a key after the range", [b"b/p\0"], DENIED), ("20 writable keys", own, OK),
        ("20 writable keys and another", [key + b"+" for key in own] + [b"b/q"], DENIED),
    ], MAX_INT64 - 10):
        cases.append((f"lease with {label}", [put(b"b/g", lease=lease(number, *keys))], code))
    many = [put(b"b/h%d" % index, prev_kv=True) for index in range(100)]
    cases += [
        ("lease 0", [put(b"b/g", lease="0")], OK),
        ("no operation", [], OK),
        ("an empty transaction first", [{"request_txn": {}}, put(b"b/c", prev_kv=True)], DENIED),
        ("a permitted transaction first", [{"request_txn": {"success": many[:1]}}, put(b"b/c", prev_kv=True)], DENIED),
        ("100 permitted puts", many, OK),
        ("prev_kv after 100 puts", [*many, put(b"b/c", prev_kv=True)], DENIED),
        ("a foreign lease after 100 puts", [*many, put(b"b/c", lease="1")], DENIED),
        ("prev_kv with ignore_value", [put(b"b/c", value="", ignore_value=True, prev_kv=True)], DENIED),
        ("prev_kv with ignore_lease", [put(b"b/c", ignore_lease=True, prev_kv=True)], DENIED),
        ("readable prev_kv with a foreign lease", [put(b"b/g", prev_kv=True, lease="1")], DENIED),
    ]
    for end, code in [(b"b/k", OK), (b"b/k\0", DENIED), (b"\0", DENIED)]:
        compare = {"request_txn": {"compare": [{"target": "VERSION", "version": "0", **span(b"b/i", end)}]}}
        cases += [
            (f"range to {end!r}", [{"request_range": span(b"b/i", end)}], code),
            (f"compare to {end!r}", [compare], code),
            (f"delete to {end!r}", [{"request_delete_range": {**span(b"b/i", end), "prev_kv": True}}], code),
        ]
    for (label, operations, code), branches in itertools.product(cases, ["s", "f", "ss", "sf", "fsf"]):
        yield f"{label}, in {branches}", run(nest(operations, branches)), code

    for depth, (key, code) in itertools.product([10, 100], [(b"b/f", OK), (b"b/c", DENIED)]):
        yield f"prev_kv of {key!r} at depth {depth}", run(nest([put(key, prev_kv=True)], "s" * depth)), code
    for count, code in [(MAX_OPERATIONS - 1, DENIED), (MAX_OPERATIONS, DENIED), (MAX_OPERATIONS + 1, INVALID)]:
        operations = [put(b"b/h%d" % index) for index in range(count - 1)] + [put(b"b/c", prev_kv=True)]
        yield f"prev_kv in the last of {count}", run(nest(operations, "s")), code
    yield "an unknown lease", run(nest([put(b"b/g", lease="404")], "s")), NOT_FOUND
    for branches in ("s", "ss"):
        yield f"root, in {branches}", run(nest([put(b"b/y", prev_kv=True, lease="1")], branches), root), OK
        yield f"no user, in {branches}", run(nest([put(b"b/g", prev_kv=True)], branches), ""), INVALID
    for plain, code in [(put(b"b/c"), OK), (put(b"b/c", prev_kv=True), DENIED), (put(b"b/c", lease="1"), DENIED)]:
        yield f"plain {plain}", call(user, "kv/put", plain["request_put"]).get("code", OK), code
    for number, code in [(1, DENIED), (MAX_INT64 - 6, OK)]:
        yield f"revoke {number}", call(user, "lease/revoke", {"ID": str(number)}).get("code", OK), code


def watch(token: str, requests: list[Json], events: int = 0) -> tuple[list[bool], list[bytes]]:
    """Returns whether each watch of one stream was accepted, and the keys of at least so many events."""
    accepted: list[bool] = []
    keys: list[bytes] = []
    body = "\n".join(json.dumps({"create_request": request}) for request in requests)
    with closing(connect()) as connection:
        connection.request("POST", "/v3/watch", body, {"Authorization": token} if token else {})
        response = connection.getresponse()
        while len(accepted) < len(requests) or (any(accepted) and len(keys) < events):
            result = json.loads(response.readline())["result"]
            if result.get("created"):
                accepted.append(not result.get("canceled"))
            keys += [base64.b64decode(event["kv"]["key"]) for event in result.get("events", [])]
    return accepted, keys


def watches(root: str) -> Results:
    """A watch from a key onwards (range_end is one zero byte) needs the right to read all of that range."""
    grants = {
        "key": [("READ", b"w/c", b"")], "range": [("READ", b"w/c", b"w/k")], "onwards": [("READ", b"w/c", b"\0")],
        "joined": [("READ", b"w/c", b"w/k"), ("READ", b"w/k", b"\0")],
        "gap": [("READ", b"w/c", b"w/k"), ("READ", b"w/k\0", b"\0")],
        "high": [("READ", b"w/c", b"\xff\xff")], "zero": [("READ", b"\0", b"")], "all": [("READ", b"\0", b"\0")],
        "write": [("WRITE", b"\0", b"\0")], "none": [],
    }
    names = {label: add_user(root, label, *grant) for label, grant in grants.items()}
    tokens = {label: log_in(name, name) for label, name in names.items()} | {"root": root, "nobody": ""}
    wide = "onwards joined all root"
    for key, end, permitted in [
        (b"w/c", b"", f"key range gap high {wide}"), (b"w/c", b"w/c\0", f"key range gap high {wide}"),
        (b"w/c", b"w/k", f"range gap high {wide}"), (b"w/c", b"w/k\0", f"high {wide}"),
        (b"w/c", b"\xff\xff", f"high {wide}"), (b"w/c", b"\xff\xff\0", wide), (b"w/c", b"\0", wide),
        (b"w/b\xff", b"\0", "all root"), (b"w/C", b"\0", "all root"), (b"w/c\0", b"\0", wide), (b"w/k", b"\0", wide),
        (b"w/k\0", b"\0", f"gap {wide}"), (b"\xff\xff\xff", b"\0", f"gap {wide}"),
        (b"", b"", "zero all root"), (b"\0", b"", "zero all root"), (b"", b"\0", "all root"),
        (b"\0", b"\0", "all root"), (b"\0", b"\0\0", "zero all root"),
        (b"w/c", b"\0\0", ""), (b"w/c", b"\1", ""), (b"w/c", b"w/c", ""),
    ]:
        for label, token in tokens.items():
            yield f"{label} watches {key!r} to {end!r}", watch(token, [span(key, end)])[0], [label in permitted.split()]

    single, onwards = span(b"w/c"), span(b"w/c", b"\0")
    options: list[Json] = [{"start_revision": str(number)} for number in (0, 1, MAX_INT64)]
    options += [{"watch_id": str(MAX_INT64)}, {"prev_kv": True}, {"fragment": True}, {"filters": ["NOPUT"]}]
    for option, label in itertools.product(options, ["key", "onwards"]):
        yield f"{label} with {option}", watch(tokens[label], [onwards | option])[0], [label == "onwards"]
    yield "one stream", watch(tokens["key"], [onwards, single, onwards, single])[0], [False, True, False, True]

    # One transaction writes all keys, so that their events come in one message.
    keys = [b"w/b", b"w/c", b"w/c\0", b"w/k", b"\xff\xff\xff"]
    start = must(root, "kv/txn", {"success": [put(key) for key in keys]})["header"]["revision"]
    for label, request, expected in [
        ("key", single, keys[1:2]), ("key", onwards, []), ("range", span(b"w/c", b"w/k"), keys[1:3]),
        ("onwards", single, keys[1:2]), ("onwards", onwards, keys[1:]), ("all", span(b"", b"\0"), keys),
    ]:
        yield f"events for {label}, {request}", watch(tokens[label], [request | {"start_revision": start}], 1)[1], expected


PROBES: dict[str, Callable[[str], Results]] = {"CVE-2026-44283": transactions, "CVE-2026-73499": watches}


def main() -> int:
    probe, root = PROBES[sys.argv[1]], log_in_as_root()
    count = different = 0
    try:
        for count, (case, found, expected) in enumerate(probe(root), 1):
            if found != expected:
                different += 1
                print(f"{case}: {found}, but the fixed release gives {expected}")
    except ConnectionError as error:
        print(f"the server failed after {count} cases: {error!r}")
        return 1
    print(f"{sys.argv[1]}: {different} of {count} cases differ")
    return int(different > 0)


if __name__ == "__main__":
    try:
        sys.exit(main())
    except Exception:
        traceback.print_exc()
        sys.exit(2)

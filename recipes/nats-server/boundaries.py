"""Second probes for the nats-server recipes, with boundary values. Usage: python3 boundaries.py CVE-ID | ready

The probes are model-labelled, and were written from upstream's fix alone. Each expected result is that of v2.11.15,
or for CVE-2026-33247 that of v2.11.17, which also hides the credentials in URLs.
Exit code: 0 if safe, 1 if vulnerable or different from the fixed release, 2 if the probe could not run.
They need the servers of ./start.
"""

import base64
import hashlib
import http.client
import itertools
import json
import socket
import string
import struct
import sys
import time
import traceback
import uuid
from collections.abc import Callable, Iterator
from contextlib import closing, suppress
from pathlib import Path
from typing import Any

Results = Iterator[tuple[str, object, object]]  # The case, what happened, and what the fixed release does.

RUN = uuid.uuid4().hex[:8]
MONITORS = 8222, 8224, 8225
MAX_PAYLOAD = 64 * 1024  # As in main.conf
FINAL, COMPRESSED, CONTINUATION, TEXT, BINARY, CLOSE, PING, PONG = 0x80, 0x40, 0, 1, 2, 8, 9, 10
ACCEPTED, BAD_IDENTIFIER, NOT_AUTHORIZED = 0, 2, 5
LOGIN = b'CONNECT {"user":"app","pass":"app-secret","verbose":false}\r\n'
INFO = b"Nats-Request-Info"


def get(port: int, path: str) -> bytes:
    with closing(http.client.HTTPConnection("127.0.0.1", port, timeout=10)) as connection:
        connection.request("GET", path)
        return connection.getresponse().read()


def wait_for(condition: Callable[[], Any]) -> Any:
    deadline = time.monotonic() + 20
    while time.monotonic() < deadline:
        with suppress(ConnectionRefusedError):
            if value := condition():
                return value
        time.sleep(0.02)
    raise TimeoutError("a condition was never met")


class Link:
    def __init__(self, port: int) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=10)
        self.file = self.socket.makefile("rb")

    def send(self, data: bytes) -> None:
        with suppress(ConnectionError):  # The next read tells.
            self.socket.sendall(data)

    def read(self, count: int) -> bytes:
        if len(data := self.file.read(count)) < count:
            raise ConnectionResetError("the server closed the connection")
        return data

    def line(self) -> bytes:
        return self.read(1) + self.file.readline()


def frame(first: int, payload: bytes = b"", length: int | None = None, is_masked: bool = True) -> bytes:
    """A frame with a mask of zeros. It has the 64-bit form if a length is given or if it is no control frame."""
    mask = 0x80 * is_masked
    if length is None and first & CLOSE:
        head = struct.pack(">BB", first, mask | len(payload))
    else:
        head = struct.pack(">BBQ", first, mask | 127, len(payload) if length is None else length)
    return head + bytes(4 * is_masked) + payload


class WebSocket(Link):
    def __init__(self, path: str = "/", port: int = 8080, deflates: bool = False, is_masked: bool = True) -> None:
        super().__init__(port)
        lines = [f"GET {path} HTTP/1.1", "Host: 127.0.0.1", "Upgrade: websocket", "Connection: Upgrade"]
        lines += ["Sec-WebSocket-Version: 13", "Sec-WebSocket-Key: " + base64.b64encode(bytes(16)).decode()]
        lines += ["Sec-WebSocket-Extensions: permessage-deflate"] * deflates + ["Nats-No-Masking: true"] * (not is_masked)
        self.send("\r\n".join([*lines, "", ""]).encode())
        if b" 101 " not in self.line():
            raise RuntimeError(f"no upgrade for {path}")
        while self.line() != b"\r\n":
            pass

    def answer(self, data: bytes) -> str:
        """Sends, and returns "PONG" for that NATS answer, "pong" for that frame, "closed" or "silent"."""
        self.send(data)
        try:
            while True:
                first, length = self.read(2)
                payload = self.read(int.from_bytes(self.read(2 if length == 126 else 8), "big") if length > 125 else length)
                if first & 15 == CLOSE:
                    return "closed"
                if first & 15 == PONG:
                    return "pong"
                if b"PONG\r\n" in payload:
                    return "PONG"
        except ConnectionError:
            return "closed"
        except TimeoutError:
            return "silent"


def frame_lengths() -> Results:
    """A 64-bit length with its top bit set is a protocol error. All smaller ones are valid."""
    hello = LOGIN + b"PING\r\n"
    valid = [2**31 - 1, 2**31, 2**32, 2**32 + 1, 2**62, *(2**63 - less for less in (65537, 29, 15, 14, 10, 2, 1))]
    invalid = [2**63, 2**63 + 1, 2**63 + len(hello), 2**64 - 15, 2**64 - 14, 2**64 - 2, 2**64 - 1]
    for length in valid + invalid:
        expected = "PONG" if length < 2**63 else "closed"
        whole = frame(FINAL | BINARY, hello, length)
        yield f"binary, {length}", WebSocket().answer(whole), expected
        yield f"text fragment, {length}", WebSocket().answer(frame(TEXT, hello, length)), expected
        yield f"continuation, {length}", WebSocket().answer(frame(BINARY) + frame(CONTINUATION, hello, length)), expected
        yield f"second frame, {length}", WebSocket().answer(frame(FINAL | TEXT, LOGIN) + frame(TEXT, b"PING\r\n", length)), expected
        yield f"unmasked, {length}", WebSocket(is_masked=False).answer(frame(TEXT, hello, length, False)), expected
        link = WebSocket()  # The pong shows that the server has read the first half of the length.
        yield f"split, {length}", (link.answer(frame(FINAL | PING) + whole[:6]), link.answer(whole[6:])), ("pong", expected)
    for length, path in itertools.product([2**63, 2**64 - 1], ["/", "/mqtt", "/leafnode"]):
        yield f"no mask yet, {path}, {length}", WebSocket(path).answer(frame(BINARY, b"", length)[:10]), "closed"
        data = frame(FINAL | COMPRESSED | BINARY, b"x", length)
        yield f"compressed, {path}, {length}", WebSocket(path, deflates=True).answer(data), "closed"
    for length in (0, 1, 125, 126, 127, 65535, 65536):
        stream = LOGIN + b"PONG\r\n" * 11000 + b"PING\r\n"
        data = frame(BINARY, stream[:length]) + frame(FINAL | CONTINUATION, stream[length:])
        yield f"{length} bytes in the long form", WebSocket().answer(data), "PONG"
    for length, expected in [(0, "pong"), (125, "pong"), (126, "closed")]:
        yield f"ping of {length}", WebSocket().answer(frame(FINAL | PING, bytes(length))), expected
    for kind, length in itertools.product([PING, PONG, CLOSE], [0, 2**63 - 1, 2**63]):
        yield f"control frame {kind}, {length}", WebSocket().answer(frame(FINAL | kind, b"", length)), "closed"


def deflated(size: int, plain: int = 0) -> bytes:
    """A compressed message that ends with PING, and has exactly `size` bytes, or else inflates to `plain` bytes."""
    for spaces in range(5):
        text = b"PONG\r\n" * max(plain // 6 - 2, 0) + b"PING" + b" " * (plain % 6 + 6 if plain else spaces) + b"\r\n"
        parts = [text[start : start + 60000] for start in range(0, len(text), 60000)]
        blocks = b"".join(struct.pack("<BHH", 0, len(part), len(part) ^ 0xFFFF) + part for part in parts) + b"\0"
        if plain or (size - len(blocks)) % 5 == 0:
            break
    return b"\0\0\0\xff\xff" * ((size - len(blocks)) // 5) + blocks


def fragments(data: bytes, step: int, is_final: bool) -> bytes:
    starts = range(0, len(data), step)
    return b"".join(
        frame((CONTINUATION if at else COMPRESSED | BINARY) | FINAL * (is_final and at == starts[-1]), data[at : at + step])
        for at in starts
    )


def compressed_sizes() -> Results:
    """A compressed message may have 8 times max_payload, at most 64 MiB. That includes 9 bytes added at its end."""
    limit, ping = 8 * MAX_PAYLOAD, frame(FINAL | PING)

    def session(port: int = 8080) -> WebSocket:
        link = WebSocket(port=port, deflates=True)
        if link.answer(frame(FINAL | BINARY, LOGIN + b"PING\r\n")) != "PONG":
            raise RuntimeError("no login")
        return link

    for size in (1, MAX_PAYLOAD, MAX_PAYLOAD + 1, limit - 1, limit, limit + 1, 2 * limit):
        expected = "pong" if size <= limit else "closed"
        for step in (size, 1000):
            data = fragments(bytes(size), step, False) + ping
            yield f"{size} pending in steps of {step}", session().answer(data), expected
            yield f"{size} pending in steps of {step}, no login", WebSocket(deflates=True).answer(data), expected
    for size, path in itertools.product([limit, limit + 1], ["/mqtt", "/leafnode"]):
        data = fragments(bytes(size), size, False) + ping
        yield f"{size} pending on {path}", WebSocket(path, deflates=True).answer(data), "pong" if size == limit else "closed"
    yield "not negotiated", WebSocket().answer(fragments(bytes(limit + 1), limit, False) + ping), "closed"
    link = session()
    steps = [frame(COMPRESSED | BINARY, bytes(limit)), frame(CONTINUATION) * 1000, frame(CONTINUATION, b"\0")]
    yield "pings do not reset the count", [link.answer(step + ping) for step in steps], ["pong", "pong", "closed"]
    for size, step in itertools.product([20, MAX_PAYLOAD + 1, limit - 10, limit - 9, limit - 8, limit], [limit, 1000]):
        expected = "PONG" if size <= limit - 9 else "closed"
        yield f"message of {size} in steps of {step}", session().answer(fragments(deflated(size), step, True)), expected
    link = session()
    yield "each message counts anew", [link.answer(fragments(deflated(limit - 9), limit, True)) for _ in range(3)], ["PONG"] * 3
    for plain, expected in [(MAX_PAYLOAD - 1, "PONG"), (MAX_PAYLOAD, "PONG"), (MAX_PAYLOAD + 1, "closed")]:
        yield f"inflates to {plain}", session().answer(fragments(deflated(0, plain), limit, True)), expected
    yield "uncompressed frames have no limit", session().answer(frame(FINAL | BINARY, b"PONG\r\n" * limit + b"PING\r\n")), "PONG"
    for size, expected in [(2**26, "pong"), (2**26 + 1, "closed")]:
        yield f"{size} pending, large max_payload", session(8084).answer(fragments(bytes(size), size, False) + ping), expected
    yield "a declared length of 2^63-1", session().answer(frame(COMPRESSED | BINARY, bytes(limit + 1), 2**63 - 1)), "closed"
    small = deflated(20)
    yield "fragments of one byte", session().answer(fragments(small, 1, True)), "PONG"
    for label, parts in [("last", [small, b""]), ("middle", [small[:3], b"", b"", small[3:]]), ("first", [b"", small])]:
        data = frame(COMPRESSED | BINARY, parts[0]) + b"".join(frame(CONTINUATION, part) for part in parts[1:-1])
        data += frame(FINAL | CONTINUATION, parts[-1]) + frame(FINAL | PONG)
        yield f"an empty {label} fragment", session().answer(data), "PONG"
    for label, data in [("one frame", frame(FINAL | COMPRESSED | BINARY)), ("two", frame(COMPRESSED | BINARY) + frame(FINAL))]:
        yield f"an empty message in {label}", WebSocket(deflates=True).answer(data + ping), "closed"


class Nats(Link):
    def __init__(self, name: str, port: int = 4222) -> None:
        super().__init__(port)
        options = {"user": name, "pass": f"{name}-secret", "verbose": False, "headers": True}
        self.send(f"CONNECT {json.dumps(options)}\r\nSUB inbox.{RUN}.{id(self)} 0\r\n".encode())

    def subscribe(self, subject: str) -> "Nats":
        self.send(f"SUB {subject} {subject}\r\nPING\r\n".encode())
        while self.line() != b"PONG\r\n":
            pass
        return self

    def publish(self, subject: str, body: bytes = b"", header: bytes = b"", replies: bool = False) -> None:
        reply = f"inbox.{RUN}.{id(self)}" * replies
        start = f"HPUB {subject} {reply} {len(header)}" if header else f"PUB {subject} {reply}"
        self.send(f"{start} {len(header + body)}\r\n".encode() + header + body + b"\r\n")

    def receive(self) -> tuple[bytes, bytes]:
        while (words := self.line().split())[0] not in (b"MSG", b"HMSG"):
            self.send(b"PONG\r\n" * (words[0] == b"PING"))
        data, split = self.read(int(words[-1]) + 2)[:-2], int(words[-2]) if words[0] == b"HMSG" else 0
        return data[:split], data[split:]

    def request(self, subject: str, body: object = None, header: bytes = b"") -> Any:
        self.publish(subject, b"" if body is None else json.dumps(body).encode(), header, True)
        return json.loads(self.receive()[1])


def field(data: bytes) -> bytes:
    return struct.pack(">H", len(data)) + data


class Mqtt(Link):
    def __init__(self, name: bytes, is_clean: bool = True, user: str = "app", password: bytes | None = b"app-secret", port: int = 1883):
        super().__init__(port)
        flags = 0x80 | 0x40 * (password is not None) | 2 * is_clean
        body = field(b"MQTT") + bytes([4, flags, 0, 0]) + field(name) + field(user.encode())
        self.packet(0x10, body + (b"" if password is None else field(password)))
        self.is_resumed, self.code = 0, -1
        with suppress(ConnectionError):
            _, _, self.is_resumed, self.code = self.read(4)

    def packet(self, kind: int, body: bytes) -> None:
        head, rest = [kind], len(body)
        while rest > 127:
            head, rest = [*head, rest & 127 | 128], rest >> 7
        self.send(bytes([*head, rest]) + body)

    def leave(self) -> tuple[int, int]:
        """Returns the code and the session flag of the CONNACK, once the server has closed the connection."""
        if self.code == ACCEPTED:
            self.packet(0xE0, b"")
        with suppress(ConnectionError):
            self.file.read()
        return self.code, self.is_resumed


def session_subject(name: str) -> str:
    digits = string.digits + string.ascii_uppercase + string.ascii_lowercase
    return "$MQTT.sess." + "".join(digits[byte % 62] for byte in hashlib.sha256(name.encode()).digest()[:8])


def client_identifiers() -> Results:
    """An identifier must be a valid NATS name, and gets no stored session of another one with the same hash."""
    new, resumed, refused = (ACCEPTED, 0), (ACCEPTED, 1), (BAD_IDENTIFIER, 0)
    for byte in range(129):
        expected = refused if byte in b"\0 \t\r\n\f.*>\x80" else new
        yield f"byte {byte} inside", Mqtt(b"a%cb" % byte).leave(), expected
    for byte, pattern in itertools.product(b"\0 .*>", [b"%c", b"%ca", b"a%c"]):
        yield f"identifier {pattern % byte!r}", Mqtt(pattern % byte, False).leave(), refused
    for name in (b"", b"a", b"a" * 23, b"a" * 24, b"a" * 32768, "\u00a0\u2028\ufffd\U0010ffff".encode()):
        yield f"valid identifier {name[:12]!r} of {len(name)}", Mqtt(name).leave(), new
    for name in (b"", b"a" * 65534 + b".", b"\xc0\xae", b"\xed\xa0\x80"):
        yield f"invalid identifier {name[:12]!r} of {len(name)}", Mqtt(name, False).leave(), refused

    twins = (b"cid-03579431", b"cid-09191235")  # They have one hash.
    for name in twins * 2:
        Mqtt(name).leave()  # Ends the sessions of an earlier run.
    for owner, other in (twins, twins[::-1]):
        link = Mqtt(owner, False)
        yield f"{other!r} while the owner is connected", Mqtt(other, False).leave(), refused
        yield f"{owner!r} owns the session", link.leave(), new
        for is_clean in (False, True):
            yield f"{other!r}, clean: {is_clean}", Mqtt(other, is_clean).leave(), refused
        yield f"{owner!r} resumes", Mqtt(owner, False).leave(), resumed
        yield f"{owner!r} ends the session", Mqtt(owner).leave(), new
    app = Nats("app")
    for index, form in enumerate(["{}", "{}x", "x{}", "{} ", "", "upper", "shorter", "absent"]):
        wanted = f"stored{RUN}{index}"
        stored = {"upper": wanted.upper(), "shorter": wanted[:-1]}.get(form, form.format(wanted))
        app.request(session_subject(wanted), {} if form == "absent" else {"id": stored})
        yield f"stored identifier {form!r}", Mqtt(wanted.encode(), False).leave(), resumed if stored == wanted else refused


def passwords() -> Results:
    """An MQTT password shows up as a JWT only after the server has accepted it as one."""
    serial = itertools.count()

    def shown(port: int, name: str, state: str) -> object:
        path = f"/connz?auth=1&state={state}&mqtt_client={name}"
        return wait_for(lambda: json.loads(get(port, path))["connections"])[0].get("jwt", "")

    def event(link: Nats, name: str) -> object:
        while (client := json.loads(link.receive()[1])["client"]).get("client_id") != name:
            pass
        return client.get("jwt", "")

    shaped = b"eyJ0eXAiOiJKV1QifQ.e30.c2VjcmV0"
    for user, password in [("app", b"app-secret"), ("short", b"x"), ("shaped", shaped)]:
        name = f"{RUN}-{next(serial)}"
        connects, disconnects = (Nats("system", 4224).subscribe(f"$SYS.ACCOUNT.*.{kind}") for kind in ("CONNECT", "DISCONNECT"))
        service = Nats("service", 4224).subscribe("service.mqtt")
        link = Mqtt(name.encode(), user=user, password=password, port=1884)
        yield f"{user}: open connection", shown(8224, name, "open"), ""
        yield f"{user}: connect event", event(connects, name), ""
        link.packet(0x30, field(b"service/mqtt") + b"body")
        yield f"{user}: shared client details", b'"jwt"' in service.receive()[0], False
        yield f"{user}: login", link.leave()[0], ACCEPTED
        yield f"{user}: disconnect event", event(disconnects, name), ""
        yield f"{user}: closed connection", shown(8224, name, "closed"), ""
    for password in (b"", b"X", b"app-secret ", b"APP-SECRET", shaped, b"p" * 65535):
        name, errors = f"{RUN}-{next(serial)}", Nats("system", 4224).subscribe("$SYS.SERVER.*.CLIENT.AUTH.ERR")
        code = Mqtt(name.encode(), password=password, port=1884).leave()[0]
        found = code, event(errors, name), shown(8224, name, "closed")
        yield f"wrong password {password[:12]!r}", found, (NOT_AUTHORIZED, "", "")

    tokens: dict[str, str] = json.loads(Path("tokens.json").read_text())
    bearer, sentinel = tokens["bearer"], tokens["sentinel"]
    cases = [("bearer", bearer, bearer), ("absent", None, sentinel), ("empty", "", sentinel), ("plain", "secret", "")]
    cases += [("cut", bearer[:-2], ""), *((label, tokens[label], "") for label in ("unsigned", "expired", "foreign"))]
    for label, token, expected in cases:
        name = f"{RUN}-{next(serial)}"
        link = Mqtt(name.encode(), password=None if token is None else token.encode(), port=1885)
        if link.code == ACCEPTED:
            yield f"{label} JWT, open", shown(8225, name, "open"), expected
        yield f"{label} JWT, login", link.leave()[0], ACCEPTED if expected else NOT_AUTHORIZED
        yield f"{label} JWT, closed", shown(8225, name, "closed"), expected


def request_headers() -> Results:
    """The server removes each header of a name that it sets itself, and keeps all others."""
    forged = INFO + b': {"acc":"services"}'
    cases = [(f"{count} forged", [forged] * count) for count in (0, 1, 2, 3, 1000)]
    cases += [("empty values", [INFO + b":"] * 2 + [forged]), ("no space", [forged.replace(b" ", b"")] * 2)]
    for other in (
        b"A: b", b"X-" + forged, INFO + b"-X: y", INFO + b"s: y", INFO[:-1] + b": y", INFO + b" : y", b" " + forged,
        INFO, b"A: " + INFO, b"A: " + forged, INFO.lower() + b": y", INFO.upper() + b": y",
    ):
        cases += [(f"{other!r} first", [other, forged]), (f"{other!r} between", [forged, other, forged, other, forged])]

    def header(lines: list[bytes]) -> bytes:
        return b"\r\n".join([b"NATS/1.0", *lines, b"", b""])

    def stored(stream: str, sequence: int) -> list[bytes]:
        message = wait_for(lambda: app.request(f"$JS.API.STREAM.MSG.GET.{stream}", {"seq": sequence}).get("message"))
        return base64.b64decode(message.get("hdrs", "")).split(b"\r\n")[1:-2]

    app, service = Nats("app"), Nats("service").subscribe(f"service.{RUN}")
    app.request(f"$JS.API.STREAM.CREATE.{RUN}", {"name": RUN, "storage": "memory"})
    for label, lines in cases:
        kept = [line for line in lines if not line.startswith(INFO + b":")]
        app.publish(f"service.{RUN}", forged, header(lines))
        head, body = service.receive()
        *others, last = head.split(b"\r\n")[1:-2]
        yield f"service, {label}", (others, b'"acc":"clients"' in last, body), (kept, True, forged)
        yield f"stream, {label}", stored(RUN, app.request(RUN, {}, header(lines))["seq"]), kept
        if any(INFO + b":" in line for line in kept):
            continue  # A known difference, which the recipe states: v2.11.15 serves these six requests, and the patch refuses them.
        answer = app.request("$JS.API.STREAM.NAMES", None, header(lines))
        yield f"JetStream API, {label}", RUN in (answer.get("streams") or []), True
    sequence = app.request(RUN, {}, header([b"Nats-Stream-Source: forged 1"] * 3))["seq"]
    app.request(f"$JS.API.STREAM.CREATE.copy{RUN}", {"name": f"copy{RUN}", "storage": "memory", "sources": [{"name": RUN}]})
    yield "repeated Nats-Stream-Source", [b"forged" in line for line in stored(f"copy{RUN}", sequence)], [False]
    for stream in (f"copy{RUN}", RUN):
        app.request(f"$JS.API.STREAM.DELETE.{stream}")


def arguments() -> Results:
    """No endpoint shows the secrets that ./start gives as arguments. The other arguments stay."""
    views = {
        "profiler's variables": json.loads(get(8226, "/debug/vars"))["cmdline"],
        "profiler's command line": get(8226, "/debug/pprof/cmdline").decode().split("\0"),
        "system request": Nats("system", 4224).request("$SYS.REQ.SERVER.PING.EXPVARZ")["data"]["cmdline"],
    }
    if not (page := get(8224, "/debug/vars")).startswith(b"404"):  # v2.11.8 lacks this page.
        views["monitoring port"] = json.loads(page)["cmdline"]
    expected = """-c audited.conf --user # -user # --user=# -user=# --pass # -pass # --pass=# -pass=# --pass=# --pass #
        --pass # --auth # -auth=# --auth=# --client_advertise user:4224 --cluster_name pass
        --cluster_listen=nats://#@127.0.0.1:6224 -cluster nats://#@127.0.0.1:6224
        --routes nats://#@127.0.0.1:6224,nats://127.0.0.1:6224,nats://#@127.0.0.1:6224
        --routes _ --cluster_name _ --cluster _ --cluster_listen _ --user=# --auth=# -pass #"""
    words = [word.replace("#", "[REDACTED]") if word != "_" else "" for word in expected.split()]
    for view, found in views.items():
        for index, (word, wanted) in enumerate(itertools.zip_longest(found[1:], words), 1):
            yield f"{view}, argument {index}", word, wanted


PROBES: dict[str, Callable[[], Results]] = {
    "CVE-2026-27889": frame_lengths,
    "CVE-2026-33215": client_identifiers,
    "CVE-2026-33216": passwords,
    "CVE-2026-33219": compressed_sizes,
    "CVE-2026-33223": request_headers,
    "CVE-2026-33247": arguments,
}


def main() -> int:
    for port in MONITORS:
        wait_for(lambda: json.loads(get(port, "/healthz"))["status"] == "ok")
    if sys.argv[1] == "ready":
        return 0
    count = different = 0
    try:
        for count, (case, found, expected) in enumerate(PROBES[sys.argv[1]](), 1):
            if found != expected:
                different += 1
                print(f"{case}: {found!r:.200}, but the fixed release gives {expected!r:.200}")
        for port in MONITORS:  # A crash also closes a connection.
            get(port, "/healthz")
    except ConnectionError as error:
        print(f"the server failed after {count} cases: {error!r}")
        return 1
    except TimeoutError:
        if not different:
            raise
    print(f"{sys.argv[1]}: {different} of {count} cases differ")
    return int(different > 0)


if __name__ == "__main__":
    try:
        sys.exit(main())
    except Exception:
        traceback.print_exc()
        sys.exit(2)

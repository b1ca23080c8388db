"""Runs one probe against the servers of rehearsal.toml. The exit code is 0 if they are safe, 1 if not, and 2 after an error."""

import json
import os
import socket
import ssl
import sys
import traceback
import zlib

UNIQUE = os.urandom(6).hex().encode()
FORGED = b'Nats-Request-Info: {"acc":"forged"}\r\n'


def connect(port: int) -> socket.socket:
    return socket.create_connection(("127.0.0.1", port), 20)


def ask(peer: socket.socket, request: bytes, end: bytes = b"PONG\r\n", is_last: bool = False) -> bytes:
    """The answer up to `end`, or until the server hangs up."""
    answer = b""
    try:
        peer.sendall(request)
        if is_last:
            peer.shutdown(socket.SHUT_WR)
        while end not in answer and (more := peer.recv(65536)):
            answer += more
    except ConnectionError:
        pass
    return answer


def hold() -> None:
    """Keeps the open connections over a switch of the patch."""
    os.system(os.environ.get("HOLD", "true"))


def greeting(user: str) -> bytes:
    options = {"user": user, "pass": f"{user}-secret", "name": UNIQUE.decode(), "headers": True, "verbose": False}
    return b"CONNECT %s\r\nPING\r\n" % json.dumps(options).encode()


def client(user: str, port: int = 4222) -> socket.socket:
    peer = connect(port)
    assert b"PONG" in ask(peer, greeting(user))
    return peer


def with_headers(command: bytes, headers: bytes) -> bytes:
    block = b"NATS/1.0\r\n%s\r\n" % headers
    return b"%s %d %d\r\n%sEND\r\n" % (command, len(block), len(block) + 3, block)


def page(port: int, path: bytes) -> bytes:
    answer = ask(connect(port), b"GET %s HTTP/1.0\r\n\r\n" % path, b"\0")
    assert b" 200 " in answer
    return answer


def frame(first: int, payload: bytes) -> bytes:
    length = bytes([0x80 | len(payload)]) if len(payload) < 126 else b"\xfe" + len(payload).to_bytes(2, "big")
    return bytes([first]) + length + bytes(4) + payload


def deflated(text: bytes) -> bytes:
    packer = zlib.compressobj(wbits=-15)
    return (packer.compress(text) + packer.flush(zlib.Z_SYNC_FLUSH))[:-4]


def websocket() -> socket.socket:
    peer, packed = connect(8080), deflated(greeting("app"))
    upgrade = (
        b"GET / HTTP/1.1\r\nHost: probe\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\n"
        b"Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\nSec-WebSocket-Extensions: permessage-deflate\r\n\r\n"
    )
    ask(peer, upgrade, b"\r\n\r\n")
    assert b"PONG" in ask(peer, frame(0x42, packed[:9]) + frame(0x80, packed[9:]))
    return peer


def mqtt(name: bytes) -> tuple[socket.socket, bool]:
    """A connection, and whether the server has accepted it."""
    fields = b"".join(len(text).to_bytes(2, "big") + text for text in (name, b"app", b"app-secret"))
    peer, body = connect(1883), b"\0\4MQTT\4\xc2\0\0" + fields
    return peer, ask(peer, bytes([0x10, len(body)]) + body, b"\x20\2") == b"\x20\2\0\0"


def request_info(sender: socket.socket, verb: bytes, headers: bytes, holds: bool = True) -> bytes:
    """The request as the service gets it."""
    service = client("service")
    ask(service, b"SUB service.%s 1\r\nPING\r\n" % UNIQUE)
    if holds:
        hold()
    sender.sendall(with_headers(b"%s service.%s reply" % (verb, UNIQUE), headers))
    request = ask(service, b"", b"END\r\n")
    assert b"Nats-Request-Info" in request
    return request


def survives(peer: socket.socket, request: bytes, is_last: bool = False) -> bool:
    """The server hangs up in any case. A second connection shows whether it still runs."""
    ask(peer, request, b"never sent", is_last)
    try:
        return b"PONG" in ask(connect(4222), greeting("app"))
    except ConnectionError:
        return False


def serves() -> bool:
    websocket()
    page(8223, b"/debug/vars")
    request = request_info(client("app"), b"HPUB", b"Before: 1\r\n" + FORGED + b"After: 2\r\n", holds=False)
    return mqtt(UNIQUE)[1] and b'Before: 1\r\nAfter: 2\r\nNats-Request-Info: {"acc":"clients"' in request


def inflation() -> bool:
    peer = websocket()
    hold()
    return b"PONG" not in ask(peer, frame(0xC2, deflated(b"PONG\r\n" * 20000 + b"PING\r\n")))


def fragments() -> bool:
    peer = websocket()
    hold()
    return b"echo" not in ask(peer, frame(0x42, b"x") + frame(0, bytes(60000)) * 10 + frame(0x89, b"echo"), b"echo")


def frame_length() -> bool:
    # The header has 14 bytes, so 2**63 - 14 is the first length whose end overflows.
    lengths = (2**62, 2**63 - 15, 2**63 - 14, 2**63 - 1, 2**63, 2**64 - 1)
    return all(survives(websocket(), b"\x82\xff" + length.to_bytes(8, "big") + bytes(5), True) for length in lengths)


def early_subscription() -> bool:
    return survives(connect(7422), b"LS+ early\r\n") and survives(connect(7422), b"LS- early\r\n")


def early_error() -> bool:
    return survives(connect(7422), b"-ERR 'Loop detected'\r\n")


def trace_destination() -> bool:
    guest = client("guest")
    hold()
    starts = (b"", b"X-Nats-Trace-Dest: public\r\n", b"Other: Nats-Trace-Dest: public\r\n")
    requests = (with_headers(b"HPUB public", start + b"Nats-Trace-Dest: private\r\n") for start in starts)
    return all(b"Permissions Violation" in ask(guest, request + b"PING\r\n") for request in requests)


def repeated_name() -> bool:
    peer, context = connect(4223), ssl.create_default_context(cafile="cert.pem")
    context.check_hostname = False
    context.load_cert_chain("cert.pem", "key.pem")
    ask(peer, b"", b"\r\n")
    return b"Authorization Violation" in ask(context.wrap_socket(peer), b"CONNECT {}\r\nPING\r\n")


def leaf_identity() -> bool:
    # Only the subscribers that the server visits after the import can get a damaged copy, and a wildcard is among them.
    # The wildcard also gets the messages of probes that run meanwhile, so the headers are unique.
    local, headers = client("app"), FORGED + b"After: %s\r\n" % UNIQUE
    ask(local, b"SUB service.%s 1\r\nSUB *.%s 2\r\nSUB > 3\r\nPING\r\n" % (UNIQUE, UNIQUE))
    leaf = client("app", 7422)
    request = request_info(leaf, b"HMSG", headers)
    ask(leaf, b"PING\r\n")
    return b"forged" not in request and ask(local, b"PING\r\n").count(b"NATS/1.0\r\n%s\r\nEND" % headers) == 3


def repeated_header() -> bool:
    return b"forged" not in request_info(client("app"), b"HPUB", b"X-" + FORGED.replace(b"forged", b"") + FORGED * 2)


def restore_name() -> bool:
    peer, body = client("app"), b'{"config":{"name":"other%s"}}' % UNIQUE
    hold()
    request = b"SUB %s 1\r\nPUB $JS.API.STREAM.RESTORE.own %s %d\r\n%s\r\n" % (UNIQUE, UNIQUE, len(body), body)
    return b"does not match" in ask(peer, request, b"}\r\n")


def client_id() -> bool:
    return not mqtt(b"a." + UNIQUE)[1]


def mqtt_password() -> bool:
    with mqtt(UNIQUE)[0]:
        hold()
        return b"app-secret" not in page(8222, b"/connz?auth=1&state=all")


def command_line() -> bool:
    return b"route-secret" not in page(8223, b"/debug/vars")


try:
    sys.exit(0 if globals()[sys.argv[1]]() else 1)
except (AssertionError, KeyError, OSError):
    traceback.print_exc()
    sys.exit(2)

"""Small clients for daemons on loopback."""
import hashlib
import http.client
import re
import socket
import struct
import time

DATA, HEADERS, RESET, SETTINGS, PING, GOAWAY, WINDOW_UPDATE = 0, 1, 3, 4, 6, 7, 8
END_STREAM, ACK, END_HEADERS = 1, 1, 4
Fields = list[tuple[str, str]]


def receive(peer: socket.socket, length: int) -> bytes:
    data = b""
    while len(data) < length:
        piece = peer.recv(length - len(data))
        if not piece:
            raise ConnectionError("the daemon closed the connection")
        data += piece
    return data


def sized(data: bytes) -> bytes:
    return struct.pack(">I", len(data)) + data


class Cql:
    """Version 4 of Cassandra's protocol."""
    STARTUP, READY, QUERY, RESULT, AUTH_RESPONSE, AUTH_SUCCESS = 1, 2, 7, 8, 15, 16

    def __init__(self, port: int, role: str = "cassandra", host: str = "127.0.0.1") -> None:
        """Logs in with the role's name as its password. A new node creates its first role some seconds after it opens the port."""
        self.peer = socket.create_connection((host, port), 30)
        if self.ask(self.STARTUP, b"\0\1\0\x0bCQL_VERSION\0\x053.0.0")[0] == self.READY:
            return
        for _ in range(60):
            if self.ask(self.AUTH_RESPONSE, sized(f"\0{role}\0{role}".encode()))[0] == self.AUTH_SUCCESS:
                return
            time.sleep(1)
        raise ConnectionError(f"{role} cannot log in")

    def ask(self, opcode: int, body: bytes) -> tuple[int, bytes]:
        self.peer.sendall(struct.pack(">BBHB", 4, 0, 0, opcode) + sized(body))
        answer, length = struct.unpack(">4xBI", receive(self.peer, 9))
        return answer, receive(self.peer, length)

    def query(self, text: str, expected: str = "") -> bool:
        """Whether a statement succeeds at QUORUM, with that text in its result."""
        answer, self.body = self.ask(self.QUERY, sized(text.encode()) + struct.pack(">HB", 4, 0))
        return answer == self.RESULT and expected.encode() in self.body


class Http1:
    def __init__(self, port: int) -> None:
        self.connection = http.client.HTTPConnection("127.0.0.1", port, timeout=30)

    def ask(self, path: str, body: str | None = None, method: str = "", **headers: str) -> tuple[int, str]:
        fields = {"Content-Type": "application/json"} | {name.replace("_", "-"): value for name, value in headers.items()}
        self.connection.request(method or ("GET" if body is None else "POST"), path, body, fields)
        response = self.connection.getresponse()
        self.headers = response.headers
        return response.status, response.read().decode("latin-1")

    def log_in(self, path: str, user: str, password: str) -> int:
        """Answers a digest challenge, and returns the status."""
        def md5(*parts: str) -> str:
            return hashlib.md5(":".join(parts).encode()).hexdigest()

        self.ask(path)
        offer = dict(re.findall(r'(\w+)="([^"]*)"', self.headers.get("WWW-Authenticate", "")))
        proof = md5(md5(user, offer["realm"], password), offer["nonce"], "00000001", "c", "auth", md5("GET", path))
        fields = offer | {"username": user, "uri": path, "cnonce": "c", "response": proof}
        return self.ask(path, Authorization="Digest nc=00000001, " + ", ".join(f'{name}="{value}"' for name, value in fields.items()))[0]


class Http2:
    """HTTP/2 without TLS. It reads the bodies of responses, and not their headers."""

    def __init__(self, port: int, acknowledge: bool = True) -> None:
        self.peer = socket.create_connection(("127.0.0.1", port), 30)
        self.peer.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.stream = -1
        self.peer.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
        self.send(SETTINGS, 0, 0, b"")
        self.send(WINDOW_UPDATE, 0, 0, struct.pack(">I", 1 << 30))
        self.read()
        if acknowledge:
            self.send(SETTINGS, ACK, 0, b"")

    def send(self, kind: int, flags: int, stream: int, payload: bytes) -> None:
        self.peer.sendall(len(payload).to_bytes(3, "big") + struct.pack(">BBI", kind, flags, stream) + payload)

    def read(self) -> tuple[int, int, int, bytes]:
        length = int.from_bytes(receive(self.peer, 3), "big")
        kind, flags, stream = struct.unpack(">BBI", receive(self.peer, 6))
        return kind, flags, stream, receive(self.peer, length)

    def open(self, path: str, fields: Fields, method: str = "GET") -> None:
        """Starts a request. Names and values must be shorter than 127 bytes. The body of a POST is left open."""
        # The numbers are HPACK's indexes of :method, :scheme, :authority and :path.
        names = ["\2", "\6", "\1", "\4", *(f"\0{chr(len(name))}{name}" for name, _ in fields)]
        values = [method, "http", "localhost", path, *(value for _, value in fields)]
        block = "".join(f"{name}{chr(len(value))}{value}" for name, value in zip(names, values))
        self.stream += 2
        self.send(HEADERS, END_HEADERS | (0 if method == "POST" else END_STREAM), self.stream, block.encode("latin-1"))

    def ask(self, path: str, *fields: tuple[str, str]) -> bytes | None:
        """Returns the body, or None if the daemon resets the stream or ends the connection."""
        self.open(path, list(fields))
        body = b""
        for _ in range(100):
            kind, flags, stream, payload = self.read()
            if kind == GOAWAY or (kind, stream) == (RESET, self.stream):
                return None
            if kind in (DATA, HEADERS) and stream == self.stream:
                body += payload if kind == DATA else b""
                if flags & END_STREAM:
                    return body
        raise ConnectionError("the response has no end")

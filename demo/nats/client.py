"""Writes through one connection to each member of a NATS group, and answers the commands `probe` and `count`."""

import json
import socket
import sys
import threading
import time
from collections import Counter
from collections.abc import Callable
from typing import TypeVar

T = TypeVar("T")
WRITES_MAX = 100_000


class Connection:
    """It never reconnects, so a member that restarts fails all later requests."""

    def __init__(self, address: str) -> None:
        self.socket = socket.create_connection((address, 4222), 5)
        self.inbox, self.sent, self.buffer, self.lock = f"answers.{address}", 0, b"", threading.Lock()
        self.socket.sendall(f'CONNECT {{"verbose":false}}\r\nSUB {self.inbox}.* 1\r\n'.encode())

    def line(self) -> str:
        while b"\r\n" not in self.buffer:
            more = self.socket.recv(65536)
            if not more:
                raise ConnectionResetError
            self.buffer += more
        line, self.buffer = self.buffer.split(b"\r\n", 1)
        return line.decode()

    def request(self, subject: str, body: object) -> str:
        with self.lock:
            self.sent += 1
            text, reply = json.dumps(body), f"{self.inbox}.{self.sent}"
            self.socket.sendall(f"PUB {subject} {reply} {len(text)}\r\n{text}\r\n".encode())
            while not (line := self.line()).startswith(f"MSG {reply} "):
                if line == "PING":
                    self.socket.sendall(b"PONG\r\n")
            return self.line()

    def demand(self, subject: str, body: object) -> None:
        if "error" in json.loads(answer := self.request(subject, body)):
            raise OSError(answer)

    def is_fixed(self) -> bool:
        """Restores a stream under the name of another. The old code gets as far as finding that the other exists."""
        return "does not match" in self.request("$JS.API.STREAM.RESTORE.own", {"config": {"name": "orders"}})

    def write(self, counts: Counter[str]) -> None:
        for number in range(WRITES_MAX):
            try:
                self.demand("orders", number)
                counts["written"] += 1
            except OSError:
                counts["failed"] += 1
            time.sleep(0.1)


def once_ready(attempt: Callable[[], T]) -> T:
    for _ in range(60):
        try:
            return attempt()
        except OSError:
            time.sleep(1)
    return attempt()


members = once_ready(lambda: [Connection(address) for address in sys.argv[1:]])
once_ready(lambda: members[0].demand("$JS.API.STREAM.CREATE.orders", {"name": "orders", "num_replicas": 3}))
once_ready(lambda: members[0].demand("orders", 0))
tallies = [Counter[str]() for _ in members]
for member, tally in zip(members, tallies):
    threading.Thread(target=member.write, args=[tally], daemon=True).start()
for command in sys.stdin:
    if command == "probe\n":
        print(*("closed" if member.is_fixed() else "open" for member in members), flush=True)
    else:
        print(*(sum(tally[key] for tally in tallies) for key in ("written", "failed")), flush=True)

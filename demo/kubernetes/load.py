"""Writes through each of three pods of `nats` or `zookeeper`. For each line of input, prints writes, failures and terms."""

import json
import socket
import struct
import sys
import threading
import time
import urllib.request
from collections import Counter
from io import BufferedRWPair

NAME = sys.argv[1]
HOSTS = [f"{NAME}-{number}.{NAME}.default.svc.cluster.local" for number in range(3)]
WRITES_MAX = 100_000


def send(stream: BufferedRWPair, message: bytes) -> None:
    stream.write(message)
    stream.flush()


class Nats:
    def __init__(self, host: str) -> None:
        self.stream, self.inbox = socket.create_connection((host, 4222), 2).makefile("rwb"), f"answers.{host}"
        send(self.stream, f'CONNECT {{"verbose":false}}\r\nSUB {self.inbox} 1\r\n'.encode())

    def request(self, subject: str, body: object) -> str:
        text = json.dumps(body)
        send(self.stream, f"PUB {subject} {self.inbox} {len(text)}\r\n{text}\r\n".encode())
        while line := self.stream.readline():
            if line.startswith(b"MSG"):
                return self.stream.readline().decode()
            if line.startswith(b"PING"):
                send(self.stream, b"PONG\r\n")
        raise ConnectionResetError

    def prepare(self) -> None:
        self.request("$JS.API.STREAM.CREATE.orders", {"name": "orders", "num_replicas": 3})
        self.write()

    def write(self) -> None:
        if '"error"' in (answer := self.request("orders", 1)):
            raise OSError(answer)

    @staticmethod
    def terms() -> int:
        """Of the group of all servers, and of the stream's."""
        pages = (json.load(urllib.request.urlopen(f"http://{HOSTS[0]}:8222/raftz?acc={name}"))[name] for name in ("$SYS", "$G"))
        return sum(group["term"] for page in pages for group in page.values())


class ZooKeeper:
    def __init__(self, host: str) -> None:
        self.stream = socket.create_connection((host, 2181), 2).makefile("rwb")
        self.request(struct.pack(">iqiqi16s", 0, 0, 10_000, 0, 16, b""))

    def request(self, body: bytes) -> bytes:
        send(self.stream, struct.pack(">i", len(body)) + body)
        if not (answer := self.stream.read(int.from_bytes(self.stream.read(4), "big"))):
            raise ConnectionResetError
        return answer

    def prepare(self) -> None:
        self.write()

    def write(self) -> int:
        """Sets the data of the root, and returns the epoch."""
        _, epoch, _, error = struct.unpack_from(">iiii", self.request(struct.pack(">iii1si1si", 1, 5, 1, b"/", 1, b"x", -1)))
        if error:
            raise OSError(error)
        return int(epoch)

    @staticmethod
    def terms() -> int:
        return ZooKeeper(HOSTS[0]).write()


Client: type[Nats] | type[ZooKeeper] = Nats if NAME == "nats" else ZooKeeper


def keep_writing(number: int, counts: Counter[str]) -> None:
    """After a failure, it goes on to the next pod, as real clients do."""
    client = None
    for _ in range(WRITES_MAX):
        try:
            client = client or Client(HOSTS[number % len(HOSTS)])
            client.write()
            counts["written"] += 1
        except OSError:
            client, number = None, number + 1
            counts["failed"] += 1
        time.sleep(0.1)


for _ in range(60):
    try:
        Client(HOSTS[0]).prepare()
        break
    except OSError:
        time.sleep(1)
tallies = [Counter[str]() for _ in HOSTS]
for start in enumerate(tallies):
    threading.Thread(target=keep_writing, args=start, daemon=True).start()
for _line in sys.stdin:
    print(*(sum(tally[key] for tally in tallies) for key in ("written", "failed")), Client.terms(), flush=True)

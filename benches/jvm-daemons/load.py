"""Usage: load.py cassandra|zookeeper|spring PORT

Warms a daemon on loopback and prints "warm". Then it stays connected, and makes two rounds of requests a second until SIGTERM,
for at most six hours. Its last line counts the requests of those rounds that failed: no answer in 30 seconds, or a wrong one.
"""
import itertools
import signal
import socket
import struct
import sys
import threading
import time
from collections.abc import Callable, Iterator

from clients import Cql, Http1, Http2, receive, sized

# A client yields whether each request succeeded, and None after each round.
Client = Iterator[bool | None]


def cassandra(port: int) -> Client:
    query = Cql(port).query
    yield query("CREATE KEYSPACE IF NOT EXISTS shop WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}")
    yield query("CREATE TABLE IF NOT EXISTS shop.items (id int PRIMARY KEY, name text)")
    for count in itertools.count():
        key, name = count % 100, f"item-{count}"
        yield query(f"INSERT INTO shop.items (id, name) VALUES ({key}, '{name}')")
        yield query(f"SELECT name FROM shop.items WHERE id = {key}", name)
        yield query(f"""INSERT INTO shop.items JSON '{{"id": {key}, "name": "new-{name}"}}'""")
        yield query(f"SELECT JSON * FROM shop.items WHERE id = {key}", f"new-{name}")
        yield None


def zookeeper(port: int) -> Client:
    peer, admin = socket.create_connection(("127.0.0.1", port), 30), Http1(port + 1)

    def exchange(request: bytes) -> bytes:
        peer.sendall(sized(request))
        return receive(peer, int.from_bytes(receive(peer, 4), "big"))

    def ask(opcode: int, path: bytes, rest: bytes, expected: bytes = b"") -> bool:
        reply = exchange(struct.pack(">II", 1, opcode) + sized(path) + rest)
        return reply[12:16] == bytes(4) and expected in reply[16:]

    session = exchange(struct.pack(">IQIQ", 0, 0, 30_000, 0) + sized(bytes(16)))[8:16]
    path, any_version = b"/item-" + session.hex().encode(), struct.pack(">i", -1)
    open_and_ephemeral = struct.pack(">II", 1, 31) + sized(b"world") + sized(b"anyone") + struct.pack(">I", 1)
    for count in itertools.count():
        value = b"value-%d" % count
        yield ask(1, path, sized(b"") + open_and_ephemeral)  # create
        yield ask(5, path, sized(value) + any_version)  # setData
        yield ask(4, path, b"\0", value)  # getData
        yield ask(2, path, any_version)  # delete
        yield "znode_count" in admin.ask("/commands/monitor")[1]
        yield None


def spring(port: int) -> Client:
    first, second = Http1(port), Http2(port)
    item = '{"name":"hat","sizes":[1,2]}'
    while True:
        yield first.ask("/index.html")[0] == 200
        yield first.ask("/items", item) == (200, item)
        yield first.ask("/old/hat") == (200, item)
        yield first.log_in("/private/hat", "ann", "secret") == 200
        yield first.ask("/orders", '{"buyer": {"name": "ann"}, "coupon": {"code": "x"}, "printer": "127.0.0.1:9100"}')[0] == 200
        yield second.ask("/items/hat") == item.encode()
        yield None


def reconnecting(connect: Callable[[int], Client], port: int) -> Client:
    while True:
        try:
            yield from connect(port)
        except Exception as error:
            print(repr(error), file=sys.stderr)
            yield from (False, None)


def main() -> None:
    client = reconnecting({"cassandra": cassandra, "zookeeper": zookeeper, "spring": spring}[sys.argv[1]], int(sys.argv[2]))

    def one_round() -> list[bool | None]:
        return list(itertools.takewhile(lambda result: result is not None, client))

    # ZooKeeper opens its port before it serves.
    for _ in range(60):
        if all(one_round()):
            break
        time.sleep(1)
    for _ in range(200):
        if not all(results := one_round()):
            sys.exit(f"a request of the warm-up failed: {results}")
    stop = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stop.set())
    print("warm", flush=True)
    results = []
    for _ in range(43_200):
        last = stop.wait(0.5)
        results += one_round()
        if last:
            break
    print(f"{results.count(False)} of {len(results)}")


main()

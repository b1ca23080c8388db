"""Writes at QUORUM through one connection to each node of a Cassandra ring, and prints its counts for each line of input."""

import contextlib
import sys
import threading
import time
from collections import Counter

from clients import Cql

WRITES_MAX = 100_000
SCHEMA = (
    "CREATE KEYSPACE IF NOT EXISTS shop WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 3}",
    "CREATE TABLE IF NOT EXISTS shop.items (id int PRIMARY KEY)",
)


def put(node: Cql, number: int) -> bool:
    try:
        return node.query(f"INSERT INTO shop.items (id) VALUES ({number % 100})")
    except OSError:
        return False


def write(node: Cql, counts: Counter[str]) -> None:
    for number in range(WRITES_MAX):
        counts["written" if put(node, number) else "failed"] += 1
        time.sleep(0.1)


def connect(address: str, statements: tuple[str, ...]) -> Cql:
    for _ in range(600):
        with contextlib.suppress(OSError):
            node = Cql(9042, host=address)
            if all(map(node.query, statements)) and put(node, 0):
                return node
        time.sleep(1)
    sys.exit(f"{address} takes no writes")


nodes = [connect(address, () if at else SCHEMA) for at, address in enumerate(sys.argv[1:])]
tallies = [Counter[str]() for _ in nodes]
for own, tally in zip(nodes, tallies):
    threading.Thread(target=write, args=[own, tally], daemon=True).start()
while sys.stdin.readline():
    print(*(sum(tally[key] for tally in tallies) for key in ("written", "failed")), flush=True)

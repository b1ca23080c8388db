"""Writes through one connection to each member of an etcd group, and prints its counts for each line of input."""

import base64
import http.client
import json
import sys
import threading
import time
from collections import Counter

WRITES_MAX = 100_000


def put(connection: http.client.HTTPConnection, number: int) -> bool:
    """The server must also keep the connection open."""
    text = base64.b64encode(str(number % 100).encode()).decode()
    try:
        connection.request("POST", "/v3/kv/put", json.dumps({"key": text, "value": text}))
        response = connection.getresponse()
        return b"revision" in response.read() and not response.will_close
    except (OSError, http.client.HTTPException):
        connection.close()
        return False


def write(connection: http.client.HTTPConnection, counts: Counter[str]) -> None:
    for number in range(WRITES_MAX):
        counts["written" if put(connection, number) else "failed"] += 1
        time.sleep(0.1)


members = [http.client.HTTPConnection(address, 2379, timeout=10) for address in sys.argv[1:]]
tallies = [Counter[str]() for _ in members]
for member, tally in zip(members, tallies):
    for _ in range(60):
        if put(member, 0):
            break
        time.sleep(1)
    threading.Thread(target=write, args=[member, tally], daemon=True).start()
while sys.stdin.readline():
    print(*(sum(tally[key] for tally in tallies) for key in ("written", "failed")), flush=True)

"""Generated upstream histories for scenarios/fix_go_histories.sh. All files are in the current directory.

Usage: python3 -m histories publish SEED COUNT   writes upstream/, proxy/ and advisories/
       python3 -m histories judge SEED COUNT     reads fix.json and answers/, and prints one result per line
       python3 -m histories totals < RESULTS     fails if a result is wrong, or if too few fixes are live
"""

import json
import sys
from dataclasses import asdict

from .history import History
from .oracle import Result, results, summarize
from .publish import publish


def draw(seed: str, count: str) -> list[History]:
    if not (seed.isdecimal() and count.isdecimal() and int(count) > 0):
        sys.exit(f"SEED is `{seed}` and COUNT is `{count}`, but they must be whole numbers, and COUNT at least 1")
    return [History(int(seed) + offset) for offset in range(int(count))]


match sys.argv[1:]:
    case ["publish", seed, count]:
        publish(draw(seed, count))
    case ["judge", seed, count]:
        for result in results(draw(seed, count)):
            print(json.dumps(asdict(result)))
    case ["totals"]:
        sys.exit(0 if summarize([Result(**json.loads(line)) for line in sys.stdin]) else 1)
    case _:
        sys.exit(__doc__)

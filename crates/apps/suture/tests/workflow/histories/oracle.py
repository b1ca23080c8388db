"""Compares Suture's verdicts and the patched daemon's answers with the answers of real builds, and counts the outcomes."""

import json
from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from .history import History
from .library import REJECTED

FAILURES = ("wrongly closed", "worse off", "open but changed")
RIGHT = {"patched": "live", "open": "open", "not-affected": "not affected"}
# Refusing every fix must not pass. A few histories may all be hard, so smaller runs have no floor.
LIVE_PERCENT = 50
FLOOR_FROM = 10


@dataclass
class Probe:
    call: str
    old: int
    fixed: int
    newest: int
    daemon: int

    @property
    def is_bad_input(self) -> bool:
        return self.old != REJECTED and self.fixed == self.newest == REJECTED

    @property
    def is_worse(self) -> bool:
        # Upstream returns to accepting an input only when it repairs a regression, and then it adds a test.
        has_regression = self.daemon == REJECTED and REJECTED not in (self.old, self.newest)
        return has_regression or self.daemon not in (self.old, self.fixed, self.newest)


@dataclass
class Result:
    seed: int
    traits: list[str]
    outcomes: list[str]
    details: list[str]


def results(histories: list[History]) -> Iterator[Result]:
    report = json.loads(Path("fix.json").read_text())
    reasons = {key: fate.get("why") for update in report.get("updates", []) for key, fate in update.get("fates", {}).items()}
    builds = [Path("answers", name).read_text().splitlines() for name in ("old", "fixed", "newest", "daemon")]
    for history, lines in zip(histories, zip(*builds, strict=True), strict=True):
        calls = [f"{callee}{arguments}" for arguments in history.inputs() for callee in history.callees()]
        answers = zip(*(map(int, line.split()) for line in lines), strict=True)
        probes = [Probe(call, *values) for call, values in zip(calls, answers, strict=True)]
        states = [verdict["state"] for verdict in report["verdicts"] if verdict["id"] == history.advisory]
        if len(states) != 1 or states[0] not in RIGHT:
            raise SystemExit(f"seed {history.seed}: expected one verdict of {list(RIGHT)}, and got {states}")
        yield judge(history, probes, states[0], reasons.get(history.advisory))


def judge(history: History, probes: list[Probe], state: str, reason: str | None) -> Result:
    if any(probe.is_bad_input for probe in probes) != any(entrance.is_linked for entrance in history.design.entrances):
        raise SystemExit(f"seed {history.seed}: the generator is wrong, because the builds don't show the planned vulnerability")
    wrongly_closed = [probe for probe in probes if state != "open" and probe.is_bad_input and probe.daemon != REJECTED]
    worse = [probe for probe in probes if probe.is_worse]
    changed = [probe for probe in probes if state == "open" and probe.daemon != probe.old]
    failures = {name: found[0] for name, found in zip(FAILURES, [wrongly_closed, worse, changed]) if found}
    details = [f"{state}: {reason}" if reason else state, *map(str, failures.values())]
    return Result(history.seed, sorted(history.traits), list(failures) or [RIGHT[state]], details)


def summarize(found: list[Result]) -> bool:
    """Prints the totals by trait and each failure. Returns whether the run passes."""
    totals: defaultdict[str, Counter[str]] = defaultdict(Counter)
    for result in found:
        for trait in ["all", *result.traits]:
            totals[trait].update(["histories", *result.outcomes])
    columns = ["histories", *RIGHT.values(), *FAILURES]
    print("trait".ljust(26), *columns, sep="  ")
    for trait, counts in sorted(totals.items()):
        print(trait.ljust(26), *(str(counts[column]).rjust(len(column)) for column in columns), sep="  ")
    failed = [result for result in found if result.outcomes[0] in FAILURES]
    for result in failed:
        print(f"\nSEED={result.seed} COUNT=1: {', '.join(result.outcomes)}", " ".join(result.traits), *result.details, sep="\n  ")
    enough = len(found) < FLOOR_FROM or 100 * totals["all"]["live"] >= LIVE_PERCENT * len(found)
    if not enough:
        print(f"\nFewer than {LIVE_PERCENT} % of the fixes are live.")
    return enough and not failed

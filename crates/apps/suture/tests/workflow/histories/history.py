"""Draws a library, its commits and releases, and the content of its advisory from one seed."""

import random
from dataclasses import dataclass

from .library import Change, Design, Edit, Entrance, Source

PREREQUISITES = (Change.CALLER, Change.HELPER, Change.CONSTANT, Change.COPY)
CALLS = ("function", "method", "interface", "closure", "variable")


@dataclass(eq=False)
class Step:
    """A planned commit. It makes each of its edits, or reverts one that is already made."""

    subject: str
    edits: set[Edit]


@dataclass
class Commit:
    step: Step
    source: Source
    parent: int | None
    branch: str = "main"
    version: str | None = None


class History:
    """The daemon runs the release `old`, and the advisory names `fixed`. `traits` lists what was drawn."""

    def __init__(self, seed: int) -> None:
        self.seed = seed
        self.advisory = f"CVE-2099-{10000 + seed}"
        self.random = random.Random(seed)
        self.traits: set[str] = set()
        self.design = self.draw_design()
        self.link = self.pick("link", right=4, half=3, earlier=2, unrelated=2, unreleased=2, reverted=1, absent=3)
        self.symbols = self.pick("symbols", all=2, exported=1, none=1)
        self.test = self.pick("test", none=15, fix=3, unrelated=2)
        self.linked: list[Step] = []

        # The commits before, in and after the fixing release.
        self.earlier: list[Step] = []
        self.fixing: list[Step] = []
        self.later: list[Step] = []
        missing = self.plan_prerequisites()
        self.plan_fix()
        self.plan_wrong_fixes()
        self.plan_other_changes()

        self.commits = [Commit(Step("Add the library", set()), Source(self.design, frozenset(PREREQUISITES) - missing), None)]
        self.releases: dict[str, Source] = {}
        self.old = self.release([])
        self.release_in_parts(self.earlier)
        fork = len(self.commits) - 1
        self.fixed = self.release(self.fixing)
        self.release_in_parts(self.later)
        self.newest = list(self.releases)[-1]
        if self.link == "unreleased":
            self.commit_draft(fork)

    def chance(self, trait: str, probability: float) -> bool:
        if self.random.random() < probability:
            self.traits.add(trait)
            return True
        return False

    def pick(self, trait: str, **weights: int) -> str:
        choice = self.random.choices(list(weights), list(weights.values()))[0].replace("_", "-")
        self.traits.add(f"{trait}:{choice}")
        return choice

    def insert(self, step: Step, *periods: list[Step]) -> None:
        steps = self.random.choice(periods)
        steps.insert(self.random.randint(0, len(steps)), step)

    def draw_design(self) -> Design:
        names = ["Read", "Write", "Seek"][: self.random.randint(1, 3)]
        separate = len(names) > 1 and self.chance("split:entrances", 0.6)
        unused = names[0] if self.chance("code:unused-entrance", 0.2 if len(names) > 1 else 0.05) else None
        entrances = []
        for name in names:
            calls = tuple(self.random.choices(CALLS, [3, 3, 3, 1, 1], k=self.random.randint(0, 2)))
            self.traits.update(f"call:{kind}" for kind in calls)
            entrances.append(Entrance(name, self.random.random() < 0.3, calls, name if separate else "Size", name != unused))
        fix = self.pick("fix", guard=4, constant=1, off_by_one=1)
        limit = 4 * self.random.randint(8, 250)
        return Design(
            name=f"lib{self.seed}",
            entrances=tuple(entrances),
            fix=fix,
            limit=limit,
            attempted_limit=limit + self.random.choice([-1, 1]),
            internal=self.chance("code:internal", 0.25),
            twin=fix == "guard" and self.chance("change:reordered-twins", 0.3),
            inlined=self.chance("code:inlined", 0.4),
            one_file=self.chance("code:one-file", 0.25),
            entrances_count_calls=self.chance("code:reaches-stored-struct", 0.3),
        )

    def plan_prerequisites(self) -> set[Change]:
        missing = [change for change in PREREQUISITES if self.chance(f"needs:{change.name.lower()}", 0.12)]
        for change in missing:
            self.insert(Step(f"Clean up a {change.name.lower()}", {change}), self.earlier)
        return set(missing)

    def plan_fix(self) -> None:
        checks, first = self.design.checks, self.design.entrances[0].check
        steps = [Step(f"Limit the size ({check})", {(Change.UPPER_BOUND, check)}) for check in checks]
        main = steps[checks.index(first)]
        if self.chance("split:bounds", 1 if self.link == "half" and len(steps) == 1 else 0.2):
            steps.append(Step("Reject negative sizes", {(Change.LOWER_BOUND, check) for check in checks}))
        if self.test == "fix":
            main.edits.add(Change.FIX_TEST)
        if self.chance("change:moved-login", 0.5 if self.link == "unreleased" else 0.1):
            main.edits |= {Change.NO_LOGIN_IN_ENTRANCE, Change.LOGIN_IN_CHECK}
        if self.chance("regression", 0.05):
            main.edits.add((Change.REGRESSION, first))
            self.later.append(Step("Accept empty input again", {(Change.REGRESSION, first), Change.REPAIR_TEST}))
        if len(steps) > 1 and self.chance("split:one-subject", 0.2):
            for step in steps:
                step.subject = "Merge commit from fork"
        self.random.shuffle(steps)
        self.linked += {"right": steps, "half": steps[:1]}.get(self.link, [])
        if len(steps) > 1 and self.chance("split:releases", 0.15):
            self.earlier.append(steps.pop(0))
        self.fixing += steps

    def plan_wrong_fixes(self) -> None:
        if self.link == "earlier":
            self.linked.append(Step("Reject huge sizes", {Change.EARLIER_FIX}))
            self.insert(self.linked[-1], self.earlier)
        if self.chance("change:reverted-fix", 1 if self.link == "reverted" else 0.12):
            attempt = Step("Limit all sizes", {Change.ATTEMPT})
            self.fixing.insert(0, Step(f'Revert "{attempt.subject}"', attempt.edits))
            self.random.choice([self.earlier, self.fixing]).insert(0, attempt)
            if self.link == "reverted":
                self.linked.append(attempt)

    def plan_other_changes(self) -> None:
        if self.design.twin:
            self.insert(Step("Sort the functions", {Change.REORDERED}), self.earlier, self.earlier, self.fixing)
        for trait, probability, subject, change in [
            ("change:moved-file", 0.2, "Rename a file", Change.MOVED),
            ("change:renamed-function", 0.08, "Rename the checks", Change.RENAMED),
            ("unrelated:comment", 0.3, "Document Conn", Change.COMMENT),
            ("unrelated:feature", 0.3, "Export the number of calls", Change.FEATURE),
            ("unrelated:result", 0.15, "Count the terminator", Change.RESULT),
            ("unrelated:field", 0.3, "Count dropped calls", Change.FIELD),
        ]:
            if self.chance(trait, probability):
                self.insert(Step(subject, {change}), *[self.earlier, self.fixing] * 2, self.later)
        if self.chance("unrelated:function", 1 if "unrelated" in (self.link, self.test) else 0.3):
            step = Step("Raise the price", {Change.PRICE, Change.PRICE_TEST} if self.test == "unrelated" else {Change.PRICE})
            if self.link == "unrelated":
                self.linked.append(step)
                self.insert(step, self.fixing)
            else:
                self.insert(step, self.earlier, self.fixing, self.fixing, self.later)

    def commit(self, step: Step, parent: int, branch: str = "main") -> None:
        self.commits.append(Commit(step, Source(self.design, self.commits[parent].source.edits ^ step.edits), parent, branch))

    def commit_draft(self, fork: int) -> None:
        """The draft has a harmful part of the released change, if there is one, and otherwise a wrong limit."""
        moves_login = any(Change.LOGIN_IN_CHECK in step.edits for step in self.fixing)
        self.linked.append(Step("Work in progress", {Change.NO_LOGIN_IN_ENTRANCE if moves_login else Change.ATTEMPT}))
        self.commit(self.linked[-1], fork, "draft")

    def release(self, steps: list[Step]) -> str:
        version = f"v1.0.{len(self.releases)}"
        for step in [*steps, Step(f"Release {version}", set())]:
            self.commit(step, len(self.commits) - 1)
        self.commits[-1].version = version
        self.releases[version] = self.commits[-1].source
        return version

    def release_in_parts(self, steps: list[Step]) -> None:
        cut = self.random.randint(0, len(steps))
        for part in filter(None, [steps[:cut], steps[cut:]]):
            self.release(part)

    def vulnerable_symbols(self) -> dict[str, list[str]]:
        """By package. As in Go's database, an advisory with symbols names every vulnerable entrance."""
        design = self.design
        if self.symbols == "none":
            return {}
        symbols = {design.module: [entrance.symbol for entrance in design.entrances]}
        if self.symbols == "all":
            symbols.setdefault(design.checks_package, []).extend(map(self.releases[self.fixed].check_name, design.checks))
        return symbols

    def callees(self) -> list[str]:
        """The functions that the daemon calls."""
        return [entrance.callee for entrance in self.design.entrances if entrance.is_linked] + ["Price"] + ["Import"] * self.design.twin

    def inputs(self) -> list[tuple[int, int]]:
        """The users and sizes for each callee. They surround the bounds of all versions."""
        bounds = [0, 7, self.design.limit, 2 * self.design.limit, 1 << 15, 1 << 16, 100000]
        return [(0, 1), (-1, 1), *((1, bound + offset) for bound in bounds for offset in (-1, 0, 1, 2))]

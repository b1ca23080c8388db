"""The source of a tiny Go library, as a function of its design and of the changes that upstream has made.

Each entrance takes a user and a size, and passes them through some calls to a check. It returns REJECTED or a result.
The vulnerability is that the checks accept sizes which they should reject.
"""

from dataclasses import dataclass
from enum import Enum, auto

REJECTED = -1
PARAMETERS = "(user, size int)"
ARGUMENTS = "(user, size)"


class Change(Enum):
    """What a commit can do. The first three apply to one check."""

    UPPER_BOUND = auto()
    LOWER_BOUND = auto()
    REGRESSION = auto()
    # Prerequisites of the fix.
    CALLER = auto()
    HELPER = auto()
    CONSTANT = auto()
    COPY = auto()
    # Wrong or insufficient fixes.
    EARLIER_FIX = auto()
    ATTEMPT = auto()
    # Changes of structure.
    REORDERED = auto()
    MOVED = auto()
    RENAMED = auto()
    NO_LOGIN_IN_ENTRANCE = auto()
    LOGIN_IN_CHECK = auto()
    # Unrelated changes.
    COMMENT = auto()
    RESULT = auto()
    FIELD = auto()
    PRICE = auto()
    FEATURE = auto()
    # Upstream's tests.
    FIX_TEST = auto()
    PRICE_TEST = auto()
    REPAIR_TEST = auto()


Edit = Change | tuple[Change, str]


@dataclass(frozen=True)
class Entrance:
    name: str
    is_method: bool
    calls: tuple[str, ...]
    check: str
    is_linked: bool

    @property
    def symbol(self) -> str:
        return f"Conn.{self.name}" if self.is_method else self.name

    @property
    def callee(self) -> str:
        return f"Default.{self.name}" if self.is_method else self.name


@dataclass(frozen=True)
class Design:
    """What stays the same in all versions."""

    name: str
    entrances: tuple[Entrance, ...]
    fix: str
    limit: int
    attempted_limit: int
    internal: bool
    twin: bool
    inlined: bool
    one_file: bool
    entrances_count_calls: bool

    @property
    def module(self) -> str:
        return f"example.org/{self.name}"

    @property
    def checks(self) -> list[str]:
        return sorted({entrance.check for entrance in self.entrances})

    @property
    def checks_package(self) -> str:
        return f"{self.module}/internal/rules" if self.internal else self.module


def block(head: str, *lines: str) -> str:
    return "\n".join([head + " {", *("\t" + part for line in lines for part in line.splitlines()), "}"])


def go_file(package: str, *declarations: str) -> str:
    return "\n\n".join([f"package {package}", *declarations]) + "\n"


@dataclass(frozen=True)
class Source:
    """One version of a library."""

    design: Design
    edits: frozenset[Edit]

    def files(self) -> dict[str, str]:
        design = self.design
        directory = "internal/rules/" if design.internal else ""
        check_file = "validate.go" if Change.MOVED in self.edits else "check.go"
        parts = [(f"{entrance.name.lower()}.go", self.entrance(entrance)) for entrance in design.entrances]
        parts += [("conn.go", self.rest()), (directory + "limits.go", self.limits()), (directory + check_file, self.checks())]
        grouped: dict[str, list[str]] = {}
        for path, declarations in parts:
            grouped.setdefault(check_file if design.one_file and "/" not in path else path, []).extend(declarations)
        files = {"go.mod": f"module {design.module}\n\ngo 1.19\n"}
        for path, declarations in grouped.items():
            imports = [f'import "{design.checks_package}"'] if "rules." in "".join(declarations) else []
            files[path] = go_file("rules" if "/" in path else design.name, *imports, *declarations)
        if tests := self.tests():
            files["conn_test.go"] = go_file(design.name, 'import "testing"', *tests)
        return files

    def function(self, head: str, *lines: str) -> str:
        return ("" if self.design.inlined else "//go:noinline\n") + block(f"func {head}", *lines)

    def check_name(self, check: str) -> str:
        verb = "allow" if Change.RENAMED in self.edits else "check"
        return (verb.title() if self.design.internal else verb) + check

    def check_callee(self, check: str) -> str:
        return ("rules." if self.design.internal else "") + self.check_name(check)

    def entrance(self, entrance: Entrance) -> list[str]:
        is_last = entrance == self.design.entrances[-1]
        callee = self.check_callee("Legacy" if is_last and Change.COPY not in self.edits else entrance.check)
        declarations: list[str] = []
        for depth, kind in enumerate(entrance.calls):
            callee, added = self.call(kind, f"{entrance.name.lower()}Step{depth}", callee)
            declarations = added + declarations
        reject = f"return {REJECTED}"
        body = ["count(total)"] if self.design.entrances_count_calls else []
        if Change.NO_LOGIN_IN_ENTRANCE not in self.edits:
            body.append(block("if user == 0", reject))
        ignores_result = is_last and Change.CALLER not in self.edits
        body.append(callee + ARGUMENTS if ignores_result else block(f"if !{callee}{ARGUMENTS}", reject))
        body.append(f"return size&1023 + {2 if Change.RESULT in self.edits else 1}")
        receiver = "(c *Conn) " if entrance.is_method else ""
        return [self.function(f"{receiver}{entrance.name}{PARAMETERS} int", *body), *declarations]

    def call(self, kind: str, name: str, callee: str) -> tuple[str, list[str]]:
        """Returns an expression that forwards to the callee, and the declarations that it needs."""
        signature, forward = f"{PARAMETERS} bool", f"return {callee}{ARGUMENTS}"
        if kind == "function":
            return name, [self.function(name + signature, forward)]
        if kind == "closure":
            return name, [self.function(name + signature, block("run := func() bool", forward), "return run()")]
        if kind == "variable":
            return f"{name}Hook", [f"var {name}Hook = {name}", self.function(name + signature, forward)]
        method = [f"type {name}Gate struct{{ id int }}", self.function(f"(g *{name}Gate) admit{signature}", forward)]
        if kind == "method":
            return f"{name}.admit", [f"var {name} = &{name}Gate{{}}", *method]
        interface = block(f"type {name}Policy interface", f"admit{signature}")
        return f"{name}.admit", [interface, f"var {name} {name}Policy = &{name}Gate{{}}", *method]

    def checks(self) -> list[str]:
        names = self.design.checks + ["Import"] * self.design.twin + ["Legacy"] * (Change.COPY not in self.edits)
        return [self.check(name) for name in (names[::-1] if Change.REORDERED in self.edits else names)]

    def check(self, name: str) -> str:
        design = self.design
        maintained, fixed = name in design.checks, (Change.UPPER_BOUND, name) in self.edits
        conditions = [
            ("user == 0", maintained and Change.LOGIN_IN_CHECK in self.edits),
            ("size < 0", (Change.LOWER_BOUND, name) in self.edits),
            ("user < 0", True),
            ("size > 100000", maintained and Change.EARLIER_FIX in self.edits),
            ("size == 7", True),
            (f"size > {design.attempted_limit}", maintained and Change.ATTEMPT in self.edits),
            (f"weight(size) > max{name}", maintained and (fixed or design.fix == "constant")),
            (f"weight(size)-1 > max{name}", maintained and not fixed and design.fix == "off-by-one"),
            ("size == 0", (Change.REGRESSION, name) in self.edits),
        ]
        guards = [block(f"if {condition}", "return false") for condition, present in conditions if present]
        return self.function(f"{self.check_name(name)}{PARAMETERS} bool", *guards, "return true")

    def limits(self) -> list[str]:
        declarations = [f"const unit = {4 if Change.CONSTANT in self.edits else 8}"]
        for check in self.design.checks:
            fixed = (Change.UPPER_BOUND, check) in self.edits
            units = 1 << 20 if self.design.fix == "constant" and not fixed else self.design.limit // 4
            if fixed or self.design.fix != "guard":
                declarations.append(f"const max{check} = {units} * unit")
        weight = "size" if Change.HELPER in self.edits else "int(int16(size))"
        return [*declarations, self.function("weight(size int) int", f"return {weight}")]

    def rest(self) -> list[str]:
        comment = "// Conn is a connection.\n" if Change.COMMENT in self.edits else ""
        declarations = [
            comment + "type Conn struct{ id int }",
            "var Default = &Conn{}",
            block("type counts struct", *["drops int"] * (Change.FIELD in self.edits), "calls int"),
            "var total = new(counts)",
            "//go:noinline\n" + block("func count(all *counts)", "all.calls++"),
            self.function(f"Price{PARAMETERS} int", "count(total)", f"return size&63 + {20 if Change.PRICE in self.edits else 10}"),
        ]
        if self.design.twin:
            guard = block(f"if !{self.check_callee('Import')}{ARGUMENTS}", f"return {REJECTED}")
            declarations.append(self.function(f"Import{PARAMETERS} int", guard, "return 1"))
        if Change.FEATURE in self.edits:
            declarations.append(self.function("Calls() int", "return total.calls"))
        return declarations

    def tests(self) -> list[str]:
        """Like many real tests, that of the fix covers only one entrance and one size."""
        first = self.design.entrances[0].callee
        failures = [
            (Change.FIX_TEST, "Limit", f"{first}(1, {self.design.limit + 1}) != {REJECTED}"),
            (Change.PRICE_TEST, "Price", "Price(1, 0) != 20"),
            (Change.REPAIR_TEST, "Empty", f"{first}(1, 0) == {REJECTED}"),
        ]
        return [
            block(f"func Test{name}(t *testing.T)", block(f"if {failure}", 't.Fatal("wrong answer")'))
            for change, name, failure in failures
            if change in self.edits
        ]

#!/usr/bin/env python3
"""Draws the advisories of this benchmark. draw.tsv has the result for Go's vulnerability database of 2026-08-20.

Usage: draw.py ARCHIVE          lists the population in the order of the seed, without the network
       draw.py ARCHIVE ID...    applies the automatic rules, and prints a row of draw.tsv for each candidate

The population is the reviewed advisories that are not withdrawn, and that name a fixed version and an importable
package of a module outside Go's distribution. The first such module counts, with its last fixed version.
Candidates are taken in order until there are 40, of at least 25 modules. Only these rules skip one:

  quota        three earlier candidates of the module were taken
  application  the code is part of a whole application (model-labelled)
  environment  the code needs another server, another operating system or cgo (model-labelled)
  unavailable  the module proxy lacks the running version, the fixed version or one of their dependencies
  build        one of the versions doesn't build with the installed Go
  large        the build has more than 25 modules
  no-probe     no deterministic probe tells the fixed version from the running one (model-labelled)

The seed draws the running version among the last three affected stable releases before the fixed one that the proxy
lists. Without such releases, it draws among the last three affected pseudo-versions that the database names and the
proxy has.
"""

import hashlib
import json
import os
import re
import subprocess
import sys
import tempfile
import zipfile
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Iterator

SEED = 79
QUOTA = 3
MOST_MODULES = 25
Json = dict[str, Any]


class Skip(Exception):
    """Its arguments are the rule and a detail."""


@dataclass
class Candidate:
    id: str
    summary: str
    module: str
    packages: list[str]
    events: list[Json]

    @property
    def fixed(self) -> str:
        return max((f"v{event['fixed']}" for event in self.events if "fixed" in event), key=precedence)

    def precedes_fix(self, version: str) -> bool:
        """Tells whether the version is affected, and older than the fixed one."""
        affected = False
        for event in self.events:
            [(kind, bound)] = event.items()
            if bound == "0" or precedence(bound) <= precedence(version):
                affected = kind == "introduced"
        return affected and precedence(version) < precedence(self.fixed)


def precedence(version: str) -> tuple[list[int], bool, list[tuple[bool, int, str]]]:
    core, _, suffix = version.removeprefix("v").partition("+")[0].partition("-")
    parts = [(False, int(part), "") if part.isdigit() else (True, 0, part) for part in suffix.split(".")]
    return [int(number) for number in core.split(".")], not suffix, parts


def lot(name: str) -> int:
    return int.from_bytes(hashlib.sha256(f"{SEED} {name}".encode()).digest(), "big")


def events_of(affected: Json) -> list[Json]:
    return [event for span in affected.get("ranges", []) for event in span["events"]]


def population(advisories: list[Json]) -> Iterator[Candidate]:
    for advisory in sorted(advisories, key=lambda advisory: lot(advisory["id"])):
        if "withdrawn" in advisory or advisory["database_specific"].get("review_status") != "REVIEWED":
            continue
        for affected in advisory["affected"]:
            module, events = affected["package"]["name"], events_of(affected)
            paths = [entry["path"] for entry in affected.get("ecosystem_specific", {}).get("imports", [])]
            packages = [path for path in paths if "internal" not in path.split("/")]
            if module not in ("stdlib", "toolchain") and packages and any("fixed" in event for event in events):
                yield Candidate(advisory["id"], advisory.get("summary", ""), module, packages, events)
                break


def go(directory: str, rule: str, detail: str, *arguments: str) -> str:
    environment = os.environ | {"CGO_ENABLED": "0", "GOFLAGS": "-mod=mod", "GOTOOLCHAIN": "local"}
    result = subprocess.run(["go", *arguments], cwd=directory, env=environment, capture_output=True, text=True)
    if result.returncode:
        print(result.stderr, file=sys.stderr)
        raise Skip(rule, detail)
    return result.stdout


def pseudo_versions(candidate: Candidate, advisories: list[Json], directory: str) -> Iterator[str]:
    named = {
        f"v{bound}"
        for advisory in advisories
        for affected in advisory["affected"]
        if affected["package"]["name"] == candidate.module
        for event in events_of(affected)
        for bound in event.values()
        if re.search(r"\d{14}-[0-9a-f]{12}", bound)
    }
    for version in sorted(filter(candidate.precedes_fix, named), key=precedence)[-3:]:
        if go(directory, "unavailable", version, "list", "-m", "-e", "-f", "{{not .Error}}", f"{candidate.module}@{version}") == "true\n":
            yield version


def examine(candidate: Candidate, advisories: list[Json], directory: str) -> list[str]:
    """Returns the running and the fixed version."""
    module = candidate.module
    fixed = go(directory, "unavailable", candidate.fixed, "list", "-m", "-f", "{{.Version}}", f"{module}@{candidate.fixed}").strip()
    listed = go(directory, "unavailable", fixed, "list", "-m", "-e", "-retracted", "-versions", f"{module}@{fixed}").split()
    releases = [version for version in listed if re.fullmatch(r"v[\d.]+(\+incompatible)?", version) and candidate.precedes_fix(version)]
    choices = sorted(releases, key=precedence)[-3:] or list(pseudo_versions(candidate, advisories, directory))
    if not choices:
        raise Skip("unavailable", "no affected version")
    versions = [choices[lot(f"{candidate.id} version") % len(choices)], fixed]

    for version in versions:
        Path(directory, "go.mod").write_text(f"module example.org/service\ngo 1.21\nrequire {module} {version}\n")
        source = json.loads(go(directory, "unavailable", version, "mod", "download", "-json", f"{module}@{version}"))["Dir"]
        packages = [package for package in candidate.packages if Path(source + package.removeprefix(module)).is_dir()]
        listing = ["list", "-deps", "-f", "{{with .Module}}{{.Path}}{{end}}", *packages]
        owners = go(directory, "unavailable", f"a dependency of {version}", *listing)
        if (count := len(set(owners.split()))) > MOST_MODULES:
            raise Skip("large", f"{count} modules")
        go(directory, "build", version, "build", "-trimpath", *packages)
    return versions


def main() -> None:
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    with zipfile.ZipFile(sys.argv[1]) as archive:
        advisories = [json.loads(archive.read(name)) for name in archive.namelist()]
    table = Path(__file__).with_name("draw.tsv").read_text()
    taken = [(row[0], row[1]) for row in (line.split("\t") for line in table.splitlines()) if row[2] == "taken"]
    earlier: set[str] = set()
    for candidate in population(advisories):
        if len(sys.argv) == 2:
            print(candidate.id, candidate.module, candidate.fixed, " ".join(candidate.packages), candidate.summary, sep="\t")
        elif candidate.id in sys.argv[2:]:
            try:
                if sum(name in earlier and module == candidate.module for name, module in taken) >= QUOTA:
                    raise Skip("quota", "-")
                with tempfile.TemporaryDirectory() as directory:
                    result = ["taken", " ".join(examine(candidate, advisories, directory))]
                taken = list({*taken, (candidate.id, candidate.module)})
            except Skip as skip:
                result = list(skip.args)
            print(candidate.id, candidate.module, *result, sep="\t", flush=True)
        earlier.add(candidate.id)


if __name__ == "__main__":
    main()

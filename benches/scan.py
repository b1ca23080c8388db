#!/usr/bin/env python3
"""Compares `suture fix --dry-run` with `govulncheck -mode=binary`: findings, CPU time and memory.

Usage, as root: benches/scan.py SUTURE ADVISORIES PROGRAM...
ADVISORIES is a directory with the files GO-*.json of Go's vulnerability database. govulncheck must be in PATH.
Each tool gets them in its published form: Suture as all.zip, and govulncheck with an index.
The programs are stopped as they start, in namespaces without a network and without apt's sources.
"""

import json
import os
import signal
import statistics
import subprocess
import sys
import tempfile
import zipfile
from pathlib import Path
from typing import Any, Iterator

ROUNDS = 3
Json = dict[str, Any]


def write_archive(directory: Path, advisories: list[Json], copies: int) -> None:
    directory.mkdir()
    with zipfile.ZipFile(directory / "all.zip", "w", zipfile.ZIP_DEFLATED) as archive:
        for copy in range(copies):
            for advisory in advisories:
                if copy:
                    advisory = advisory | {"id": f"{advisory['id']}-{copy}", "aliases": []}
                archive.writestr(f"{advisory['id']}.json", json.dumps(advisory))


def write_database(directory: Path, advisories: list[Json]) -> None:
    (directory / "index").mkdir(parents=True)
    (directory / "ID").mkdir()
    modules: dict[str, list[Json]] = {}
    for advisory in advisories:
        (directory / "ID" / f"{advisory['id']}.json").write_text(json.dumps(advisory))
        for name in {affected["package"]["name"] for affected in advisory["affected"]}:
            modules.setdefault(name, []).append({"id": advisory["id"], "modified": advisory["modified"]})
    index = [{"path": name, "vulns": entries} for name, entries in modules.items()]
    (directory / "index/modules.json").write_text(json.dumps(index))
    (directory / "index/db.json").write_text(json.dumps({"modified": advisories[-1]["modified"]}))


def measure(command: list[str], rounds: int = ROUNDS) -> tuple[str, str]:
    """The output, and the median CPU time with the peak memory. A child of this process would inherit its peak."""
    times, peak = [], 0
    for _ in range(rounds):
        result = subprocess.run(["time", "--format=%U %S %M", *command], capture_output=True, text=True, check=False)
        user, system, memory = result.stderr.split()[-3:]
        times.append(float(user) + float(system))
        peak = max(peak, int(memory))
    return result.stdout, f"{statistics.median(times):.2f} s, {peak >> 10} MiB, exit code {result.returncode}"


def messages(stream: str) -> Iterator[Json]:
    end = 0
    while (start := stream.find("{", end)) >= 0:
        message, end = json.JSONDecoder().raw_decode(stream, start)
        yield message


def compare(suture: str, program: str, work: Path, unread: list[int]) -> None:
    """The first scan of each `unread` archive reads all of it, and writes an index."""
    with subprocess.Popen([program], cwd=work) as process:
        process.send_signal(signal.SIGSTOP)
        scan = [suture, "fix", str(process.pid), "--dry-run", "--json", "--advisories"]
        for copies in unread:
            print(f"first scan of {copies} times the advisories: {measure([*scan, f'{work}/{copies}'], rounds=1)[1]}")
        output, cost = measure([*scan, f"{work}/1"])
        _, tenfold = measure([*scan, f"{work}/10"])
        process.kill()
    report = json.loads(output)
    if "error" in report:
        print(f"{Path(program).name}: {report['error']}", flush=True)
        return
    rows = [row for row in report["verdicts"] if row["state"] == "open"]
    ours = {name: row for row in rows for name in [row["id"], *row.get("aliases", [])] if name.startswith("GO-")}
    output, their_cost = measure(["govulncheck", "-mode=binary", "-json", f"-db=file://{work}/db", program])
    findings = [message["finding"] for message in messages(output) if "finding" in message]
    theirs = {finding["osv"] for finding in findings if "function" in finding["trace"][0]}
    print(f"{Path(program).name}\n  suture: {len(ours)} open, {cost}; with ten times the advisories {tenfold}")
    print(f"  govulncheck: {len(theirs)} found, {their_cost}")
    print("  only govulncheck:", *sorted(theirs - ours.keys()))
    print("  only suture:", *(f"{name} ({ours[name]['component']['name']})" for name in sorted(ours.keys() - theirs)))
    print("  not checked:", *sorted({gap["subject"] for gap in report["gaps"]}), flush=True)


def main() -> None:
    if len(sys.argv) < 4:
        sys.exit(__doc__)
    if os.getpid() != 1:
        os.execvp("unshare", ["unshare", "-pfmn", "--kill-child", "--mount-proc", sys.executable, *sys.argv])
    for directory in ["/etc/apt", "/var/lib/apt", "/var/cache"]:
        subprocess.run(["mount", "-t", "tmpfs", "tmpfs", directory], check=True)
    suture, folder, *programs = map(os.path.realpath, sys.argv[1:])
    advisories = [json.loads(file.read_text()) for file in sorted(Path(folder).glob("GO-*.json"))]
    if not advisories:
        sys.exit(f"{folder} has no files GO-*.json")
    with tempfile.TemporaryDirectory() as name:
        work = Path(name)
        os.environ["SUTURE_STATE_DIR"] = f"{work}/state"
        write_database(work / "db", advisories)
        for copies in [1, 10]:
            write_archive(work / str(copies), advisories, copies)
        for number, program in enumerate(programs):
            compare(suture, program, work, [] if number else [1, 10])


main()

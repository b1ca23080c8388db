"""Writes the repositories, the module proxy and the advisories of some histories, and the programs that link them."""

import json
import subprocess
import time
import zipfile
from pathlib import Path

from .history import History
from .library import block, go_file

# The program is a daemon, unless ONCE is set. It avoids fmt and net, which take long to build.
MAIN = r"""package main

import "syscall"

//go:noinline
func number(line []byte, value int) []byte {
	if value < 0 {
		line, value = append(line, '-'), -value
	}
	if value >= 10 {
		line = number(line, value/10)
	}
	return append(line, byte('0'+value%10))
}

func main() {
	if _, once := syscall.Getenv("ONCE"); once {
		serve(1)
		return
	}
	listener, _ := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err := syscall.Bind(listener, &syscall.SockaddrInet4{Port: 7001, Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		panic(err)
	}
	syscall.Listen(listener, 16)
	for {
		if client, _, err := syscall.Accept(listener); err == nil {
			serve(client)
			syscall.Close(client)
		}
	}
}
"""


def publish(histories: list[History]) -> None:
    for history in histories:
        write_advisory(history, write_repository(history))
        for version, source in history.releases.items():
            write_module(history.design.module, version, source.files())
    write_program("goserver", {history: history.old for history in histories})
    write_program("fixed", {history: history.fixed for history in histories})
    write_program("newest", {history: history.newest for history in histories})


def write_module(module: str, version: str, files: dict[str, str]) -> None:
    directory = Path("proxy", module, "@v")
    directory.mkdir(parents=True, exist_ok=True)
    (directory / f"{version}.mod").write_text(files["go.mod"])
    (directory / f"{version}.info").write_text(json.dumps({"Version": version}))
    with (directory / "list").open("a") as versions:
        print(version, file=versions)
    with zipfile.ZipFile(directory / f"{version}.zip", "w") as archive:
        for path, text in files.items():
            archive.writestr(f"{module}@{version}/{path}", text)


def write_repository(history: History) -> list[str]:
    """Returns the hashes of the linked commits."""
    stream = []
    for mark, commit in enumerate(history.commits, 1):
        stream += [f"commit refs/heads/{commit.branch}", f"mark :{mark}"]
        stream += [f"committer test <test@example.org> {1700000000 + 3600 * mark} +0000", data(commit.step.subject)]
        if commit.parent is not None:
            stream.append(f"from :{commit.parent + 1}")
        stream.append("deleteall")
        for path, text in commit.source.files().items():
            stream += [f"M 644 inline {path}", data(text)]
        if commit.version:
            stream += [f"reset refs/tags/{commit.version}", f"from :{mark}"]
        if commit.step in history.linked:
            stream.append(f"get-mark :{mark}")
    directory = f"upstream/{history.design.name}"
    subprocess.run(["git", "init", "--quiet", "--bare", "--template=", "--initial-branch=main", directory], check=True)
    return subprocess.check_output(["git", "-C", directory, "fast-import", "--quiet"], input="\n".join(stream) + "\n", text=True).split()


def data(text: str) -> str:
    return f"data {len(text.encode())}\n{text}"


def write_advisory(history: History, commits: list[str]) -> None:
    module = history.design.module
    affected = {
        "package": {"ecosystem": "Go", "name": module},
        "ranges": [{"type": "SEMVER", "events": [{"introduced": "0"}, {"fixed": history.fixed.removeprefix("v")}]}],
        "ecosystem_specific": {"imports": [{"path": path, "symbols": names} for path, names in history.vulnerable_symbols().items()]},
    }
    advisory = {
        "id": history.advisory,
        "modified": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime()),
        "summary": f"Unchecked size in {module}",
        "affected": [affected],
        "references": [{"type": "FIX", "url": f"https://{module}/commit/{commit}"} for commit in commits],
    }
    Path("advisories").mkdir(exist_ok=True)
    Path("advisories", f"{history.advisory}.json").write_text(json.dumps(advisory, indent=2))


def write_program(name: str, versions: dict[History, str]) -> None:
    """The program answers with one line for each history, which has the result of each callee for each input."""
    requirements = "".join(f"require {history.design.module} {version}\n" for history, version in versions.items())
    serve = block("func serve(client int)", *(f"syscall.Write(client, probe{history.seed}())" for history in versions))
    files = {"go.mod": f"module example.org/{name}\n\ngo 1.19\n\n{requirements}", "main.go": f"{MAIN}\n//go:noinline\n{serve}\n"}
    for history in versions:
        seed, design = history.seed, history.design
        inputs = ", ".join(f"{{{user}, {size}}}" for user, size in history.inputs())
        calls = [f"line = append(number(line, {design.name}.{callee}(in[0], in[1])), ' ')" for callee in history.callees()]
        loop = block(f"for _, in := range inputs{seed}", *calls)
        probe = "//go:noinline\n" + block(f"func probe{seed}() (line []byte)", loop, r"return append(line, '\n')")
        files[f"probe{seed}.go"] = go_file("main", f'import "{design.module}"', f"var inputs{seed} = [][2]int{{{inputs}}}", probe)
    write_module(f"example.org/{name}", "v1.0.0", files)

"""Adds up the CPU time of all processes that end in this pid namespace.

Usage: cpu_time.py start FILE, and later cpu_time.py stop FILE, which prints whole seconds.
In between, cpu_time.py follow FILE copies the progress of `suture fix` from its input to its output.
It then writes FILE.tests, which has the seconds of the tools and tests that have ended while it ran tests.

A parent's count would lack the processes that die with their sandbox, such as a test that is stopped at its limit.
The kernel's process accounting has those too. See acct(5).
"""

import ctypes
import os
import re
import struct
import sys
from pathlib import Path

# The user and system times in `struct acct_v3`, in hundredths of a second, and the name of the program.
RECORD = struct.Struct("<xB30x2H12x16s")
# Suture's own processes last through many steps.
OWN = (b"suture", b"exe")
# Log lines begin with a date, and are no steps.
STEP = re.compile(rb" *(?:(?P<tests>running (?:upstream's tests|the probes) )|[a-z/])")


def account_to(path: bytes | None) -> None:
    if ctypes.CDLL(None, use_errno=True).acct(path) != 0:
        sys.exit(f"cpu_time.py: no process accounting: {os.strerror(ctypes.get_errno())}; set WARM=1 to go without")


def hundredths(data: bytes, without: tuple[bytes, ...] = ()) -> int:
    records = list(RECORD.iter_unpack(data))
    if any(version != 3 for version, *_ in records):
        sys.exit("cpu_time.py: the kernel lacks CONFIG_BSD_PROCESS_ACCT_V3; set WARM=1 to go without")
    times: list[int] = [time for _, *own, name in records if name.split(b"\0")[0] not in without for time in own]
    return sum((time & 0x1FFF) << (3 * (time >> 13)) for time in times)


def follow(file: Path) -> None:
    total, is_testing = 0, False
    with file.open("rb") as records:
        for line in sys.stdin.buffer:
            sys.stdout.buffer.write(line)
            sys.stdout.flush()
            if step := STEP.match(line):
                total += hundredths(records.read(), OWN) * is_testing
                is_testing = step["tests"] is not None
    Path(f"{file}.tests").write_text(f"{total // 100}\n")


def main(action: str, file: Path) -> None:
    if action == "start":
        file.write_bytes(b"")
        account_to(bytes(file))
    elif action == "follow":
        follow(file)
    else:
        account_to(None)
        print(hundredths(file.read_bytes()) // 100)


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]))

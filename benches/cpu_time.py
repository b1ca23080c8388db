"""Adds up the CPU time of all processes that end in this pid namespace.

Usage: cpu_time.py start FILE, and later cpu_time.py stop FILE, which prints whole seconds.

A parent's count would lack the processes that die with their sandbox, such as a test that is stopped at its limit.
The kernel's process accounting has those too. See acct(5).
"""

import ctypes
import os
import struct
import sys
from pathlib import Path

# The user and system times in `struct acct_v3`, in hundredths of a second.
RECORD = struct.Struct("<xB30x2H28x")


def account_to(path: bytes | None) -> None:
    if ctypes.CDLL(None, use_errno=True).acct(path) != 0:
        sys.exit(f"cpu_time.py: no process accounting: {os.strerror(ctypes.get_errno())}; set WARM=1 to go without")


def main(action: str, file: Path) -> None:
    if action == "start":
        file.write_bytes(b"")
        account_to(bytes(file))
        return
    account_to(None)
    records = list(RECORD.iter_unpack(file.read_bytes()))
    if any(version != 3 for version, *_ in records):
        sys.exit("cpu_time.py: the kernel lacks CONFIG_BSD_PROCESS_ACCT_V3; set WARM=1 to go without")
    print(sum((time & 0x1FFF) << (3 * (time >> 13)) for _, *times in records for time in times) // 100)


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]))

//! Runs `suture` with a clock that is years off.
//!
//! The binary is static, so `LD_PRELOAD` does not work. Instead, `clock_gettime` is overwritten in
//! a copy.

use std::cell::RefCell;
use std::fs;
use std::os::unix::fs::{FileExt as _, PermissionsExt as _};
use std::path::Path;
use std::process::Command;

use object::{Object as _, ObjectSection as _, ObjectSymbol as _};
use suture_test_support::suture_in;
use tempfile::TempPath;

use crate::transcript::suture;

const YEAR_S: i64 = 31_557_600;

thread_local! {
    /// The copies of the program are large, so they are removed when their test ends.
    static COPIES: RefCell<Vec<TempPath>> = RefCell::default();
}

/// The program with a clock that is so many years ahead, or behind.
pub(crate) fn clocked(here: &Path, years: i64, arguments: &[&str]) -> Command {
    if years == 0 {
        return suture(here, arguments);
    }
    clocked_by_seconds(here, years * YEAR_S, arguments)
}

/// The same in seconds.
pub(crate) fn clocked_by_seconds(here: &Path, seconds: i64, arguments: &[&str]) -> Command {
    let program = here.join(format!("suture.{seconds}"));
    if !program.exists() {
        let mut bytes = fs::read(env!("CARGO_BIN_EXE_suture")).unwrap();
        let code = clock_ahead_by(seconds);
        let start = place_of(&bytes, "clock_gettime", code.len());
        bytes[start..start + code.len()].copy_from_slice(&code);
        fs::write(&program, bytes).unwrap();
        fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
        COPIES.with_borrow_mut(|all| all.push(TempPath::try_from_path(&program).unwrap()));
    }
    suture_in(&program, here, arguments)
}

/// Lets the clock of a running [`clocked`] program jump, and that of the children that it has now.
pub(crate) fn jump(pid: u32, years: i64) {
    jump_to_seconds(pid, years * YEAR_S);
}

/// The same in seconds.
pub(crate) fn jump_to_seconds(pid: u32, seconds: i64) {
    let bytes = fs::read(env!("CARGO_BIN_EXE_suture")).unwrap();
    let address = object::File::parse(&*bytes).unwrap().symbol_by_name("clock_gettime").unwrap().address();
    let write = |pid: &str| {
        let memory = fs::File::options().write(true).open(format!("/proc/{pid}/mem"))?;
        memory.write_all_at(&clock_ahead_by(seconds), address)
    };
    write(&pid.to_string()).unwrap();
    for child in fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).unwrap().split_whitespace() {
        // It may have ended.
        let _ = write(child);
    }
}

/// `int clock_gettime(clockid_t clock, struct timespec *now)` by the system call, with so many
/// seconds more on `CLOCK_REALTIME`.
fn clock_ahead_by(seconds: i64) -> Vec<u8> {
    let mut code = vec![0xb8];
    code.extend(u32::try_from(libc::SYS_clock_gettime).unwrap().to_le_bytes()); // mov eax, SYS_clock_gettime
    code.extend([0x0f, 0x05]); // syscall
    code.extend([0x85, 0xff]); // test edi, edi
    code.extend([0x75, 0x0d]); // jnz to the end
    code.extend([0x48, 0xb9]);
    code.extend(seconds.to_le_bytes()); // mov rcx, seconds
    code.extend([0x48, 0x01, 0x0e]); // add [rsi], rcx
    code.push(0xc3); // ret
    code
}

/// Returns the file offset of function `name`, which must have at least `length` bytes.
fn place_of(bytes: &[u8], name: &str, length: usize) -> usize {
    let file = object::File::parse(bytes).unwrap();
    let symbol =
        file.symbols().find(|symbol| symbol.name() == Ok(name)).expect("the C library is in the program");
    assert!(symbol.size() >= length as u64);
    let section = file.section_by_index(symbol.section_index().unwrap()).unwrap();
    let (offset, _) = section.file_range().unwrap();
    usize::try_from(offset + symbol.address() - section.address()).unwrap()
}

//! How the command of root's sandbox gets the capabilities with which it changes its user.
//!
//! Usually bubblewrap starts it. Where `AppArmor` denies capabilities to bubblewrap's children, a helper starts it
//! [from outside](suture_os::sandbox), in the same namespaces and with the same capabilities and filter.

use std::ffi::OsString;
use std::io;
use std::path::Path;
use std::process::{Command, ExitCode, ExitStatus};

use suture_os::sandbox::{self, CapabilitySet, failed};

/// The first argument with which the program that builds must call [`enter_sandbox`].
pub const ENTRY_COMMAND: &str = "sandbox-entry";

/// The shell stays process 1. When it has ended, so has every process that could still change the output.
const INIT: [&str; 5] = ["--as-pid-1", "/bin/sh", "-c", r#""$@"; exit"#, "sh"];

/// The audit architecture of 32-bit calls, its number of `add_key`, and that of 64-bit calls. `keyctl` is two further.
const KEYRING_CALLS: [u32; 3] =
    if cfg!(target_arch = "x86_64") { [0x4000_0003, 286, 248] } else { [0x4000_0028, 309, 217] };
/// A seccomp program. No namespace hides the kernel's keyrings, so their calls get `ENOSYS`.
pub(super) const NO_KEYRINGS: [(u8, u8, u8, u32); 11] = [
    (0x20, 0, 0, 4),                    // load the architecture
    (0x15, 0, 3, KEYRING_CALLS[0]),     // if it has 32 bits:
    (0x20, 0, 0, 0),                    //   load the number
    (0x35, 0, 6, KEYRING_CALLS[1]),     //   allow those below add_key
    (0x25, 5, 4, KEYRING_CALLS[1] + 2), //   allow those above keyctl
    (0x20, 0, 0, 0),                    // load the number
    (0x54, 0, 0, 0x3fff_ffff),          // clear the bit of x32
    (0x35, 0, 2, KEYRING_CALLS[2]),     // allow those below add_key
    (0x25, 1, 0, KEYRING_CALLS[2] + 2), // allow those above keyctl
    (0x06, 0, 0, 0x0005_0026),          // deny
    (0x06, 0, 0, 0x7fff_0000),          // allow
];
/// The descriptor from which bubblewrap reads that program.
pub(super) const FILTER: i32 = 3;

/// The process that starts the command of a sandbox.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Entry {
    Bubblewrap,
    Helper,
}

impl Entry {
    /// The words of a command line that the sandbox's command follows. `bwrap` has the program and its options.
    pub(super) fn words(self, bwrap: &Command, capabilities: CapabilitySet) -> Vec<OsString> {
        let mut words: Vec<OsString> =
            [bwrap.get_program()].into_iter().chain(bwrap.get_args()).map(Into::into).collect();
        match self {
            Self::Bubblewrap => {
                for (name, _) in capabilities.iter_names() {
                    words.extend(["--cap-add".into(), format!("CAP_{name}").into()]);
                }
                words.extend(INIT.map(Into::into));
            }
            Self::Helper => {
                // This path stays valid when an upgrade replaces the file.
                let program = format!("/proc/{}/exe", std::process::id());
                let helper =
                    [program, ENTRY_COMMAND.into(), capabilities.bits().to_string(), words.len().to_string()];
                words.splice(..0, helper.map(Into::into));
                // The helper leads the process group of the build, and so can't leave the terminal itself.
                words.push("setsid".into());
            }
        }
        words
    }
}

/// The helper. Its arguments are the capabilities, the number of bubblewrap's words, those words, and the command.
pub fn enter_sandbox(arguments: &[OsString]) -> ExitCode {
    let parsed = || {
        let [capabilities, count, words @ ..] = arguments else { return None };
        let capabilities = CapabilitySet::from_bits(capabilities.to_str()?.parse().ok()?)?;
        let (bwrap, command) = words.split_at_checked(count.to_str()?.parse().ok()?)?;
        let [bwrap, command] = [bwrap, command].map(|words| {
            let mut command = Command::new(Path::new(words.first()?));
            command.args(&words[1..]);
            Some(command)
        });
        Some((capabilities, bwrap?, command?))
    };
    sandbox::exit_code(match parsed() {
        Some((capabilities, mut bwrap, mut command)) => run(capabilities, &mut bwrap, &mut command),
        None => Err(io::Error::other("only Suture's builds run this command; use `suture build`")),
    })
}

fn run(capabilities: CapabilitySet, bwrap: &mut Command, command: &mut Command) -> io::Result<ExitStatus> {
    nix::sys::prctl::set_pdeathsig(nix::sys::signal::Signal::SIGKILL)?;
    let holder = sandbox::join(bwrap)?;
    nix::unistd::close(FILTER)?;
    sandbox::keep_only(capabilities)?;
    let filter =
        NO_KEYRINGS.map(|(code, jt, jf, k)| seccompiler::sock_filter { code: code.into(), jt, jf, k });
    seccompiler::apply_filter(&filter)
        .map_err(io::Error::other)
        .map_err(failed("installing the seccomp filter"))?;
    let status = command.status().map_err(failed("starting the command of the sandbox"));
    holder.end().and(status)
}

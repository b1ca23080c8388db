//! User and host name lookup in a statically linked program.
//!
//! The C library loads the NSS modules listed in `nsswitch.conf(5)`. Each needs the exact C library
//! it was built with, which a static program cannot guarantee. Only `files` and `dns` are built in.
//! Other services are queried through `getent(1)`.

use std::ffi::{CStr, c_char, c_int};
use std::process::{Command, Stdio};

use nix::unistd::{Uid, User};

unsafe extern "C" {
    /// From `nss.h`: overrides `nsswitch.conf` for one database.
    fn __nss_configure_lookup(database: *const c_char, services: *const c_char) -> c_int;
}

/// Restricts user lookups to `files` and host lookups to `files dns`. A static program must call
/// this before its first lookup.
pub fn leave_out_name_services() {
    const BUILT_IN: [(&CStr, &CStr); 2] = [(c"passwd", c"files"), (c"hosts", c"files dns")];
    for (database, services) in BUILT_IN {
        // SAFETY: reads two strings that live as long as the program. It fails for databases that
        // don't exist, and these do.
        unsafe { __nss_configure_lookup(database.as_ptr(), services.as_ptr()) };
    }
}

/// Name of a user, if the system knows one.
pub fn user_name(uid: u32) -> Option<String> {
    let known = User::from_uid(Uid::from_raw(uid)).ok().flatten();
    known.map(|user| user.name).or_else(|| from_getent(uid)).filter(|name| !name.is_empty())
}

fn from_getent(uid: u32) -> Option<String> {
    let mut getent = Command::new("getent");
    let answer = getent.args(["passwd", &uid.to_string()]).stdin(Stdio::null()).output().ok()?;
    let line = String::from_utf8(answer.stdout).ok()?;
    line.split_once(':').map(|(name, _)| name.to_owned())
}

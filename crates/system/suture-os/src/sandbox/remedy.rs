//! Says what to do when a sandbox can't be started on this machine.

use std::fs;

/// The remedy, by this user's rights and the kernel's settings.
pub fn find() -> &'static str {
    let path = std::env::var_os("PATH").unwrap_or_default();
    if !std::env::split_paths(&path).any(|directory| directory.join("bwrap").is_file()) {
        return "install the package bubblewrap; `suture doctor` prints the command";
    }
    let user = match (nix::unistd::geteuid().is_root(), super::is_administrator()) {
        (false, _) => User::Ordinary,
        (true, false) => User::LimitedRoot,
        (true, true) => User::Administrator,
    };
    choose(user, |name| fs::read_to_string(format!("/proc/sys/{name}")).ok()?.trim().parse().ok())
}

#[derive(Clone, Copy)]
enum User {
    Ordinary,
    /// As in most containers.
    LimitedRoot,
    Administrator,
}

fn choose(user: User, setting: impl Fn(&str) -> Option<u64>) -> &'static str {
    match user {
        _ if setting("user/max_user_namespaces") == Some(0) => {
            "allow user namespaces with `sudo sysctl user.max_user_namespaces=15000`"
        }
        User::Ordinary if setting("kernel/apparmor_restrict_unprivileged_userns") == Some(1) => {
            "run the command with sudo, because AppArmor restricts the user namespaces of ordinary users here"
        }
        User::Ordinary => {
            "run the command with sudo; an ordinary user needs user namespaces without restrictions"
        }
        User::LimitedRoot => {
            "give the container the capabilities SYS_ADMIN, NET_ADMIN and SYS_PTRACE, and no seccomp or AppArmor profile"
        }
        User::Administrator => {
            "install bubblewrap 0.6 or later; a container also needs NET_ADMIN and SYS_PTRACE, and no seccomp or AppArmor profile"
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_remedy_fits_the_user_and_the_kernel() {
        let restricted = ("kernel/apparmor_restrict_unprivileged_userns", 1);
        for (user, (name, value), wanted) in [
            (User::Ordinary, restricted, "because AppArmor"),
            (User::Ordinary, ("kernel/unprivileged_userns_clone", 0), "with sudo;"),
            (User::LimitedRoot, restricted, "SYS_ADMIN"),
            (User::Administrator, restricted, "bubblewrap 0.6"),
            (User::Administrator, ("user/max_user_namespaces", 0), "sysctl user.max"),
        ] {
            let remedy = choose(user, |asked| (asked == name).then_some(value));
            assert!(remedy.contains(wanted), "{name}: {remedy}");
        }
    }
}

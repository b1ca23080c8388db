//! The release and the package manager of this machine. Advice names only a program that is installed.

use std::path::Path;

use suture_fleet_api::profile::{PackageManager, Profile};

use super::root::Root;

const PROGRAM_DIRECTORIES: [&str; 5] = ["/usr/bin", "/usr/sbin", "/bin", "/sbin", "/usr/local/bin"];

/// The name of its release.
pub fn release() -> String {
    Root::at(Path::new("/")).release()
}

/// The package manager whose database it has.
pub fn family() -> Option<PackageManager> {
    let root = Root::at(Path::new("/"));
    super::family(&root, &root.release())
}

/// That package manager, if its program is installed. Minimal images have only the database.
pub fn manager() -> Option<PackageManager> {
    family().filter(|manager| {
        PROGRAM_DIRECTORIES.iter().any(|directory| Path::new(directory).join(manager.program()).is_file())
    })
}

/// Its name for the package of a build tool, which is given by its name in Debian.
pub fn tool_package(name: &'static str) -> &'static str {
    family().map_or(name, |manager| manager.tool_package(name))
}

/// How to install packages.
pub fn install_advice(packages: &[&str]) -> String {
    match manager() {
        Some(manager) => format!("run `sudo {}`", manager.install(&packages.join(" "))),
        None => format!("install {}", packages.join(", ")),
    }
}

/// The command that upgrades packages.
pub fn upgrade_command(packages: &str) -> Option<String> {
    Some(format!("sudo {}", manager()?.upgrade(Profile::of(&release()), packages)))
}

//! Go modules and the standard library.

use suture_fleet_api::software::Component;

use super::Registry;

pub(super) struct Go;

impl Registry for Go {
    fn name(&self) -> &'static str {
        "Go"
    }

    fn upgrade(&self, component: &Component, to: &str) -> String {
        let to = to.trim_start_matches('v');
        match &*component.name {
            "stdlib" => format!("deploy a build made with Go {to}"),
            module => format!("deploy a build with {module}@v{to}"),
        }
    }
}

//! Why nothing was changed in a JVM.

/// A reason with its stable code.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    /// The code, which native processes have too.
    pub code: &'static str,
    /// The reason.
    pub why: String,
    /// Advice for the user, in one sentence.
    pub help: &'static str,
}

pub(crate) const START_OPTION: &str = "write the agent with `suture doctor --jvm-agent /opt/suture-agent.so`, and start the JVM with -agentpath:/opt/suture-agent.so";
pub(crate) const RESTART: &str = "restart the process with the fixed jar";

impl Refusal {
    pub(crate) fn new(code: &'static str, why: impl Into<String>, help: &'static str) -> Self {
        Self { code, why: why.into(), help }
    }

    pub(crate) fn gone() -> Self {
        Self::new(
            "gone",
            "no process has this id now",
            "`suture ps` lists the running processes; one that was restarted has another id",
        )
    }

    pub(crate) fn another_patcher() -> Self {
        Self::new(
            "another-surgeon",
            "another `suture` is working on it",
            "wait for it, or give a longer --timeout",
        )
    }

    pub(crate) fn not_applied() -> Self {
        Self::new(
            "not-applied",
            "the patch is not applied to the process",
            "`suture ps` shows what is applied",
        )
    }

    pub(crate) fn system(what: &str, error: impl Into<std::io::Error>) -> Self {
        let error = error.into();
        let why = format!("could not {what}: {error}");
        if error.kind() == std::io::ErrorKind::PermissionDenied {
            Self::new("no-permission", why, "run `suture` as root, or as the owner of the process")
        } else {
            Self::new("system-error", why, "remove the cause that the error names, then try again")
        }
    }

    /// Whether an operation tries again until its deadline.
    pub(crate) fn is_waited_for(&self) -> bool {
        ["starting", "another-surgeon", "busy"].contains(&self.code)
    }
}

//! Separates the runs of a program by user. An ordinary user can crash their own copy at will.

/// The ids below belong to root and to system accounts (`UID_MIN` in `login.defs(5)`).
const FIRST_ORDINARY_USER: u32 = 1000;

/// On whose behalf a process runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Account {
    /// Root or a system account, whose processes only root can start.
    System,
    /// An ordinary user.
    User(u32),
}

impl Account {
    /// The account of a user id.
    pub fn of(user: u32) -> Self {
        if user < FIRST_ORDINARY_USER { Self::System } else { Self::User(user) }
    }

    /// The name under which the ends of a program are counted.
    pub(crate) fn counted_as(self, program: &str) -> String {
        match self {
            Self::System => program.to_owned(),
            Self::User(user) => format!("{program} (user {user})"),
        }
    }
}

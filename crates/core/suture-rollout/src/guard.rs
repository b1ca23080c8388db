//! Names the guards of the state machine, so that the simulator can show that it misses none of them.
//!
//! Only a build with the feature `mutants` can delete one. In every other build, [`is_on`] is `true`.

macro_rules! guards {
    ($($name:ident: $what:literal,)*) => {
        /// A check that keeps a rollout safe, or keeps it going.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        #[cfg_attr(not(feature = "mutants"), expect(unreachable_pub, reason = "only mutants export it"))]
        pub enum Guard {
            $(#[doc = $what] $name,)*
        }

        #[cfg(feature = "mutants")]
        impl Guard {
            /// Each guard, and what it does.
            pub const ALL: &[(Self, &str)] = &[$((Self::$name, $what),)*];
        }
    };
}

guards! {
    Margin: "A node gets the patch only if its groups can spare it.",
    RollbackMargin: "A node loses the patch only if its groups can spare it.",
    SameStep: "The nodes that one step chooses count as away for each other.",
    AtWork: "A member with an open order counts as away.",
    CatchingUp: "A member counts as away until it has caught up.",
    Suspicion: "A member that another sees as down counts as away.",
    Outsiders: "A member outside the fleet counts only while another vouches for it.",
    OwnWord: "Only a member's own report shows that moving it costs nothing.",
    Leaders: "A leader waits for its followers.",
    FleetLimit: "The plan's `max_unavailable` limits the fleet.",
    GroupLimit: "The plan's `group_limits` limit each group.",
    WayBack: "A node must be able to revert the patch.",
    Freshness: "An old report doesn't count.",
    Silence: "A patched node in doubt stops further nodes.",
    Stops: "A pause or an alarm stops the rollout.",
    FailedGate: "A failed gate gets the plan's response.",
    GateData: "Later stages patch only while the gates pass.",
    GateAtEnd: "A stage ends only while the gates pass.",
    Soak: "A stage soaks for its whole time.",
    Approval: "A stage that needs an approval waits for it.",
    Harm: "A report of harm rolls the patch back.",
    Terms: "A new leader's orders outrank those of earlier ones.",
    Generations: "Only a report with the generation of an order confirms it.",
    LateReports: "A report doesn't replace a newer one.",
    LostOrders: "An order that the database has lost is withdrawn when a report shows it.",
    LostRollback: "After a fail-over, a rollback reaches the nodes that seem unpatched too.",
    Lapses: "A node that has lost its protection raises an alarm.",
    Counting: "Only a fresh report counts a node as patched.",
    Point: "A replicated patch is applied only for an activation point.",
    WaitingPeriod: "A point must leave the whole waiting period.",
    SecondPerson: "Another person approves the point.",
    Threshold: "The approval needs the threshold of armed power.",
    OtherGroups: "The approval needs the other groups to spare the members that would stop.",
    Outcome: "Only a quorum decides the outcome of a point.",
    PassedPoint: "A point that has passed without the rule is called off.",
    CallOffFirst: "A rollback waits until an approved point is called off.",
    StandingOrder: "A failed attempt isn't reverted while the point is approved.",
    NoWayBack: "A rollback is refused once the rule is active.",
    RestartTurns: "The rollback of an update restarts no more nodes at once than the plan allows.",
    Migration: "An update that can't be rolled back is held instead.",
}

#[cfg(feature = "mutants")]
thread_local! {
    static DELETED: std::cell::Cell<Option<Guard>> = const { std::cell::Cell::new(None) };
}

#[cfg(feature = "mutants")]
impl Guard {
    /// Runs `work` on this thread as if the guard weren't there.
    pub fn without<T>(self, work: impl FnOnce() -> T) -> T {
        DELETED.set(Some(self));
        let result = work();
        DELETED.set(None);
        result
    }
}

#[cfg(feature = "mutants")]
pub(crate) fn is_on(guard: Guard) -> bool {
    DELETED.get() != Some(guard)
}

#[cfg(not(feature = "mutants"))]
pub(crate) const fn is_on(_: Guard) -> bool {
    true
}

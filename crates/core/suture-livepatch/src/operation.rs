//! One operation on one process, as a step function from observed results to effects.
//!
//! ```text
//!  apply    install ─► register frames ─► on
//!  toggle                                 on or off
//!  revert                                 off ─► mark reverted
//!
//!  on       pre_apply  ─► mark applied ─► switch on  ─► post_apply
//!  off      pre_revert ─►                 switch off ─► post_revert
//! ```
//!
//! A patch that is applied dark is marked but not switched on, so no hook runs. A refused operation
//! rolls back from the point it has reached, hooks included. For example, `post_revert` runs if the
//! switch is refused after `pre_apply`.
//!
//! The operation does no I/O. It requests one [`Effect`] at a time and receives the result.
//! `suture-process` executes the effects, while tests and the simulator make up the results. Every
//! operation starts from the state in the process, so it can finish or undo one that was killed.

mod describe;
mod effect;

pub use effect::{Call, Commit, Effect, Expected, Input};

use crate::go::GoSwitch;
use crate::hooks::{Hook, Prepared};
use crate::image::{CHANGED_AT_OFFSET, ImageState, PatchImage, STATE_OFFSET, UNWINDER_OBJECT_OFFSETS};
use crate::install::Installation;
use crate::outcome::{End, Fault, Outcome, Refusal};
use crate::switch::{self, Direction, Write};

/// The state that the operation is to reach.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Goal {
    /// The patch is in the process; on, or, if dark, ready to be switched on.
    Apply {
        /// Leave the switch off.
        dark: bool,
    },
    /// An applied patch is switched on or off.
    Toggle(Direction),
    /// The patch is no longer part of the process.
    Revert,
}

/// The time of a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Now {
    /// A clock that never goes back, in milliseconds.
    pub steady_ms: u64,
    /// Seconds since 1970, for display.
    pub unix_s: u64,
}

/// An operation under way.
#[derive(Debug, Clone)]
pub struct Operation {
    goal: Goal,
    image: PatchImage,
    /// The initial switch position and state, which a rollback restores.
    before: (Direction, ImageState),
    /// Where the switch is to go; `None` for a patch that is only to be put in place.
    way: Option<Direction>,
    settled: bool,
    /// The value that the patch image in the process holds for
    /// [`Head::progress`](crate::image::Head::progress).
    recorded: [u8; 3],
    /// The last confirmed hook state, from before the running hook.
    confirmed: Prepared,
    installation: Option<Box<Installation>>,
    register_frames: Vec<u64>,
    /// Whether Go's runtime is known to have the patch's tables.
    is_introduced: bool,
    deadline_ms: u64,
    at: Step,
    /// The refusal that caused the rollback.
    refusal: Option<Refusal>,
    pause_us_max: u64,
    hooks_ms: Option<u32>,
    /// When the last effect was asked for.
    asked_ms: u64,
    attempts: u32,
    backoff_ms: u64,
}

/// The effect that was asked for last.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    Begin,
    Install,
    RegisterFrames,
    Introduce,
    Hook(Hook),
    Mark,
    Commit,
    Backoff,
    Over,
}

const BACKOFF_FIRST_MS: u64 = 1;
const BACKOFF_MAX_MS: u64 = 100;

impl Operation {
    /// Creates an operation that brings the patch with this existing or planned `image` to `goal`.
    ///
    /// `settled` is true if all patch sites and overwritten objects match the switch, as they do
    /// unless a patcher was killed. `apply` needs `installation` if the image is missing or must be
    /// refilled. `register_frames` holds each unwinder's `__register_frame_info`, always in the
    /// same order.
    ///
    /// No retry begins after `deadline_ms` (see [`Now::steady_ms`]). The first attempt always runs.
    pub fn new(
        goal: Goal,
        image: PatchImage,
        settled: bool,
        installation: Option<Box<Installation>>,
        register_frames: Vec<u64>,
        deadline_ms: u64,
    ) -> Self {
        let current = Direction::of(image.head.switch);
        let state = match (goal, image.head.state) {
            // The patch was installed but never applied.
            (Goal::Apply { .. }, ImageState::Installed) => ImageState::Reverted,
            (_, state) => state,
        };
        let way = match goal {
            Goal::Apply { dark: false } => Some(Direction::On),
            Goal::Apply { dark: true } => (state == ImageState::Applied).then_some(current),
            Goal::Toggle(direction) => Some(direction),
            Goal::Revert => Some(Direction::Off),
        };
        Self {
            goal,
            recorded: image.head.progress(),
            confirmed: image.head.prepared,
            image,
            before: (current, state),
            way,
            settled,
            installation,
            register_frames,
            deadline_ms,
            is_introduced: false,
            at: Step::Begin,
            refusal: None,
            pause_us_max: 0,
            hooks_ms: None,
            asked_ms: 0,
            attempts: 0,
            backoff_ms: BACKOFF_FIRST_MS,
        }
    }

    /// The current state of the patch.
    pub fn image(&self) -> &PatchImage {
        &self.image
    }

    /// Whether the operation was refused and is rolling back.
    pub fn is_rolling_back(&self) -> bool {
        self.refusal.is_some()
    }

    /// Takes the result of the previous effect and returns the next effect.
    pub fn step(&mut self, input: Input, now: Now) -> Effect {
        let took = now.steady_ms.saturating_sub(std::mem::replace(&mut self.asked_ms, now.steady_ms));
        // A hook of Go holds up no thread.
        if matches!((self.at, &input), (Step::Hook(_), Input::Returned(_) | Input::Crashed(_)))
            && self.image.record.go.is_none()
        {
            self.hooks_ms =
                Some(self.hooks_ms.unwrap_or(0).saturating_add(took.try_into().unwrap_or(u32::MAX)));
        }
        match input {
            Input::Failed(why) => self.finish(End::Failed(why)),
            Input::Refused { why, pause_us } => self.refused(why, pause_us, now),
            Input::Abandoned { why } => self.roll_back(why, now),
            Input::Returned(result) => self.returned(result, now),
            Input::Crashed(signal) => self.crashed(signal, now),
            Input::Switched { pause_us } => self.switched(pause_us, now),
            Input::Start | Input::Done => self.advance(now),
        }
    }

    fn advance(&mut self, now: Now) -> Effect {
        match self.at {
            Step::Begin => self.begin(now),
            Step::Install => {
                self.recorded = self.image.head.progress();
                self.register_frames(now)
            }
            Step::Mark | Step::Backoff => self.next_effect(now),
            Step::RegisterFrames | Step::Introduce | Step::Hook(_) | Step::Commit => {
                self.finish(End::Failed(Fault::Bug("an input doesn't answer the last effect")))
            }
            Step::Over => self.finish(End::Done),
        }
    }

    fn begin(&mut self, now: Now) -> Effect {
        match (self.goal, self.image.head.state) {
            (Goal::Revert, ImageState::Reverted) => self.finish(End::Already),
            (Goal::Apply { .. } | Goal::Toggle(_), ImageState::Applied) if self.is_complete() => {
                self.finish(End::Already)
            }
            (Goal::Apply { .. }, ImageState::Installed | ImageState::Reverted) => self.install(),
            (Goal::Toggle(_), ImageState::Installed | ImageState::Reverted) => {
                self.finish(End::Refused(Refusal::NotApplied))
            }
            // The process may have loaded an unwinder since the image was installed.
            (_, ImageState::Applied) if self.way == Some(Direction::On) => self.register_frames(now),
            (_, ImageState::Applied) | (Goal::Revert, ImageState::Installed) => self.next_effect(now),
        }
    }

    /// Whether the switch is in the requested position and no write, hook or registration is outstanding.
    fn is_complete(&self) -> bool {
        let head = &self.image.head;
        self.settled
            && self.way == Some(Direction::of(head.switch))
            && self.image.hooks_settled()
            && (!head.switch || self.next_registration().is_none())
    }

    fn install(&mut self) -> Effect {
        self.at = Step::Install;
        let Some(installation) = self.installation.take() else {
            return self.finish(End::Refused(Refusal::NotApplied));
        };
        self.image.head = installation.image.head.clone();
        if installation.mapped { Effect::Refill(installation) } else { Effect::Install(installation) }
    }

    /// The call that tells the next unwinder of the patch's frames.
    fn next_registration(&self) -> Option<Call> {
        let (record, known) = (&self.image.record, usize::from(self.image.head.frames_registered));
        let arguments = [record.frames?, record.image.start + UNWINDER_OBJECT_OFFSETS.get(known)?];
        Some(Call { what: "__register_frame_info", function: *self.register_frames.get(known)?, arguments })
    }

    fn register_frames(&mut self, now: Now) -> Effect {
        let Some(call) = self.next_registration() else { return self.next_effect(now) };
        self.at = Step::RegisterFrames;
        Effect::Call(call)
    }

    /// Derives the next step from the head of the image, wherever an earlier patcher was killed.
    fn next_effect(&mut self, now: Now) -> Effect {
        if self.image.head.progress() != self.recorded {
            return self.record_progress(now);
        }
        let Some(way) = self.way else { return self.conclude(now) };
        let hooks = self.image.record.hooks;
        if let Some(hook) = hooks.before_switch(way, self.image.head.prepared) {
            return self.hook(hook, now);
        }
        let is_on = way == Direction::On;
        if is_on && self.image.head.state != ImageState::Applied {
            self.become_applied();
            return self.record_progress(now);
        }
        // A rollback leaves unsettled sites as it found them.
        if self.image.head.switch != is_on || (!self.settled && self.refusal.is_none()) {
            return self.commit(way, now);
        }
        match hooks.after_switch(way, self.image.head.prepared) {
            Some(hook) => self.hook(hook, now),
            None => self.conclude(now),
        }
    }

    /// Records the final state and returns the outcome.
    fn conclude(&mut self, now: Now) -> Effect {
        match (&self.refusal, self.goal) {
            (Some(_), _) => self.image.head.state = self.before.1,
            (None, Goal::Revert) => self.image.head.state = ImageState::Reverted,
            (None, Goal::Apply { .. } | Goal::Toggle(_)) => self.become_applied(),
        }
        if self.image.head.progress() != self.recorded {
            return self.record_progress(now);
        }
        let end = self.refusal.take().map_or(End::Done, End::Refused);
        self.finish(end)
    }

    /// Records a hook call in the image, then makes it. The first hook marks the patch as applied.
    fn hook(&mut self, hook: Hook, now: Now) -> Effect {
        if hook.function.is_some() && self.image.head.prepared != hook.during {
            if self.way == Some(Direction::On) {
                self.become_applied();
            }
            self.image.head.prepared = hook.during;
            return self.record_progress(now);
        }
        if let Some(module) =
            self.image.record.go.as_ref().filter(|_| hook.function.is_some() && !self.is_introduced)
        {
            self.at = Step::Introduce;
            return Effect::Introduce(GoSwitch::registration(module, self.image.record.bias));
        }
        self.at = Step::Hook(hook);
        match hook.function {
            Some(function) => Effect::Call(Call { what: hook.name, function, arguments: [0, 0] }),
            None => self.hook_succeeded(hook, now),
        }
    }

    /// Continues after a hook that succeeded or does not exist.
    fn hook_succeeded(&mut self, hook: Hook, now: Now) -> Effect {
        self.image.head.prepared = hook.after;
        self.confirmed = hook.after;
        self.next_effect(now)
    }

    fn become_applied(&mut self) {
        let head = &mut self.image.head;
        if head.state != ImageState::Applied {
            (head.state, head.ever_on) = (ImageState::Applied, false);
        }
    }

    fn commit(&mut self, direction: Direction, now: Now) -> Effect {
        self.at = Step::Commit;
        self.attempts += 1;
        let record = &self.image.record;
        let forbidden = record.forbidden(direction);
        // With several sites, a thread may have jumped to one from the end of another, whose frame is gone.
        let entries = match record.sites.as_slice() {
            [site] => vec![site.entry, site.jump_address],
            _ => Vec::new(),
        };
        // Another module may have been loaded in its place since.
        let copy = record.copy.iter().map(|copy| Expected {
            function: record.name.clone(),
            address: copy.address,
            any_of: vec![copy.mark],
        });
        let sites = record.sites.iter();
        let expected = copy
            .chain(sites.map(|site| Expected {
                function: site.name.clone(),
                address: site.jump_address,
                any_of: vec![
                    site.before,
                    switch::jump_bytes(site.jump_address, site.stub),
                    switch::jump_bytes(site.jump_address, site.code),
                ],
            }))
            .collect();
        let writes = switch::writes(&self.image, direction, now.unix_s);
        let go = record.go.clone().map(|module| vec![GoSwitch { module, bias: record.bias, direction }]);
        let loops = Vec::from_iter(record.loops.clone().filter(|_| direction == Direction::On));
        Effect::Commit(Commit { forbidden, entries, expected, writes, go, loops })
    }

    fn switched(&mut self, pause_us: u64, now: Now) -> Effect {
        self.pause_us_max = self.pause_us_max.max(pause_us);
        if self.at == Step::Introduce {
            self.is_introduced = true;
            return self.next_effect(now);
        }
        let Some(direction) = self.way.filter(|_| self.at == Step::Commit) else {
            return self.finish(End::Failed(Fault::Bug("the patch was switched without a request")));
        };
        let on = direction == Direction::On;
        let head = &mut self.image.head;
        head.switch = on;
        head.ever_on |= on;
        head.data_saved = on && !self.image.record.overwrites.is_empty();
        self.recorded = head.progress();
        self.settled = true;
        self.next_effect(now)
    }

    fn returned(&mut self, result: i64, now: Now) -> Effect {
        match self.at {
            Step::RegisterFrames => {
                self.image.head.frames_registered += 1;
                self.register_frames(now)
            }
            // A hook returns an `int`, so the upper half of the register is undefined.
            Step::Hook(hook) if result as i32 == 0 => self.hook_succeeded(hook, now),
            Step::Hook(hook) => {
                self.roll_back(Refusal::Hook { hook: hook.name, result: i64::from(result as i32) }, now)
            }
            _ => self.finish(End::Failed(Fault::Bug("a function returned that was not called"))),
        }
    }

    /// A crash in a hook is a refusal. A crash in another function leaves an unknown state.
    fn crashed(&mut self, signal: i32, now: Now) -> Effect {
        match self.at {
            Step::Hook(hook) => self.roll_back(Refusal::HookCrashed { hook: hook.name, signal }, now),
            _ => self.finish(End::Failed(Fault::CallCrashed { signal })),
        }
    }

    fn refused(&mut self, why: Refusal, pause_us: u64, now: Now) -> Effect {
        self.pause_us_max = self.pause_us_max.max(pause_us);
        if matches!(self.at, Step::Install | Step::Begin) {
            return self.finish(End::Refused(why));
        }
        let wait_ms = self.backoff_ms;
        let in_time = now.steady_ms.saturating_add(wait_ms) < self.deadline_ms;
        if matches!(self.at, Step::Commit | Step::Introduce) && why.is_transient() && in_time {
            self.backoff_ms = (self.backoff_ms * 2).min(BACKOFF_MAX_MS);
            self.at = Step::Backoff;
            return Effect::Wait { ms: wait_ms };
        }
        self.roll_back(why, now)
    }

    /// Rolls back to the state before the operation and reports `why`. An operation that was only
    /// finishing an interrupted one stops where it is.
    fn roll_back(&mut self, why: Refusal, now: Now) -> Effect {
        if let Some(first) = &self.refusal {
            let why = Fault::RollbackRefused { first: Box::new(first.clone()), rollback: Box::new(why) };
            return self.finish(End::Failed(why));
        }
        self.refusal = Some(why);
        self.image.head.prepared = self.confirmed;
        self.way = self.way.map(|_| self.before.0).filter(|before| self.way != Some(*before));
        self.next_effect(now)
    }

    /// Writes the progress bytes into the patch image, all in one write.
    fn record_progress(&mut self, now: Now) -> Effect {
        self.at = Step::Mark;
        self.recorded = self.image.head.progress();
        let base = self.image.record.image.start;
        Effect::Poke(vec![
            Write::Bytes { address: base + STATE_OFFSET, bytes: self.recorded.to_vec() },
            Write::Bytes { address: base + CHANGED_AT_OFFSET, bytes: now.unix_s.to_le_bytes().to_vec() },
        ])
    }

    fn finish(&mut self, end: End) -> Effect {
        self.at = Step::Over;
        Effect::Finish(Outcome {
            end,
            pause_us: self.pause_us_max,
            hooks_ms: self.hooks_ms,
            attempts: self.attempts,
        })
    }
}

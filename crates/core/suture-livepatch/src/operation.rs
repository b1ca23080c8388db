//! One operation on one process, as a step function: what was observed in, what to do next out.
//!
//! ```text
//!  apply    install ─► register frames ─► on
//!  toggle                                 on or off
//!  revert                                 off ─► mark reverted
//!
//!  on       pre_apply  ─► mark applied ─► throw on  ─► post_apply
//!  off      pre_revert ─►                 throw off ─► post_revert
//! ```
//!
//! A patch that is applied dark is marked without being switched on, so no hook runs. What is refused on one way is taken back on the other,
//! hooks included, from where it has come to: a process that `pre_apply` has prepared gets `post_revert` if it can't be switched.
//!
//! The operation owns no process. It asks for one [`Effect`] at a time and is told how that went; the
//! edge carries effects out, tests and the simulator invent the answers, and since the state of a patch
//! is read from the process at the beginning of every operation, one that was killed anywhere is
//! finished or undone by the next.

mod describe;

use suture_delta::model::Range;

use crate::hooks::{Hook, Prepared};
use crate::image::{CHANGED_AT_OFFSET, ImageState, PatchImage, STATE_OFFSET, UNWINDER_OBJECT_OFFSETS};
use crate::install::Installation;
use crate::outcome::{End, Fault, Outcome, Refusal};
use crate::switch::{self, Direction, Write};

/// What is asked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Goal {
    /// The patch is in the process; on, or, if dark, ready to be switched on.
    Apply {
        /// Leave the switch off.
        dark: bool,
    },
    /// The switch of an applied patch is thrown.
    Toggle(Direction),
    /// The patch is no longer part of the process.
    Revert,
}

/// The time of a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Now {
    /// A clock that never goes back, milliseconds.
    pub steady_ms: u64,
    /// Seconds since 1970, for people.
    pub unix_s: u64,
}

/// Something to do in the process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// Map the patch image and fill it. Answered by [`Input::Done`].
    Install(Box<Installation>),
    /// Fill a parked patch image again; its mapping stands. Answered by [`Input::Done`].
    Refill(Box<Installation>),
    /// Run a function of the process on a parked thread. Answered by [`Input::Returned`].
    Call(Call),
    /// Write into the running process, only ever into the head of a patch image. Answered by [`Input::Done`].
    Poke(Vec<Write>),
    /// Stop every thread, make sure that none is in a forbidden range, write, and let go. Answered by
    /// [`Input::Switched`].
    Commit(Commit),
    /// Let time pass. Answered by [`Input::Done`].
    Wait {
        /// Milliseconds.
        ms: u64,
    },
    /// It is over.
    Finish(Outcome),
}

/// A function to be called inside the process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Call {
    /// What it is, for refusals.
    pub what: &'static str,
    /// Its address.
    pub function: u64,
    /// Its first two integer arguments.
    pub arguments: [u64; 2],
}

/// One stop of the whole process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Commit {
    /// Code that no thread may be in or return into, with the function's name.
    pub forbidden: Vec<(Range, String)>,
    /// Addresses in forbidden ranges at which a thread may stand all the same: entries, where nothing of
    /// the function has run yet.
    pub entries: Vec<u64>,
    /// The only bytes that may be found at the sites before anything is written.
    pub expected: Vec<Expected>,
    /// What to write, in this order.
    pub writes: Vec<Write>,
}

/// What a site may hold before it is written.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Expected {
    /// The function, demangled.
    pub function: String,
    /// Where.
    pub address: u64,
    /// Any of these.
    pub any_of: Vec<[u8; 5]>,
}

/// How an effect went.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Input {
    /// Nothing has happened yet: the first step.
    Start,
    /// It is done.
    Done,
    /// The function came back.
    Returned(i64),
    /// The function raised this signal; the thread was taken back from it.
    Crashed(i32),
    /// All threads were stopped, were clear, and the writes are done.
    Switched {
        /// How long the process was stopped, microseconds.
        pause_us: u64,
    },
    /// It was not possible, and nothing was changed.
    Refused {
        /// Why.
        why: Refusal,
        /// How long the process was stopped to find that out, microseconds.
        pause_us: u64,
    },
    /// It went wrong.
    Failed(Fault),
    /// The effect was not carried out: another operation that belongs to this one was refused.
    Abandoned {
        /// Why that one was.
        why: Refusal,
    },
}

/// An operation under way.
#[derive(Debug, Clone)]
pub struct Operation {
    goal: Goal,
    image: PatchImage,
    /// What the switch and the state were, and will be again if the operation is refused.
    before: (Direction, ImageState),
    /// Where the switch is to go; `None` for a patch that is only to be put in place.
    way: Option<Direction>,
    settled: bool,
    /// What the patch image in the process says of [`Head::progress`](crate::image::Head::progress).
    said: [u8; 3],
    /// Where the hooks were before the one that runs.
    sure: Prepared,
    installation: Option<Box<Installation>>,
    register_frames: Vec<u64>,
    deadline_ms: u64,
    at: Step,
    /// Why all is being taken back.
    refusal: Option<Refusal>,
    pause_us_max: u64,
    attempts: u32,
    backoff_ms: u64,
}

/// The effect that was asked for last.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    Begin,
    Install,
    RegisterFrames,
    Hook(Hook),
    Mark,
    Commit,
    Backoff,
    Over,
}

const BACKOFF_FIRST_MS: u64 = 1;
const BACKOFF_MAX_MS: u64 = 100;

impl Operation {
    /// An operation that is to reach `goal` for the patch whose patch image is, or will be, `patch image`.
    ///
    /// `settled` says whether every site and every overwritten object holds what the switch says, as it
    /// does unless a patcher was killed; `installation` is what `apply` needs if the patch image is not there or has to be filled again;
    /// `register_frames` the address of `__register_frame_info` of each unwinder in the process, always in the same order. At
    /// `deadline_ms` (on the clock of [`Now::steady_ms`]) no further attempt is begun; the first always is.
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
            // It never came to be part of the program.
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
            said: image.head.progress(),
            sure: image.head.prepared,
            image,
            before: (current, state),
            way,
            settled,
            installation,
            register_frames,
            deadline_ms,
            at: Step::Begin,
            refusal: None,
            pause_us_max: 0,
            attempts: 0,
            backoff_ms: BACKOFF_FIRST_MS,
        }
    }

    /// The patch as it stands now.
    pub fn image(&self) -> &PatchImage {
        &self.image
    }

    /// Whether it was refused, and goes back to where the process was before.
    pub fn is_taking_back(&self) -> bool {
        self.refusal.is_some()
    }

    /// What to do next, `input` being the answer to the effect before.
    pub fn step(&mut self, input: Input, now: Now) -> Effect {
        match input {
            Input::Failed(why) => self.finish(End::Failed(why)),
            Input::Refused { why, pause_us } => self.refused(why, pause_us, now),
            Input::Abandoned { why } => self.take_back(why, now),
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
                self.said = self.image.head.progress();
                self.register_frames(now)
            }
            Step::Mark | Step::Backoff => self.go_on(now),
            Step::RegisterFrames | Step::Hook(_) | Step::Commit => {
                self.finish(End::Failed(Fault::Bug("an input doesn't answer the last effect")))
            }
            Step::Over => self.finish(End::Done),
        }
    }

    fn begin(&mut self, now: Now) -> Effect {
        match (self.goal, self.image.head.state) {
            (Goal::Revert, ImageState::Reverted) => self.finish(End::Already),
            (Goal::Apply { .. } | Goal::Toggle(_), ImageState::Applied) if self.is_there() => {
                self.finish(End::Already)
            }
            (Goal::Apply { .. }, ImageState::Installed | ImageState::Reverted) => self.install(),
            (Goal::Toggle(_), ImageState::Installed | ImageState::Reverted) => {
                self.finish(End::Refused(Refusal::NotApplied))
            }
            (_, ImageState::Applied) | (Goal::Revert, ImageState::Installed) => self.go_on(now),
        }
    }

    /// Whether the switch is where it is to go, and nothing of the way is left.
    fn is_there(&self) -> bool {
        let head = &self.image.head;
        self.settled && self.way == Some(Direction::of(head.switch)) && self.image.hooks_settled()
    }

    fn install(&mut self) -> Effect {
        self.at = Step::Install;
        let Some(installation) = self.installation.take() else {
            return self.finish(End::Refused(Refusal::NotApplied));
        };
        self.image.head = installation.image.head.clone();
        if installation.mapped { Effect::Refill(installation) } else { Effect::Install(installation) }
    }

    fn register_frames(&mut self, now: Now) -> Effect {
        let known = usize::from(self.image.head.frames_registered);
        let next = self.register_frames.get(known).zip(UNWINDER_OBJECT_OFFSETS.get(known));
        match (self.image.record.frames, next) {
            (Some(frames), Some((&function, offset))) => {
                self.at = Step::RegisterFrames;
                let object = self.image.record.image.start + offset;
                Effect::Call(Call { what: "__register_frame_info", function, arguments: [frames, object] })
            }
            _ => self.go_on(now),
        }
    }

    /// The next step of the way: what it is can be seen from the head of the patch image alone, wherever the last patcher was killed.
    fn go_on(&mut self, now: Now) -> Effect {
        if self.image.head.progress() != self.said {
            return self.say(now);
        }
        let Some(way) = self.way else { return self.arrive(now) };
        let hooks = self.image.record.hooks;
        if let Some(hook) = hooks.before_switch(way, self.image.head.prepared) {
            return self.hook(hook, now);
        }
        let is_on = way == Direction::On;
        if is_on && self.image.head.state != ImageState::Applied {
            self.become_applied();
            return self.say(now);
        }
        // What is taken back is left as it was found.
        if self.image.head.switch != is_on || (!self.settled && self.refusal.is_none()) {
            return self.throw(way, now);
        }
        match hooks.behind_switch(way, self.image.head.prepared) {
            Some(hook) => self.hook(hook, now),
            None => self.arrive(now),
        }
    }

    /// At the end of the way: the state is told, and the outcome.
    fn arrive(&mut self, now: Now) -> Effect {
        match (&self.refusal, self.goal) {
            (Some(_), _) => self.image.head.state = self.before.1,
            (None, Goal::Revert) => self.image.head.state = ImageState::Reverted,
            (None, Goal::Apply { .. } | Goal::Toggle(_)) => self.become_applied(),
        }
        if self.image.head.progress() != self.said {
            return self.say(now);
        }
        let end = self.refusal.take().map_or(End::Done, End::Refused);
        self.finish(end)
    }

    /// Calls a hook, behind a word in the patch image that it has been called. With the first a patch becomes part of the program.
    fn hook(&mut self, hook: Hook, now: Now) -> Effect {
        if hook.function.is_some() && self.image.head.prepared != hook.during {
            if self.way == Some(Direction::On) {
                self.become_applied();
            }
            self.image.head.prepared = hook.during;
            return self.say(now);
        }
        self.at = Step::Hook(hook);
        match hook.function {
            Some(function) => Effect::Call(Call { what: hook.name, function, arguments: [0, 0] }),
            None => self.agreed(hook, now),
        }
    }

    /// A hook has agreed, or there is none.
    fn agreed(&mut self, hook: Hook, now: Now) -> Effect {
        self.image.head.prepared = hook.after;
        self.sure = hook.after;
        self.go_on(now)
    }

    fn become_applied(&mut self) {
        let head = &mut self.image.head;
        if head.state != ImageState::Applied {
            (head.state, head.ever_on) = (ImageState::Applied, false);
        }
    }

    fn throw(&mut self, direction: Direction, now: Now) -> Effect {
        self.at = Step::Commit;
        self.attempts += 1;
        let record = &self.image.record;
        let forbidden = record.forbidden(direction);
        let entries = record.sites.iter().flat_map(|site| [site.entry, site.jump_address]).collect();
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
        Effect::Commit(Commit { forbidden, entries, expected, writes })
    }

    fn switched(&mut self, pause_us: u64, now: Now) -> Effect {
        self.pause_us_max = self.pause_us_max.max(pause_us);
        let Some(direction) = self.way.filter(|_| self.at == Step::Commit) else {
            return self.finish(End::Failed(Fault::Bug("the patch was switched without a request")));
        };
        let on = direction == Direction::On;
        let head = &mut self.image.head;
        head.switch = on;
        head.ever_on |= on;
        head.data_saved = on && !self.image.record.overwrites.is_empty();
        self.said = head.progress();
        self.settled = true;
        self.go_on(now)
    }

    fn returned(&mut self, result: i64, now: Now) -> Effect {
        match self.at {
            Step::RegisterFrames => {
                self.image.head.frames_registered += 1;
                self.register_frames(now)
            }
            // A hook is an `int`; the upper half of the register is not its business.
            Step::Hook(hook) if result as i32 == 0 => self.agreed(hook, now),
            Step::Hook(hook) => {
                self.take_back(Refusal::Hook { hook: hook.name, result: i64::from(result as i32) }, now)
            }
            _ => self.finish(End::Failed(Fault::Bug("a function returned that was not called"))),
        }
    }

    /// A hook that crashes has not agreed. Of other functions nothing is known then.
    fn crashed(&mut self, signal: i32, now: Now) -> Effect {
        match self.at {
            Step::Hook(hook) => self.take_back(Refusal::HookCrashed { hook: hook.name, signal }, now),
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
        if self.at == Step::Commit && why.is_passing() && in_time {
            self.backoff_ms = (self.backoff_ms * 2).min(BACKOFF_MAX_MS);
            self.at = Step::Backoff;
            return Effect::Wait { ms: wait_ms };
        }
        self.take_back(why, now)
    }

    /// Goes back to where the process was before the operation, and reports why. One that only finishes what another has begun goes no further.
    fn take_back(&mut self, why: Refusal, now: Now) -> Effect {
        if let Some(first) = &self.refusal {
            let why = Fault::RollbackRefused { first: Box::new(first.clone()), rollback: Box::new(why) };
            return self.finish(End::Failed(why));
        }
        self.refusal = Some(why);
        self.image.head.prepared = self.sure;
        self.way = self.way.map(|_| self.before.0).filter(|before| self.way != Some(*before));
        self.go_on(now)
    }

    /// Tells the process how far the patch has come, in one write.
    fn say(&mut self, now: Now) -> Effect {
        self.at = Step::Mark;
        self.said = self.image.head.progress();
        let base = self.image.record.image.start;
        Effect::Poke(vec![
            Write::Bytes { address: base + STATE_OFFSET, bytes: self.said.to_vec() },
            Write::Bytes { address: base + CHANGED_AT_OFFSET, bytes: now.unix_s.to_le_bytes().to_vec() },
        ])
    }

    fn finish(&mut self, end: End) -> Effect {
        self.at = Step::Over;
        Effect::Finish(Outcome { end, pause_us: self.pause_us_max, attempts: self.attempts })
    }
}

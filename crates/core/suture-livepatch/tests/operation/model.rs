//! A simulated process for testing operations.

use std::collections::BTreeMap;

use suture_delta::model::Range;
use suture_livepatch::hooks::Prepared;
use suture_livepatch::image::{
    self, Head, ImageState, PatchImage, Record, RecordedHooks, RecordedOverwrite, RecordedSite,
    UNWINDER_OBJECT_OFFSETS,
};
use suture_livepatch::install::Installation;
use suture_livepatch::memory::{Memory, MemoryError};
use suture_livepatch::operation::{Effect, Goal, Input, Now, Operation};
use suture_livepatch::outcome::{End, Outcome, Refusal};
use suture_livepatch::switch::{SiteState, Write, site_state};

pub(crate) const BASE: u64 = 0x10_0000;
pub(crate) const OBJECT: u64 = 0x20_0000;
pub(crate) const OLD_DATA: [u8; 4] = *b"OLD.";
pub(crate) const NEW_DATA: [u8; 4] = *b"NEW!";
const SAVED: u64 = BASE + 0x2_0000;
const CONTENT: u64 = BASE + 0x3_0000;
pub(crate) const HOOK: u64 = BASE + 0x5000;
pub(crate) const NO_HOOKS: RecordedHooks =
    RecordedHooks { pre_apply: None, post_apply: None, pre_revert: None, post_revert: None };
pub(crate) const ALL_HOOKS: RecordedHooks = RecordedHooks {
    pre_apply: Some(HOOK),
    post_apply: Some(HOOK + 1),
    pre_revert: Some(HOOK + 2),
    post_revert: Some(HOOK + 3),
};

/// A process as far as an operation can see it.
#[derive(Clone, Default)]
pub(crate) struct Model {
    pub(crate) bytes: BTreeMap<u64, u8>,
    pub(crate) mapped: bool,
    /// The return value of the hooks.
    pub(crate) hook_result: i64,
    pub(crate) hook_signal: Option<i32>,
    /// The hooks that have succeeded, by their index in [`ALL_HOOKS`].
    pub(crate) succeeded: Vec<u64>,
    /// Whether the patch image records the success of the last hook.
    pub(crate) is_recorded: bool,
    /// Whether the image records a hook call without a result. It counts as run unless it is
    /// repeated.
    pub(crate) is_half: bool,
    pub(crate) busy_stops: u32,
    /// Writes that may still happen before the patcher is killed.
    pub(crate) writes_left: Option<usize>,
    /// The unwinders with which the frames are registered.
    pub(crate) registered: Vec<u64>,
    /// The patcher is killed after this many registrations.
    pub(crate) registered_max: Option<usize>,
}

pub(crate) struct Killed;

pub(crate) const UNWINDERS: [u64; 2] = [0x777, 0x888];
pub(crate) const FRAMES: u64 = BASE + 0x7000;

impl Memory for Model {
    fn read(&self, address: u64, into: &mut [u8]) -> Result<(), MemoryError> {
        for (at, byte) in (address..).zip(into.iter_mut()) {
            *byte = self.bytes.get(&at).copied().unwrap_or(0);
        }
        Ok(())
    }
}

impl Model {
    pub(crate) fn new(record: &Record) -> Self {
        let mut model = Self::default();
        for site in &record.sites {
            model.put(site.jump_address, &site.before);
        }
        model.put(OBJECT, &OLD_DATA);
        model
    }

    pub(crate) fn put(&mut self, address: u64, bytes: &[u8]) {
        self.bytes.extend((address..).zip(bytes.iter().copied()));
    }

    pub(crate) fn get<const N: usize>(&self, address: u64) -> [u8; N] {
        let mut bytes = [0; N];
        self.read(address, &mut bytes).unwrap();
        bytes
    }

    pub(crate) fn write(&mut self, write: &Write) -> Result<(), Killed> {
        match &mut self.writes_left {
            Some(0) => {
                if !self.is_recorded {
                    self.succeeded.pop();
                    self.is_recorded = true;
                }
                self.is_half = self.get::<1>(BASE + image::STATE_OFFSET + 1)[0] % 2 == 1;
                return Err(Killed);
            }
            Some(left) => *left -= 1,
            None => {}
        }
        self.is_recorded = true;
        match write {
            Write::Bytes { address, bytes } => self.put(*address, bytes),
            Write::Copy { from, to, len } => {
                let mut bytes = vec![0; *len as usize];
                self.read(*from, &mut bytes).unwrap();
                self.put(*to, &bytes);
            }
        }
        Ok(())
    }

    pub(crate) fn carry_out(&mut self, effect: &Effect) -> Result<Input, Killed> {
        match effect {
            Effect::Install(installation) | Effect::Refill(installation) => {
                let objects = UNWINDER_OBJECT_OFFSETS.map(|offset| self.get::<64>(BASE + offset));
                let head = image::encode(&installation.image);
                self.put(BASE, &head);
                for (offset, object) in UNWINDER_OBJECT_OFFSETS.into_iter().zip(objects) {
                    self.put(BASE + offset, &object);
                }
                self.put(CONTENT, &NEW_DATA);
                self.mapped = true;
            }
            Effect::Poke(writes) => {
                for write in writes {
                    self.write(write)?;
                }
            }
            Effect::Commit(throw) => {
                if self.busy_stops > 0 {
                    self.busy_stops -= 1;
                    return Ok(Input::Refused { why: busy(), pause_us: 1 });
                }
                for expected in &throw.expected {
                    let found = self.get::<5>(expected.address);
                    assert!(expected.any_of.contains(&found), "{found:x?} at {}", expected.function);
                }
                for write in &throw.writes {
                    self.write(write)?;
                }
                return Ok(Input::Switched { pause_us: 7 });
            }
            Effect::Call(call) if (HOOK..HOOK + 4).contains(&call.function) => {
                let hook = call.function - HOOK;
                if (self.hook_result, self.hook_signal) == (0, None) {
                    let follows = leads_to(self.succeeded.last().copied(), hook);
                    self.succeeded.extend((self.is_half && !follows).then_some(3 - hook));
                    self.is_half = false;
                    self.succeeded.push(hook);
                    self.is_recorded = false;
                }
                let crashed = self.hook_signal.map(Input::Crashed);
                return Ok(crashed.unwrap_or(Input::Returned(self.hook_result)));
            }
            Effect::Call(call) => {
                let [frames, object] = call.arguments;
                assert_eq!(
                    (frames, self.get(object)),
                    (FRAMES, [0; 64]),
                    "it belongs to an unwinder already"
                );
                self.put(object, &frames.to_le_bytes());
                self.registered.push(call.function);
                if self.registered_max == Some(self.registered.len()) {
                    return Err(Killed);
                }
                return Ok(Input::Returned(0));
            }
            Effect::Wait { .. } => {}
            Effect::Introduce(_) => unreachable!("the model has no runtime of Go"),
            Effect::Finish(outcome) => panic!("{outcome:?} is not work"),
        }
        Ok(Input::Done)
    }

    /// New, or old; never a mixture.
    pub(crate) fn runs_new_code(&self, record: &Record) -> bool {
        let switch = self.get::<1>(record.image.start + image::SWITCH_OFFSET) == [1];
        let runs: Vec<bool> = record
            .sites
            .iter()
            .map(|site| match site_state(site, self.get(site.jump_address)) {
                SiteState::Before => false,
                SiteState::Stub => switch,
                SiteState::Code => true,
                SiteState::Foreign(bytes) => panic!("half a jump: {bytes:x?}"),
            })
            .collect();
        assert!(runs.iter().all(|new| *new == runs[0]), "half applied: {runs:?}");
        runs[0]
    }

    /// Whether the object holds what the switch says, unless the patch image says that it may not.
    pub(crate) fn says_whether_data_is_mixed(&self) -> bool {
        let Ok(image) = image::decode(self, BASE, &mut image::BODY_LEN_MAX.clone()) else {
            return self.get(OBJECT) == OLD_DATA;
        };
        let meant = if image.head.switch { NEW_DATA } else { OLD_DATA };
        !image.data_settled() || self.get(OBJECT) == meant
    }

    pub(crate) fn settled(&self, image: &PatchImage) -> bool {
        let want = if image.head.switch { SiteState::Code } else { SiteState::Before };
        let mut sites = image.record.sites.iter();
        sites.all(|site| site_state(site, self.get(site.jump_address)) == want) && image.data_settled()
    }
}

pub(crate) fn busy() -> Refusal {
    Refusal::Busy {
        thread: 1,
        thread_name: "t".into(),
        function: "f0".into(),
        is_first: false,
        stack: Vec::new(),
    }
}

pub(crate) fn record(sites: u64, hooks: RecordedHooks) -> Record {
    let text = Range { start: BASE + 0x1000, end: BASE + 0x8000 };
    Record {
        schema: image::RECORD_SCHEMA,
        id: "ab".repeat(32),
        build_id: "cd".repeat(20),
        name: "server".into(),
        bias: 0,
        copy: None,
        on: Vec::new(),
        uses: Vec::new(),
        exports: Vec::new(),
        image: Range { start: BASE, end: CONTENT + 0x1000 },
        text,
        call_stack: Range { start: BASE + 0x8000, end: BASE + 0x9000 },
        sites: (0..sites)
            .map(|n| RecordedSite {
                name: format!("f{n}"),
                entry: 0x1000 + n * 0x100,
                jump_address: 0x1004 + n * 0x100,
                before: [0x55, n as u8, 3, 4, 5],
                stub: text.start + n * 64,
                code: text.start + n * 64 + 32,
                ranges: vec![Range { start: 0x1000 + n * 0x100, end: 0x1080 + n * 0x100 }],
            })
            .collect(),
        overwrites: vec![RecordedOverwrite {
            name: "table".into(),
            address: OBJECT,
            size: 4,
            saved: SAVED,
            content: CONTENT,
            constant: false,
        }],
        hooks,
        symbols: Vec::new(),
        frames: None,
        errno: None,
        go: None,
        points: Vec::new(),
        already_run: Vec::new(),
        loops: None,
        functions: Vec::new(),
    }
}

pub(crate) fn fresh(record: &Record) -> PatchImage {
    let head = Head {
        switch: false,
        state: ImageState::Installed,
        prepared: Prepared::Old,
        frames_registered: 0,
        ever_on: false,
        data_saved: false,
        changed_at: 0,
        by_uid: 0,
        by: "root".into(),
    };
    PatchImage { head, record: record.clone() }
}

pub(crate) fn begin(model: &Model, record: &Record, goal: Goal) -> Operation {
    let found = if model.mapped {
        image::decode(model, BASE, &mut { image::BODY_LEN_MAX }).expect("a record")
    } else {
        fresh(record)
    };
    let mut installation =
        Installation { image: fresh(record), mapped: false, parts: Vec::new(), choices: Vec::new() };
    if model.mapped {
        installation.refill(&found.head);
    }
    let settled = model.settled(&found);
    Operation::new(goal, found, settled, Some(Box::new(installation)), UNWINDERS.to_vec(), 50)
}

pub(crate) fn run(model: &mut Model, record: &Record, goal: Goal) -> Result<Outcome, Killed> {
    let mut operation = begin(model, record, goal);
    let mut now = Now { steady_ms: 0, unix_s: 1_700_000_000 };
    let mut input = Input::Start;
    for _ in 0..1000 {
        now.steady_ms += 1;
        let effect = operation.step(input, now);
        match effect {
            Effect::Finish(outcome) => return Ok(outcome),
            effect => input = model.carry_out(&effect)?,
        }
    }
    panic!("{goal:?} does not end");
}

pub(crate) fn end(model: &mut Model, record: &Record, goal: Goal) -> End {
    match run(model, record, goal) {
        Ok(outcome) => outcome.end,
        Err(Killed) => panic!("nobody was to be killed"),
    }
}

/// Whether `next` may run after `hook`, in either direction.
pub(crate) fn leads_to(hook: Option<u64>, next: u64) -> bool {
    match hook {
        Some(0 | 2) => next == 1 || next == 3,
        Some(1) => next == 2,
        _ => next == 0,
    }
}

//! Two patches at different places that are switched in one stop.

use suture_delta::model::Range;
use suture_livepatch::image::{ImageState, PatchImage, Record};
use suture_livepatch::joint::JointOperation;
use suture_livepatch::operation::{Effect, Goal, Input, Now, Operation};
use suture_livepatch::outcome::{End, Outcome, Refusal};
use suture_livepatch::switch::{Direction, Write, overlaid};

use crate::model::{ALL_HOOKS, HOOK, Killed, Model, NO_HOOKS, fresh, record};

/// How far apart the two patches and what they change are.
const APART: u64 = 0x100_0000;
const DEADLINE_MS: u64 = 50;

/// A dark patch. `nth` selects its addresses.
fn dark(nth: u64, hooks: suture_livepatch::image::RecordedHooks) -> PatchImage {
    let mut record = Record { overwrites: Vec::new(), ..record(3, hooks) };
    let by = nth * APART;
    let moved = |range: Range| Range { start: range.start + by, end: range.end + by };
    (record.image, record.text) = (moved(record.image), moved(record.text));
    for site in &mut record.sites {
        (site.entry, site.jump_address) = (site.entry + by, site.jump_address + by);
        (site.stub, site.code) = (site.stub + by, site.code + by);
    }
    let mut image = fresh(&record);
    image.head.state = ImageState::Applied;
    image
}

fn model(images: &[PatchImage]) -> Model {
    let mut model = Model::default();
    for site in images.iter().flat_map(|image| &image.record.sites) {
        model.put(site.jump_address, &site.before);
    }
    model
}

/// Brings both to `goal`; returns the outcomes and how often the process was stopped.
fn run(model: &mut Model, images: &[PatchImage], goal: Goal) -> Result<(Vec<Outcome>, usize), Killed> {
    let operation =
        |image: &PatchImage| Operation::new(goal, image.clone(), true, None, Vec::new(), DEADLINE_MS);
    let mut joint = JointOperation::new(images.iter().map(operation).collect());
    let (mut input, mut stops) = (Input::Start, 0);
    for steady_ms in 0.. {
        let effect = joint.step(&input, Now { steady_ms, unix_s: 1_700_000_000 });
        stops += usize::from(matches!(effect, Effect::Commit(_)));
        if let Effect::Finish(_) = effect {
            break;
        }
        input = model.carry_out(&effect)?;
    }
    Ok((joint.outcomes(), stops))
}

const ON: Goal = Goal::Toggle(Direction::On);

#[test]
fn a_patcher_killed_anywhere_leaves_each_whole_and_hardly_ever_one_without_the_other() {
    let images = [dark(0, NO_HOOKS), dark(1, NO_HOOKS)];
    let mut mixed = 0;
    for writes in 0.. {
        let mut model = Model { writes_left: Some(writes), ..model(&images) };
        let ended = run(&mut model, &images, ON);
        let [first, second] = [0, 1].map(|nth: usize| model.runs_new_code(&images[nth].record));
        mixed += usize::from(first != second);
        if let Ok((outcomes, stops)) = ended {
            assert!(outcomes.iter().all(|outcome| outcome.end == End::Done));
            assert_eq!((first, second, stops), (true, true, 1));
            break;
        }
    }
    assert_eq!(mixed, 1, "only between the two bytes that are the switches");
}

#[test]
fn if_one_is_refused_neither_is_switched() {
    let images = [dark(0, NO_HOOKS), dark(1, ALL_HOOKS)];
    let mut model = Model { hook_result: -1, ..model(&images) };
    let Ok((outcomes, stops)) = run(&mut model, &images, ON) else { panic!("nobody was to be killed") };
    let is_refused = |outcome: &Outcome| matches!(outcome.end, End::Refused(Refusal::Hook { .. }));
    assert!(outcomes.iter().all(is_refused), "{outcomes:?}");
    assert_eq!(stops, 0);
    assert!(images.iter().all(|image| !model.runs_new_code(&image.record)));
    assert!(!model.succeeded.contains(&HOOK));

    let mut model = Model { busy_stops: u32::MAX, ..self::model(&images) };
    let Ok((outcomes, _)) = run(&mut model, &images, ON) else { panic!("nobody was to be killed") };
    assert!(outcomes.iter().all(|outcome| matches!(outcome.end, End::Refused(Refusal::Busy { .. }))));
}

/// The place of one patch is taken by the other: the writes of the first come first, and what it
/// had written is expected.
#[test]
fn one_takes_the_place_of_the_other() {
    [0, 1, 4].into_iter().for_each(replace_at);
}

/// The new jumps lie `distance` bytes behind the old ones.
fn replace_at(distance: u64) {
    let old = dark(0, NO_HOOKS);
    let mut new = dark(1, NO_HOOKS);
    for (site, old) in new.record.sites.iter_mut().zip(&old.record.sites) {
        (site.entry, site.jump_address) = (old.entry, old.jump_address + distance);
        site.before = overlaid((site.jump_address, site.before), (old.jump_address, old.before));
    }
    let mut model = model(&[old.clone(), new.clone()]);
    assert!(run(&mut model, std::slice::from_ref(&old), ON).is_ok());
    let mut running = old.clone();
    running.head.switch = true;
    let operation =
        |goal, image: PatchImage| Operation::new(goal, image, true, None, Vec::new(), DEADLINE_MS);
    let mut joint = JointOperation::new(vec![operation(Goal::Revert, running), operation(ON, new.clone())]);
    let (mut input, mut writes) = (Input::Start, Vec::new());
    for steady_ms in 0.. {
        let effect = joint.step(&input, Now { steady_ms, unix_s: 1_700_000_000 });
        match &effect {
            Effect::Finish(outcome) => {
                assert_eq!(outcome.end, End::Done);
                break;
            }
            Effect::Commit(throw) => writes.push(throw.writes.clone()),
            _ => {}
        }
        let Ok(answer) = model.carry_out(&effect) else { panic!("nobody was to be killed") };
        input = answer;
    }
    assert!(model.runs_new_code(&new.record));
    let [writes] = &writes[..] else { panic!("one stop") };
    let restored = |write: &Write| {
        let site = &old.record.sites[0];
        *write == Write::Bytes { address: site.jump_address, bytes: site.before.to_vec() }
    };
    assert!(writes.iter().position(restored) < Some(writes.len() / 2));
}

//! Matches the sends to a channel with the places that receive from it.

use suture_flow::{Action, Body, Origin, PASSED, Place, Program as _, Received};

use super::Analysis;
use super::fields::Source;
use crate::arch;
use crate::link_map::Id;
use crate::names;

const SELECT: &str = "runtime.selectgo";
/// The runtime's function for a `select` with one receive and a default.
const POLL: &str = "runtime.selectnbrecv";

/// A send or a receive.
struct Transfer {
    channel: Vec<Origin>,
    /// Where the call finds the channel.
    place: Place,
    /// The offset of the element, if it is in the frame.
    element: Option<u64>,
}

fn count(body: &Body<'_>, call: usize, argument: Place) -> u64 {
    body.makers(call, argument).map(|from| body.steps[from].number).max().unwrap_or(0)
}

/// The channels from which a call receives, with the slots of the messages. A `select` lists its sends first.
pub(super) fn received(body: &Body<'_>, call: usize) -> Vec<(Place, Option<Place>)> {
    let sends = if body.callee(call) == SELECT { count(body, call, PASSED[3]) } else { 0 };
    let all = transfers(body, call).into_iter().skip(sends as usize);
    all.filter_map(|transfer| Some((transfer.place, Some(Place::Slot(transfer.element?))))).collect()
}

fn transfers(body: &Body<'_>, call: usize) -> Vec<Transfer> {
    let address = |at, place| body.makers(at, place).find_map(|from| body.steps[from].address);
    let transfer = |channel, element| Transfer {
        channel: body.origins(call, channel),
        place: channel,
        element: address(call, element),
    };
    match body.callee(call) {
        POLL => vec![transfer(PASSED[1], PASSED[0])],
        // Its first argument is an array with the channel and the address of the element of each case.
        SELECT => {
            let count = |place| count(body, call, place);
            let len = count(PASSED[3]).saturating_add(count(PASSED[4])).saturating_mul(16);
            let words: Vec<_> =
                address(call, PASSED[0]).into_iter().flat_map(|start| arch::slots(start, len)).collect();
            words.as_chunks().0.iter().map(|[channel, element]| transfer(*channel, *element)).collect()
        }
        _ => vec![transfer(PASSED[0], PASSED[1])],
    }
}

impl<'p> Analysis<'p, '_> {
    fn channel(&self, function: Id, transfer: &Transfer) -> Option<(Source<'p>, &'p str)> {
        let source = transfer.channel.iter().find_map(|from| self.source(function, *from))?;
        let element =
            ["chan<- ", "<-chan ", "chan "].iter().find_map(|start| source.kind.strip_prefix(start))?;
        Some((source, element))
    }

    /// Whether one function may send to a channel from which another receives.
    pub(crate) fn sends_to(&self, sender: Id, receiver: Id) -> bool {
        let channels = |function: Id, is_meant: fn(&str) -> bool| {
            let body = self.body(function);
            let all = body
                .all(Action::Call)
                .filter(|at| is_meant(body.callee(*at)))
                .flat_map(|at| transfers(&body, at));
            // A channel without data only signals an end.
            all.filter_map(|transfer| self.channel(function, &transfer))
                .filter(|(_, kind)| *kind != "struct {}")
                .collect::<Vec<_>>()
        };
        self.targets(sender).any(|id| names::sends(self.name(id))) && {
            let incoming = channels(receiver, names::receives);
            channels(sender, names::sends).iter().any(|(ours, element)| {
                incoming.iter().any(|(theirs, kind)| {
                    kind == element && ours.holder.zip(theirs.holder).is_none_or(|(one, other)| one == other)
                })
            })
        }
    }

    /// Where the value arrives that a call sends from a place.
    pub(super) fn receivers_of(&self, function: Id, call: usize, place: Place) -> Vec<Received> {
        let body = self.body(function);
        let sent = transfers(&body, call).into_iter().find_map(|transfer| {
            let (source, element) = self.channel(function, &transfer)?;
            let size = self.program.facts.size(element);
            let (start, len) = match place {
                Place::Slot(slot) => {
                    (slot.checked_sub(transfer.element?).filter(|offset| *offset < size)?, 1)
                }
                _ if place == PASSED[1] && body.callee(call) != SELECT => (0, size),
                _ => return None,
            };
            Some((source.holder, element, start, len))
        });
        let Some((holder, element, start, len)) = sent else { return Vec::new() };
        // Channels of the language's own types are everywhere, so only their variables and fields identify them.
        let is_declared =
            element.contains('.') && !names::is_standard(element.trim_start_matches(['*', '[', ']']));
        let packages = [self.package(function), names::package(element.trim_start_matches(['*', '[', ']']))];
        let is_near = |user: &Id| {
            self.is_function(*user)
                && (packages.contains(&self.package(*user))
                    || holder.is_some_and(|own| own.is_near(self, *user)))
        };
        let mut found = Vec::new();
        for runtime in names::RECEIVERS.iter().filter_map(|name| self.program.find(name, false)) {
            for user in self.users(runtime).filter(is_near) {
                let body = self.body(user);
                for at in body.steps_with(runtime).filter(|at| body.is(*at, Action::Call)) {
                    for transfer in transfers(&body, at) {
                        let is_same = self.channel(user, &transfer).is_some_and(|(source, kind)| {
                            kind == element
                                && holder
                                    .zip(source.holder)
                                    .map_or(is_declared, |(ours, theirs)| ours == theirs)
                        });
                        let first =
                            transfer.element.filter(|_| is_same).map(|first| first.wrapping_add(start));
                        let places = first.into_iter().flat_map(|first| arch::slots(first, len));
                        found.extend(places.map(|place| (user, (at, place), body.callee(at) == POLL)));
                    }
                }
            }
        }
        found
    }
}

//! What stays of a node when another machine takes its name.

use super::{Member, State};
use crate::event::Event;
use crate::generation::Generation;
use crate::input::{Request, Signed};

impl Member {
    /// The last order that a machine with this name may know.
    pub fn last_generation(&self) -> Generation {
        self.former.as_ref().map_or(self.order.generation, |former| former.order.generation)
    }

    /// `facts` with what belongs to this name and not to a machine.
    ///
    /// The stage stays, so that a patch is taken back if it shows up without an order. The seats stay,
    /// so that its groups miss the node until it reports.
    fn with_facts(&self, facts: Self) -> Self {
        Self {
            node: self.node.clone(),
            stage: self.stage,
            retired: self.retired,
            seats: self.seats.clone(),
            declared: self.declared.clone(),
            slot: self.slot,
            has_labels: self.has_labels,
            ..facts
        }
    }

    /// Whether nothing is known that a new machine must not inherit.
    pub(crate) fn is_blank(&self) -> bool {
        *self == self.with_facts(Self { former: self.former.clone(), ..Self::default() })
    }

    pub(super) fn start_afresh(&mut self) {
        let former = Some(Box::new(Self { former: None, ..self.clone() }));
        *self = self.with_facts(Self { former, ..Self::default() });
    }

    pub(super) fn resume_former(&mut self) -> Option<()> {
        let former = self.former.take()?;
        *self = self.with_facts(*former);
        Some(())
    }
}

impl State {
    /// An order from before a decision about the node must not count again after it.
    pub(super) fn forget_formers(&mut self, event: &Event) {
        match event {
            Event::Ordered(node, _)
            | Event::Recalled(node)
            | Event::Accepted(Signed { request: Request::Retry(node), .. }) => {
                if let Some(member) = self.members.get_mut(node) {
                    member.former = None;
                }
            }
            Event::Accepted(Signed { request: Request::Rescue(nodes), .. }) => {
                for (_, member) in self.members.iter_mut().filter(|(node, _)| nodes.contains(*node)) {
                    member.former = None;
                }
            }
            Event::Accepted(Signed { request: Request::Skip(node), .. }) => {
                if let Some(former) = self.members.get_mut(node).and_then(|member| member.former.as_mut()) {
                    former.skipped = true;
                }
            }
            _ => {}
        }
    }
}

//! Counts the signals in decided blocks. This is the only place that activates or calls off.

use crate::encoding::{self, Field, Kind, Reader, Writer};
use crate::error::Error;
use crate::limits::{CALLED_OFF_MAX, MEMBERS_MAX, OPEN_POINTS_MAX, RULES_BYTES_MAX};
use crate::list::{Keyed, List};
use crate::names::{ChainId, MemberId};
use crate::rules::{Rule, Rules};
use crate::signal::{Signal, Stance};
use crate::terms::{Point, Position, Terms};

const KIND: Kind = Kind(b'L', "a ledger");

/// A member of the group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Member {
    /// Who it is.
    pub id: MemberId,
    /// Its voting power.
    pub power: u64,
}

/// The part of a chain's state that counts readiness, for up to `MEMBERS` members.
///
/// It is a pure function of the decided blocks. Keep it with the application's state, and include it in
/// snapshots. Write `let ledger: Ledger = …` for the default size. The size is not part of the encoding.
///
/// - A version becomes active at its point if the members that committed in time, and have not called
///   off since, then hold the threshold.
/// - A point is called off when more than a third of the power says so, when its waiting period runs
///   with too few commits, or when it passes.
/// - Each member has its own [`OPEN_POINTS_MAX`] entries. Shared tables change only for more than a
///   third of the power, so a faulty member can fill nothing but its own entries.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Ledger<const MEMBERS: usize = MEMBERS_MAX> {
    chain: ChainId,
    position: Position,
    rules: Rules,
    called_off: List<Point, CALLED_OFF_MAX>,
    voters: List<Voter, MEMBERS>,
}

impl<const MEMBERS: usize> Ledger<MEMBERS> {
    /// Most bytes that [`encode`](Self::encode) writes.
    pub const BYTES_MAX: usize =
        128 + RULES_BYTES_MAX + 64 * CALLED_OFF_MAX + MEMBERS * (48 + 64 * OPEN_POINTS_MAX);

    /// An empty ledger whose first block has the height `first`. All members must begin at the same one.
    pub fn new(chain: ChainId, first: u64) -> Self {
        let position = Position { height: first, term: 0, time: 0 };
        Self { chain, position, rules: Rules::default(), called_off: List::new(), voters: List::new() }
    }

    /// The chain.
    pub fn chain(&self) -> ChainId {
        self.chain
    }

    /// The height of the next block, with the term and the time of the last one.
    pub fn position(&self) -> Position {
        self.position
    }

    /// The rules for the next block.
    pub fn rules(&self) -> &Rules {
        &self.rules
    }

    /// Whether this signal of a member would change the ledger now. A proposer leaves out the others.
    pub fn wants(&self, sender: MemberId, signal: &Signal) -> bool {
        let (terms, point) = (&signal.terms, signal.terms.point());
        let counts = match signal.stance {
            Stance::Commit => terms.has_valid_threshold() && terms.takes_commits(&self.position),
            Stance::CallOff => true,
        };
        let is_news = |voter: &Voter| match voter.votes.get(&point) {
            Some(vote) => vote.stance < signal.stance,
            None => !voter.votes.is_full(),
        };
        signal.chain == self.chain
            && counts
            && self.is_open(&point)
            && self.voters.get(&sender).is_none_or(is_news)
    }

    /// Counts a decided block, after the host has executed it under [`rules`](Self::rules).
    ///
    /// `members` are those that decide the next block. `signals` are the block's, in its order, each with
    /// its authenticated sender. Replayed, late and senseless signals are ignored, as are those of
    /// non-members. A term or time that goes back counts as unchanged. An error changes nothing.
    pub fn apply(
        &mut self,
        block: Position,
        members: &[Member],
        signals: impl IntoIterator<Item = (MemberId, Signal)>,
    ) -> Result<(), Error> {
        if block.height != self.position.height {
            return Err(Error::Height { expected: self.position.height, got: block.height });
        }
        let next =
            block.height.checked_add(1).ok_or(Error::TooLarge { field: "height", limit: u64::MAX - 1 })?;
        let total = total_power(members, MEMBERS)?;
        let power_of = |id| members.iter().find(|member| member.id == id).map_or(0, |member| member.power);

        self.position.term = self.position.term.max(block.term);
        self.position.time = self.position.time.max(block.time);
        self.voters.retain(|voter| {
            voter.power = power_of(voter.id);
            voter.power > 0
        });
        for (id, signal) in signals {
            let power = power_of(id);
            if power > 0 && self.wants(id, &signal) {
                let mut voter =
                    self.voters.get(&id).copied().unwrap_or(Voter { id, power, votes: List::new() });
                let terms = voter.votes.get(&signal.terms.point()).map_or(signal.terms, |vote| vote.terms);
                voter.votes.put(Vote { terms, stance: signal.stance });
                self.voters.put(voter);
            }
        }
        self.position.height = next;
        self.settle(total);
        Ok(())
    }

    /// Passes the encoding to `sink` in pieces. Equal ledgers give equal bytes, so a state root may cover them.
    pub fn encode(&self, mut sink: impl FnMut(&[u8])) {
        encoding::write(KIND, &mut sink, |writer| {
            self.chain.write(writer);
            writer.number(self.position.height);
            writer.number(self.position.term);
            writer.number(self.position.time);
            self.rules.write(writer);
            writer.list(&self.called_off);
            writer.list(&self.voters);
        });
    }

    /// Reads a ledger of `chain` from stored state or from a snapshot.
    pub fn decode(bytes: &[u8], chain: ChainId) -> Result<Self, Error> {
        let ledger = encoding::read(KIND, bytes, |reader| {
            Ok(Self {
                chain: ChainId::read(reader)?,
                position: Position {
                    height: reader.number("height")?,
                    term: reader.number("term")?,
                    time: reader.number("time")?,
                },
                rules: Rules::read(reader)?,
                called_off: reader.list("called-off points")?,
                voters: reader.list("members")?,
            })
        })?;
        if ledger.chain == chain { Ok(ledger) } else { Err(Error::Foreign) }
    }

    /// Whether the point has no outcome yet. A point that has one never opens again.
    pub(crate) fn is_open(&self, point: &Point) -> bool {
        !point.is_reached(&self.position)
            && self.called_off.get(point).is_none()
            && self.rules.covering(point).is_none()
    }

    pub(crate) fn called_off(&self) -> impl Iterator<Item = Point> {
        self.called_off.iter().copied()
    }

    /// Gives points their outcome, and frees the entries of all that have one.
    fn settle(&mut self, total: u128) {
        // Several points can be due in one block. The lowest goes first, whoever voted for it.
        while let Some(due) = self.terms().filter(|terms| self.activates(terms, total)).min() {
            let Point { feature, version, unit, at } = due.point();
            self.rules.0.put(Rule { feature, version, unit, at, since: self.position.height });
        }
        self.called_off
            .retain(|point| !point.is_reached(&self.position) && self.rules.covering(point).is_none());
        // With a full table a point stays open until it passes. It lacks the commits to activate.
        while !self.called_off.is_full()
            && let Some(failed) = self.terms().filter(|terms| self.fails(terms, total)).min()
        {
            self.called_off.put(failed.point());
        }
        self.voters.retain(|voter| {
            voter.votes.retain(|vote| {
                let point = vote.terms.point();
                !point.is_reached(&self.position)
                    && self.called_off.get(&point).is_none()
                    && self.rules.covering(&point).is_none()
            });
            voter.votes.len() > 0
        });
    }

    fn activates(&self, terms: &Terms, total: u128) -> bool {
        let point = terms.point();
        point.is_reached(&self.position)
            && self.rules.covering(&point).is_none()
            && self.has_room_for(terms)
            && self.has_threshold(terms, total)
    }

    fn fails(&self, terms: &Terms, total: u128) -> bool {
        let point = terms.point();
        let has_honest_member = |power: u128| 3 * power > total;
        // Only equal terms count here. Otherwise one member could end a point with a longer waiting period.
        let lapsed = || {
            !terms.takes_commits(&self.position)
                && has_honest_member(self.power(&point, |vote| vote.terms == *terms))
                && !self.has_threshold(terms, total)
        };
        self.is_open(&point)
            && (has_honest_member(self.power(&point, |vote| vote.stance == Stance::CallOff)) || lapsed())
    }

    pub(crate) fn has_room_for(&self, terms: &Terms) -> bool {
        !self.rules.0.is_full() || self.rules.get(terms.feature).is_some()
    }

    fn has_threshold(&self, terms: &Terms, total: u128) -> bool {
        let committed =
            self.power(&terms.point(), |vote| vote.stance == Stance::Commit && vote.terms == *terms);
        100 * committed >= u128::from(terms.threshold) * total && 3 * committed > 2 * total
    }

    fn power(&self, point: &Point, counts: impl Fn(&Vote) -> bool) -> u128 {
        let voters = self.voters.iter().filter(|voter| voter.votes.get(point).is_some_and(&counts));
        voters.map(|voter| u128::from(voter.power)).sum()
    }

    fn terms(&self) -> impl Iterator<Item = Terms> {
        self.voters.iter().flat_map(|voter| voter.votes.iter()).map(|vote| vote.terms)
    }
}

fn total_power(members: &[Member], limit: usize) -> Result<u128, Error> {
    if members.len() > limit {
        return Err(Error::TooMany { what: "members", count: members.len() as u64, limit });
    }
    if members
        .iter()
        .enumerate()
        .any(|(index, member)| members[..index].iter().any(|other| other.id == member.id))
    {
        return Err(Error::Field { field: "members", expected: "listed once each" });
    }
    match members.iter().map(|member| u128::from(member.power)).sum() {
        0 => Err(Error::Field { field: "total voting power", expected: "above 0" }),
        total => Ok(total),
    }
}

/// A member that has a stance on an open point.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Voter {
    id: MemberId,
    power: u64,
    votes: List<Vote, OPEN_POINTS_MAX>,
}

impl Keyed for Voter {
    type Key = MemberId;

    fn key(&self) -> MemberId {
        self.id
    }
}

impl Field for Voter {
    fn write(&self, writer: &mut Writer<'_>) {
        self.id.write(writer);
        writer.number(self.power);
        writer.list(&self.votes);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, Error> {
        let (id, power) = (MemberId::read(reader)?, reader.number("voting power")?);
        Ok(Self { id, power, votes: reader.list("points of a member")? })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Vote {
    terms: Terms,
    stance: Stance,
}

impl Keyed for Vote {
    type Key = Point;

    fn key(&self) -> Point {
        self.terms.point()
    }
}

impl Field for Vote {
    fn write(&self, writer: &mut Writer<'_>) {
        self.terms.write(writer);
        self.stance.write(writer);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, Error> {
        Ok(Self { terms: Terms::read(reader)?, stance: Stance::read(reader)? })
    }
}

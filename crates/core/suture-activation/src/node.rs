//! One node's own durable state: what its operator has asked for, and its floors.

use crate::encoding::{self, Bytes, Field, Kind, Reader, Writer};
use crate::error::Error;
use crate::handshake::{Nonce, Offer};
use crate::ledger::Ledger;
use crate::limits::{NODE_BYTES_MAX, OPEN_POINTS_MAX};
use crate::lines::{Reply, Request, Standing, State};
use crate::list::{Keyed, List};
use crate::names::{ChainId, Feature, MemberId};
use crate::refusal::Refusal;
use crate::rules::Stop;
use crate::signal::{Signal, Stance};
use crate::support::{Support, TOO_MANY_FEATURES, Version, Versions};
use crate::terms::{Point, Terms, Unit};

const KIND: Kind = Kind(b'N', "the state of a node");
/// The open points, and some with an outcome for later status requests.
const INTENTS_MAX: usize = 2 * OPEN_POINTS_MAX;

/// What one node has been asked to do. Keep it in a file of its own, outside snapshots and checkpoints.
///
/// Each method that changes it takes a function `store`. That function must replace the file atomically
/// and return only when the bytes are durable. The change takes effect only after it has succeeded.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Node {
    chain: ChainId,
    id: MemberId,
    intents: List<Intent, INTENTS_MAX>,
    floors: Versions,
}

impl Node {
    /// The state of a node that has stored nothing yet.
    pub fn new(chain: ChainId, id: MemberId) -> Self {
        Self { chain, id, intents: List::new(), floors: List::new() }
    }

    /// Reads the bytes that `store` was last given, and checks that they are this member's.
    pub fn decode(bytes: &[u8], chain: ChainId, id: MemberId) -> Result<Self, Error> {
        let node = encoding::read(KIND, bytes, |reader| {
            let (chain, id) = (ChainId::read(reader)?, MemberId::read(reader)?);
            Ok(Self { chain, id, intents: reader.list("points")?, floors: reader.list("floors")? })
        })?;
        if (node.chain, node.id) == (chain, id) { Ok(node) } else { Err(Error::Foreign) }
    }

    /// The bytes that `store` gets.
    pub fn encode(&self) -> Bytes<NODE_BYTES_MAX> {
        Bytes::of(KIND, |writer| {
            self.chain.write(writer);
            self.id.write(writer);
            writer.list(&self.intents);
            writer.list(&self.floors);
        })
    }

    /// Answers a line from the socket. The host writes the reply and a line feed.
    pub fn handle_line<const MEMBERS: usize, E>(
        &mut self,
        line: &[u8],
        ledger: &Ledger<MEMBERS>,
        support: &Support,
        store: impl FnOnce(&[u8]) -> Result<(), E>,
    ) -> Reply {
        match core::str::from_utf8(line).ok().and_then(|line| line.parse().ok()) {
            Some(request) => self.handle(request, ledger, support, store),
            None => Reply::Refused(Refusal::Malformed),
        }
    }

    /// Answers a request. It calls `store` only if the state changes.
    pub fn handle<const MEMBERS: usize, E>(
        &mut self,
        request: Request,
        ledger: &Ledger<MEMBERS>,
        support: &Support,
        store: impl FnOnce(&[u8]) -> Result<(), E>,
    ) -> Reply {
        let (terms, intent) = match request {
            Request::Status(feature, version, unit) => {
                return Reply::Standing(self.status(feature, version, unit, ledger, support));
            }
            Request::Arm(terms) => (terms, self.advance(terms, State::Armed, ledger, support)),
            Request::Commit(terms) => (terms, self.advance(terms, State::Committed, ledger, support)),
            Request::CallOff(terms) => (terms, Ok(self.call_off(terms, ledger))),
        };
        match intent.and_then(|intent| intent.map_or(Ok(()), |intent| self.record(intent, ledger, store))) {
            Ok(()) => Reply::Standing(self.standing(&terms.point(), ledger, support)),
            Err(refusal) => Reply::Refused(refusal),
        }
    }

    /// The answer to [`Request::Status`].
    pub fn status<const MEMBERS: usize>(
        &self,
        feature: Feature,
        version: u32,
        unit: Unit,
        ledger: &Ledger<MEMBERS>,
        support: &Support,
    ) -> Standing {
        let known = self.intents.iter().map(Intent::key).chain(ledger.called_off());
        // A point that is still wanted goes first, so that a mistyped far point doesn't hide it.
        let latest = known
            .filter(|point| (point.feature, point.version, point.unit) == (feature, version, unit))
            .max_by_key(|point| {
                (self.intents.get(point).is_some_and(|intent| intent.is_wanted(ledger)), point.at)
            });
        let standing =
            self.standing(&latest.unwrap_or(Point { feature, version, unit, at: 0 }), ledger, support);
        match (latest, standing.state) {
            (None, State::CalledOff) => Standing { at: None, state: State::Unarmed, ..standing },
            _ => standing,
        }
    }

    /// This node's signals that the chain still lacks, at most [`OPEN_POINTS_MAX`].
    ///
    /// The host signs them and passes them to the proposers, after each request and each block.
    pub fn signals<const MEMBERS: usize>(
        &self,
        ledger: &Ledger<MEMBERS>,
        support: &Support,
    ) -> impl Iterator<Item = Signal> {
        let signal = |intent: &Intent| {
            let Intent { terms, state, called_off } = *intent;
            let is_ready = state == State::Committed && support.has(terms.feature, terms.version);
            let stance = if called_off { Stance::CallOff } else { is_ready.then_some(Stance::Commit)? };
            Some(Signal { chain: self.chain, terms, stance })
        };
        self.intents
            .iter()
            .filter_map(signal)
            .filter(|signal| ledger.wants(self.id, signal))
            .take(OPEN_POINTS_MAX)
    }

    /// Whether the node may propose, vote on and execute the next block.
    ///
    /// Ask before such work, and again before its result is signed or stored: a patch can be switched off
    /// in between. A stopped node keeps serving its socket, and keeps asking.
    pub fn check<const MEMBERS: usize>(
        &self,
        ledger: &Ledger<MEMBERS>,
        support: &Support,
    ) -> Result<(), Stop> {
        ledger.rules().check(support)?;
        let unmet = self.floors.iter().find(|floor| !floor.is_met_by(support));
        unmet.map_or(Ok(()), |floor| Err(Stop::BelowFloor { feature: floor.feature, floor: floor.version }))
    }

    /// The lowest version of a feature that this node runs, arms for, or accepts from a peer.
    pub fn floor(&self, feature: Feature) -> Option<u32> {
        self.floors.get(&feature).map(|floor| floor.version)
    }

    /// Raises a floor for good, so that a vulnerable build can't come back. A lower value changes nothing.
    pub fn raise_floor<E>(
        &mut self,
        feature: Feature,
        version: u32,
        store: impl FnOnce(&[u8]) -> Result<(), E>,
    ) -> Result<(), Error> {
        if self.floor(feature) >= Some(version) {
            return Ok(());
        }
        let mut next = self.clone();
        if !next.floors.put(Version { feature, version }) {
            return Err(TOO_MANY_FEATURES);
        }
        store(&next.encode()).map_err(|_| Error::NotStored)?;
        *self = next;
        Ok(())
    }

    /// This node's offer for the peer that has sent the nonce `received`.
    pub fn offer<const MEMBERS: usize>(
        &self,
        ledger: &Ledger<MEMBERS>,
        support: &Support,
        received: Nonce,
    ) -> Offer {
        let Self { chain, id: sender, floors, .. } = *self;
        Offer { chain, sender, answers: received, support: *support, floors, rules: *ledger.rules() }
    }

    /// The intent to store for an arm or a commit, or `None` if the request changes nothing.
    fn advance<const MEMBERS: usize>(
        &self,
        terms: Terms,
        state: State,
        ledger: &Ledger<MEMBERS>,
        support: &Support,
    ) -> Result<Option<Intent>, Refusal> {
        let point = terms.point();
        if !terms.has_valid_threshold() {
            return Err(Refusal::Threshold(terms.threshold));
        }
        match ledger.rules().covering(&point) {
            Some(rule) if rule.version > terms.version => return Err(Refusal::BelowActive(rule.version)),
            Some(_) => return Ok(None),
            None => {}
        }
        let known = self.intents.get(&point);
        let is_over = known.is_some_and(|intent| !intent.is_wanted(ledger));
        if is_over || ledger.called_off().any(|other| other == point) {
            return Ok(None);
        }
        if known.is_some_and(|intent| intent.terms != terms) {
            return Err(Refusal::OtherTerms);
        }
        if known.is_some_and(|intent| intent.state == State::Committed) {
            return Ok(None);
        }
        if let Some(floor) = self.floor(terms.feature).filter(|floor| terms.version < *floor) {
            return Err(Refusal::BelowFloor(floor));
        }
        if !support.has(terms.feature, terms.version) {
            return Err(Refusal::Unsupported);
        }
        if known.is_some_and(|intent| intent.state == state) {
            return Ok(None);
        }
        self.check_point(&terms, ledger)?;
        Ok(Some(Intent { terms, state, called_off: false }))
    }

    fn check_point<const MEMBERS: usize>(
        &self,
        terms: &Terms,
        ledger: &Ledger<MEMBERS>,
    ) -> Result<(), Refusal> {
        let (at, position) = (terms.at, ledger.position().get(terms.unit));
        if position >= at {
            return Err(Refusal::Past { at, position });
        }
        if !terms.takes_commits(&ledger.position()) {
            return Err(Refusal::TooNear { at, position, wait: terms.wait });
        }
        // A point that only this node has called off can still activate, so it stays taken.
        let mut open = self.intents.iter().map(Intent::key).filter(|other| ledger.is_open(other));
        if let Some(other) =
            open.find(|other| (other.unit, other.at) == (terms.unit, at) && *other != terms.point())
        {
            return Err(Refusal::Taken(other.feature, other.version));
        }
        if ledger.has_room_for(terms) { Ok(()) } else { Err(Refusal::TooManyFeatures) }
    }

    fn call_off<const MEMBERS: usize>(&self, terms: Terms, ledger: &Ledger<MEMBERS>) -> Option<Intent> {
        let point = terms.point();
        match self.intents.get(&point) {
            _ if ledger.rules().covering(&point).is_some() => None,
            Some(intent) => intent.is_wanted(ledger).then_some(Intent { called_off: true, ..*intent }),
            None => Some(Intent { terms, state: State::Unarmed, called_off: true }),
        }
    }

    fn record<const MEMBERS: usize, E>(
        &mut self,
        intent: Intent,
        ledger: &Ledger<MEMBERS>,
        store: impl FnOnce(&[u8]) -> Result<(), E>,
    ) -> Result<(), Refusal> {
        let (point, mut next) = (intent.key(), self.clone());
        if self.intents.get(&point).is_none() {
            let points = self.intents.iter().map(Intent::key);
            if ledger.is_open(&point)
                && points.clone().filter(|other| ledger.is_open(other)).count() >= OPEN_POINTS_MAX
            {
                return Err(Refusal::TooManyPoints);
            }
            if self.intents.is_full() {
                let oldest = points.filter(|other| !ledger.is_open(other)).min_by_key(|other| other.at);
                next.intents.retain(|intent| Some(intent.key()) != oldest);
            }
        }
        if !next.intents.put(intent) {
            return Err(Refusal::TooManyPoints);
        }
        store(&next.encode()).map_err(|_| Refusal::NotStored)?;
        *self = next;
        Ok(())
    }

    fn standing<const MEMBERS: usize>(
        &self,
        point: &Point,
        ledger: &Ledger<MEMBERS>,
        support: &Support,
    ) -> Standing {
        let supported = support.has(point.feature, point.version);
        let (at, state) = match ledger.rules().covering(point) {
            Some(rule) => (
                ((rule.version, rule.unit) == (point.version, point.unit)).then_some(rule.at),
                if support.has(rule.feature, rule.version) { State::Active } else { State::Stopped },
            ),
            None if !ledger.is_open(point) => (Some(point.at), State::CalledOff),
            None => {
                let stored = self.intents.get(point).map(|intent| intent.state);
                (
                    Some(point.at),
                    stored.filter(|state| supported || *state != State::Armed).unwrap_or(State::Unarmed),
                )
            }
        };
        Standing { position: ledger.position().get(point.unit), supported, at, state }
    }
}

/// What the operator has asked for one point.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Intent {
    terms: Terms,
    /// Unarmed, armed or committed.
    state: State,
    called_off: bool,
}

impl Intent {
    fn is_wanted<const MEMBERS: usize>(&self, ledger: &Ledger<MEMBERS>) -> bool {
        !self.called_off && ledger.is_open(&self.key())
    }
}

impl Keyed for Intent {
    type Key = Point;

    fn key(&self) -> Point {
        self.terms.point()
    }
}

impl Field for Intent {
    fn write(&self, writer: &mut Writer<'_>) {
        self.terms.write(writer);
        writer.raw(&[self.state as u8, self.called_off.into()]);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, Error> {
        let terms = Terms::read(reader)?;
        let state = [State::Unarmed, State::Armed, State::Committed].get(usize::from(reader.byte()?));
        match (state, reader.byte()?) {
            (Some(&state), called_off @ 0..=1) => Ok(Self { terms, state, called_off: called_off == 1 }),
            _ => Err(Error::Damaged),
        }
    }
}

//! `suture-activation` as a static library for C and C++.
//!
//! `hooks/include/suture-activation.h` documents each function. The library uses `std`, and allocates
//! a node and the text of an error. A panic ends the process, because it can't unwind into C.
#![expect(
    clippy::missing_safety_doc,
    reason = "the header has one contract for all functions: valid pointers"
)]

mod boundary;
mod host;

use std::ffi::{c_char, c_int, c_void};
use std::ptr;

use suture_activation::{
    Feature, LINE_MAX, Ledger, Member, MemberId, Node, Nonce, Offer, Position, Rules, Signal,
};

use boundary::{Bytes, attempt, copy_out, items, status, text};
use host::{Callbacks, Host};

/// `suture_activation`.
pub struct Activation {
    callbacks: Callbacks,
    node: Node,
    ledger: Ledger,
    /// The rules of the last flag that was obeyed.
    flag: Rules,
}

/// `suture_activation_member`.
#[repr(C)]
struct RawMember {
    id: Bytes,
    power: u64,
}

/// `suture_activation_signed`.
#[repr(C)]
pub struct Signed {
    sender: Bytes,
    signal: Bytes,
}

impl Signed {
    fn read(&self) -> Option<(MemberId, Signal)> {
        Some((MemberId::new(self.sender.get()).ok()?, Signal::decode(self.signal.get()).ok()?))
    }
}

/// `suture_activation_block`.
#[repr(C)]
pub struct Block {
    height: u64,
    term: u64,
    time: u64,
    members: *const RawMember,
    member_count: usize,
    signals: *const Signed,
    signal_count: usize,
}

/// `suture_activation_agreed`.
#[repr(C)]
pub struct Agreed {
    feature: *const c_char,
    common: bool,
    version: u32,
}

/// The decision function.
#[unsafe(no_mangle)]
#[inline(never)]
pub unsafe extern "C" fn suture_activation_is_active(
    rules: &Rules,
    feature: *const c_char,
    version: u32,
) -> bool {
    // SAFETY: the caller passes a C string.
    let feature = str::from_utf8(unsafe { text(feature) });
    feature.is_ok_and(|feature| suture_activation::suture_activation_is_active(rules, feature, version))
}

/// The rules for the next block.
#[unsafe(no_mangle)]
pub extern "C" fn suture_activation_current(node: &Activation) -> *const Rules {
    node.ledger.rules()
}

/// Whether the node may work on the next block.
#[unsafe(no_mangle)]
pub extern "C" fn suture_activation_check(node: &Activation) -> c_int {
    status(|| Ok(node.node.check(&node.ledger, &node.callbacks.support()?)?))
}

/// Creates a node from its stored state.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn suture_activation_open(
    host: &Host,
    stored: *const c_void,
    size: usize,
) -> Option<Box<Activation>> {
    attempt(|| {
        let (chain, member, callbacks) = host.read()?;
        // An empty file is damaged. Only a missing one is a new node.
        let node = if stored.is_null() {
            Node::new(chain, member)
        } else {
            // SAFETY: the caller passes `size` readable bytes.
            Node::decode(unsafe { items(stored.cast(), size) }, chain, member)?
        };
        let ledger = Ledger::new(chain, host.first_height);
        Ok(Box::new(Activation { callbacks, node, ledger, flag: Rules::default() }))
    })
}

/// Frees a node.
#[unsafe(no_mangle)]
pub extern "C" fn suture_activation_close(node: Option<Box<Activation>>) {
    drop(node);
}

/// This thread's last failure.
#[unsafe(no_mangle)]
pub extern "C" fn suture_activation_error() -> *const c_char {
    boundary::last_error()
}

/// Answers a request line.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn suture_activation_handle(
    node: &mut Activation,
    line: *const c_void,
    size: usize,
    out: *mut c_void,
    capacity: usize,
) -> isize {
    let reply = attempt(|| {
        // A request must not take effect if its reply can't be returned.
        boundary::fits(LINE_MAX, capacity)?;
        // SAFETY: the caller passes `size` readable bytes.
        let line = unsafe { items(line.cast(), size) };
        let support = node.callbacks.support()?;
        Ok(node.node.handle_line(line, &node.ledger, &support, |bytes| node.callbacks.store(bytes)))
    });
    // SAFETY: the caller passes `capacity` writable bytes.
    reply.map_or(-1, |reply| unsafe { copy_out(format!("{reply}\n").as_bytes(), out, capacity) })
}

/// Writes one of the signals that the chain lacks.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn suture_activation_signal(
    node: &Activation,
    index: usize,
    out: *mut c_void,
    capacity: usize,
) -> isize {
    let Some(support) = attempt(|| node.callbacks.support()) else { return -1 };
    let signal = node.node.signals(&node.ledger, &support).nth(index);
    // SAFETY: the caller passes `capacity` writable bytes.
    signal.map_or(0, |signal| unsafe { copy_out(&signal.encode(), out, capacity) })
}

/// Whether a signal would change the ledger.
#[unsafe(no_mangle)]
pub extern "C" fn suture_activation_wants(node: &Activation, signal: &Signed) -> bool {
    signal.read().is_some_and(|(sender, signal)| node.ledger.wants(sender, &signal))
}

/// Counts a decided block.
#[unsafe(no_mangle)]
pub extern "C" fn suture_activation_apply(node: &mut Activation, block: &Block) -> c_int {
    // SAFETY: only C makes a block, and it passes arrays of these lengths.
    let (members, signals) =
        unsafe { (items(block.members, block.member_count), items(block.signals, block.signal_count)) };
    status(|| {
        let member = |raw: &RawMember| MemberId::new(raw.id.get()).map(|id| Member { id, power: raw.power });
        let members: Vec<_> = members.iter().map(member).collect::<Result<_, _>>()?;
        let position = Position { height: block.height, term: block.term, time: block.time };
        Ok(node.ledger.apply(position, &members, signals.iter().filter_map(Signed::read))?)
    })
}

/// Writes the ledger.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn suture_activation_save(
    node: &Activation,
    out: *mut c_void,
    capacity: usize,
) -> isize {
    let mut bytes = Vec::new();
    node.ledger.encode(|part| bytes.extend_from_slice(part));
    // SAFETY: the caller passes `capacity` writable bytes.
    unsafe { copy_out(&bytes, out, capacity) }
}

/// Replaces the ledger.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn suture_activation_load(
    node: &mut Activation,
    ledger: *const c_void,
    size: usize,
) -> c_int {
    status(|| {
        // SAFETY: the caller passes `size` readable bytes.
        node.ledger = Ledger::decode(unsafe { items(ledger.cast(), size) }, node.ledger.chain())?;
        Ok(())
    })
}

/// Writes the flag for a message.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn suture_activation_flag(
    node: &Activation,
    out: *mut c_void,
    capacity: usize,
) -> isize {
    // SAFETY: the caller passes `capacity` writable bytes.
    unsafe { copy_out(&node.ledger.rules().encode(), out, capacity) }
}

/// The rules of a decided message.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn suture_activation_obey(
    node: &mut Activation,
    flag: *const c_void,
    size: usize,
) -> *const Rules {
    let rules = attempt(|| {
        // SAFETY: the caller passes `size` readable bytes.
        let rules = Rules::decode(unsafe { items(flag.cast(), size) })?;
        rules.check(&node.callbacks.support()?)?;
        Ok(rules)
    });
    let Some(rules) = rules else { return ptr::null() };
    node.flag = rules;
    &raw const node.flag
}

/// Raises a floor.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn suture_activation_raise_floor(
    node: &mut Activation,
    feature: *const c_char,
    version: u32,
) -> c_int {
    status(|| {
        // SAFETY: the caller passes a C string.
        let feature = Feature::new(unsafe { text(feature) })?;
        Ok(node.node.raise_floor(feature, version, |bytes| node.callbacks.store(bytes))?)
    })
}

/// Writes the offer for a peer.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn suture_activation_offer(
    node: &Activation,
    received: &[u8; 16],
    out: *mut c_void,
    capacity: usize,
) -> isize {
    let offer = attempt(|| Ok(node.node.offer(&node.ledger, &node.callbacks.support()?, Nonce(*received))));
    // SAFETY: the caller passes `capacity` writable bytes.
    offer.map_or(-1, |offer| unsafe { copy_out(&offer.encode(), out, capacity) })
}

/// Checks a peer's offer, and finds the common versions.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn suture_activation_negotiate(
    own: Bytes,
    theirs: Bytes,
    peer: Bytes,
    sent: &[u8; 16],
    features: *mut Agreed,
    count: usize,
) -> c_int {
    status(|| {
        let (own, theirs) = (Offer::decode(own.get())?, Offer::decode(theirs.get())?);
        let agreement = own.negotiate(&theirs, MemberId::new(peer.get())?, Nonce(*sent))?;
        // SAFETY: the caller passes `count` entries whose `feature` is a C string. No other field is read.
        let name = |index| Feature::new(unsafe { text((*features.add(index)).feature) });
        let names: Vec<_> = (0..count).map(name).collect::<Result<_, _>>()?;
        for (index, version) in names
            .into_iter()
            .map(|feature| suture_activation::suture_activation_negotiated(&agreement, feature))
            .enumerate()
        {
            // SAFETY: the entry is one of the `count` writable ones.
            unsafe {
                (*features.add(index)).common = version.is_some();
                (*features.add(index)).version = version.unwrap_or(0);
            }
        }
        Ok(())
    })
}

//! Computes the whole patch image from a delta and a base address, before the process is changed.

use std::collections::BTreeMap;

use suture_delta::model::{
    Delta, Entered, Export, JUMP_LEN, PatchCode, Range, Reference, Resolution, Site, SymbolKind, Target,
};

use crate::hooks::Prepared;
use crate::image::Loops;
use crate::image::{
    self, BODY_LEN_MAX, HEAD_LEN, Head, ImageState, PatchImage, RECORD_SCHEMA, Record, RecordedCopy,
    RecordedExport, RecordedFunction, RecordedHooks, RecordedOverwrite, RecordedSite,
};
use crate::link::{self, Choice, ImageLayout, LinkError, Linked, Part, Resolver, Value};
use crate::outcome::Refusal;

/// A patch image ready to be put in place.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Installation {
    /// Its record, in the state in which it begins.
    pub image: PatchImage,
    /// Whether the patch image is mapped already and only has to be filled again.
    pub mapped: bool,
    /// Its memory, ascending; the first part is the encoded head.
    pub parts: Vec<Part>,
    /// Words of it that get their values in the process, once it is mapped and before anything of
    /// it runs.
    pub choices: Vec<Choice>,
}

impl Installation {
    /// Reuses the retained image at the same address, whose head is `parked`.
    pub fn refill(&mut self, parked: &Head) {
        self.mapped = true;
        // Go's runtime goes on using the tables and the variables of a patch.
        if self.image.record.go.is_some() {
            self.parts.truncate(1);
        }
        self.image.head.frames_registered = parked.frames_registered;
        if let Some(header) = self.parts.first_mut() {
            header.bytes = image::encode(&self.image);
        }
    }
}

/// An installation request: the delta, the module and the user.
#[derive(Debug, Clone, Copy)]
pub struct Order<'a> {
    /// The delta.
    pub delta: &'a Delta,
    /// SHA-256 of its file, hex.
    pub id: &'a str,
    /// Load bias of the module.
    pub bias: u64,
    /// Ids of patches of other modules whose exported symbols it uses.
    pub uses: &'a [String],
    /// Which loaded copy of a library it is.
    pub copy: Option<RecordedCopy>,
    /// The patcher's own code for the beginning of the text.
    pub prelude: &'a [u8],
    /// Now, seconds since 1970.
    pub unix_s: u64,
    /// User id of the patcher.
    pub uid: u32,
    /// Name of that user, or empty.
    pub user: &'a str,
    /// Address of the function that returns the address of a thread's `errno`, if the process has
    /// one.
    pub errno: Option<u64>,
}

/// A base and a bias with as many digits as any address has, for measuring a record.
const WIDEST_ADDRESS: u64 = 0x7000_0000_0000;
/// A placeholder for the original bytes of a patch site, for measuring a record.
const WIDEST_BYTES: [u8; JUMP_LEN] = [255; JUMP_LEN];

/// The layout of the patch image of `order`'s delta.
pub fn layout(order: &Order<'_>) -> Result<ImageLayout, LinkError> {
    let rough = ImageLayout::new(order.delta, 0, order.prelude.len() as u64)?;
    let widest = Order { bias: WIDEST_ADDRESS, errno: Some(WIDEST_ADDRESS), ..*order };
    let sites: Vec<Found> = order.delta.meta.sites.iter().map(widest_found).collect();
    let record = record(&widest, &rough, WIDEST_ADDRESS, &sites, &|_| Some(WIDEST_ADDRESS))?;
    let bytes = image::encode(&PatchImage { head: head(order), record });
    // A patch whose record is too long to read back could not be reverted.
    let body_len = bytes.len() as u64 - HEAD_LEN;
    if body_len > BODY_LEN_MAX {
        return Err(LinkError::RecordTooLong(body_len));
    }
    ImageLayout::new(order.delta, bytes.len() as u64, order.prelude.len() as u64)
}

/// The patch image of `order`'s delta at `base`.
///
/// `before` holds the current bytes of each patch site: the build's code or a base patch's jump.
pub fn prepare(
    order: &Order<'_>,
    layout: &ImageLayout,
    base: u64,
    before: &[[u8; JUMP_LEN]],
    resolver: &dyn Resolver,
) -> Result<Installation, LinkError> {
    let sites = order.delta.meta.sites.iter().zip(before);
    let sites = sites.map(|(site, before)| found(site, *before, resolver)).collect::<Result<Vec<_>, _>>()?;
    let Linked { mut parts, choices } =
        link::link(order.delta, layout, order.prelude, base, order.bias, resolver)?;
    let in_base = |reference: &Reference| match resolver.resolve(reference) {
        Ok(Value::Known(address)) => Some(address),
        _ => None,
    };
    let image = PatchImage { head: head(order), record: record(order, layout, base, &sites, &in_base)? };
    if let Some(header) = parts.first_mut() {
        header.bytes = image::encode(&image);
    }
    Ok(Installation { image, mapped: false, parts, choices })
}

/// The current state of a patch site in the process.
struct Found {
    before: [u8; JUMP_LEN],
    /// Code of earlier patches for the same function.
    below: Vec<Range>,
}

fn found(site: &Site, before: [u8; JUMP_LEN], resolver: &dyn Resolver) -> Result<Found, LinkError> {
    let address = |code: &PatchCode| {
        let resolution = Resolution::Patch { id: code.id.clone(), symbol: code.symbol };
        let reference = Reference { name: site.symbol.clone(), resolution };
        match resolver.resolve(&reference) {
            Ok(Value::Known(start)) => Ok(Range { start, end: start.saturating_add(code.size) }),
            Ok(Value::ChosenBy(_)) => Err("code of a patch is nothing to choose".to_owned()),
            Err(why) => Err(why),
        }
    };
    let below = site.below.iter().map(address).collect::<Result<_, _>>();
    let below = below.map_err(|why| LinkError::Unresolved { symbol: site.symbol.clone(), why })?;
    Ok(Found { before, below })
}

fn widest_found(site: &Site) -> Found {
    let widest = |code: &PatchCode| Range { start: WIDEST_ADDRESS, end: WIDEST_ADDRESS + code.size };
    Found { before: WIDEST_BYTES, below: site.below.iter().map(widest).collect() }
}

impl From<LinkError> for Refusal {
    fn from(error: LinkError) -> Self {
        match error {
            LinkError::Unresolved { symbol, why } => Self::Unresolved { symbol, why },
            other => Self::Unsupported(other.to_string()),
        }
    }
}

fn head(order: &Order<'_>) -> Head {
    Head {
        switch: false,
        state: ImageState::Installed,
        prepared: Prepared::Old,
        frames_registered: 0,
        ever_on: false,
        data_saved: false,
        changed_at: order.unix_s,
        by_uid: order.uid,
        by: order.user.to_owned(),
    }
}

/// `in_base` finds a symbol of a base patch.
fn record(
    order: &Order<'_>,
    layout: &ImageLayout,
    base: u64,
    found: &[Found],
    in_base: &dyn Fn(&Reference) -> Option<u64>,
) -> Result<Record, LinkError> {
    let delta = order.delta;
    let meta = &delta.meta;
    let at = |symbol: u32| layout.symbol_address(delta, symbol, base);
    let in_home = |part: Range| Range { start: base + part.start, end: base + part.end };
    let in_module = |range: &Range| Range {
        start: range.start.wrapping_add(order.bias),
        end: range.end.wrapping_add(order.bias),
    };
    let mut sites = Vec::with_capacity(meta.sites.len());
    for (site, found) in meta.sites.iter().zip(found) {
        let entered = site.entered.unwrap_or(Entered { symbol: site.code, offset: 0 });
        sites.push(RecordedSite {
            name: site.name.clone(),
            entry: site.address.wrapping_add(order.bias),
            jump_address: site.jump_address.wrapping_add(order.bias),
            before: found.before,
            stub: at(site.stub)?,
            code: at(entered.symbol)? + entered.offset,
            ranges: site.ranges.iter().map(in_module).chain(found.below.iter().copied()).collect(),
        });
    }
    let overwrites = meta.overwrites.iter().zip(&layout.overwrites);
    let overwrites = overwrites.map(|(object, (saved, content))| RecordedOverwrite {
        name: object.name.clone(),
        address: object.address.wrapping_add(order.bias),
        size: object.size,
        saved: base + saved,
        content: base + content,
        constant: !object.writable,
    });
    let hook = |symbol: Option<u32>| symbol.map(at).transpose();
    let symbols = (0..delta.symbols.len() as u32).map(at).collect::<Result<Vec<_>, _>>()?;
    let place = |target, _| {
        let of_base = || match target {
            Target::Reference(index) => in_base(delta.references.get(index as usize)?),
            Target::Symbol(_) => None,
        };
        address(order, &symbols, target)
            .or_else(of_base)
            .ok_or_else(|| LinkError::Malformed("a place of its module for Go".to_owned()))
    };
    let go = meta.kind.go().map(|go| go.try_map(place).map(Box::new)).transpose()?;
    Ok(Record {
        schema: RECORD_SCHEMA,
        id: order.id.to_owned(),
        build_id: meta.old.build_id.clone(),
        name: meta.old.name.clone(),
        bias: order.bias,
        copy: order.copy,
        on: meta.on.clone(),
        uses: order.uses.to_vec(),
        exports: exports(order, &symbols),
        image: Range { start: base, end: base + layout.len() },
        text: in_home(layout.text),
        call_stack: in_home(layout.call_stack),
        sites,
        overwrites: overwrites.collect(),
        hooks: RecordedHooks {
            pre_apply: hook(meta.hooks.pre_apply)?,
            post_apply: hook(meta.hooks.post_apply)?,
            pre_revert: hook(meta.hooks.pre_revert)?,
            post_revert: hook(meta.hooks.post_revert)?,
        },
        functions: functions(delta, &symbols),
        points: delta.points().map(|index| symbols[index]).collect(),
        symbols,
        frames: frames(delta, layout, base),
        errno: order.errno,
        already_run: meta.report.already_run.iter().chain(&meta.report.in_loops).cloned().collect(),
        loops: layout.frame_table.map(|offset| loops(order, base + offset)),
        go,
    })
}

fn loops(order: &Order<'_>, table: u64) -> Loops {
    Loops {
        table,
        findings: order.delta.meta.report.kept_by_frames().map(|own| own.at(order.bias)).collect(),
    }
}

/// Where a symbol of the delta, or a place in the old build, is in the process.
fn address(order: &Order<'_>, symbols: &[u64], target: Target) -> Option<u64> {
    match target {
        Target::Symbol(symbol) => symbols.get(symbol as usize).copied(),
        Target::Reference(index) => match order.delta.references.get(index as usize)?.resolution {
            Resolution::Image { address } => Some(address.wrapping_add(order.bias)),
            _ => None,
        },
    }
}

fn exports(order: &Order<'_>, symbols: &[u64]) -> Vec<RecordedExport> {
    let exports = order.delta.meta.exports.iter();
    let recorded = exports.filter_map(|Export { name, version, target }| {
        Some(RecordedExport {
            name: name.clone(),
            version: version.clone(),
            address: address(order, symbols, *target)?,
        })
    });
    recorded.collect()
}

fn functions(delta: &Delta, addresses: &[u64]) -> Vec<RecordedFunction> {
    let names = demangled(delta);
    let code = delta.symbols.iter().zip(addresses).filter(|(symbol, _)| symbol.kind == SymbolKind::Function);
    code.map(|(symbol, start)| RecordedFunction {
        name: names.get(symbol.name.as_str()).copied().unwrap_or(&symbol.name).to_owned(),
        range: Range { start: *start, end: start + symbol.size },
    })
    .collect()
}

/// Maps symbols to their demangled names in the report. The first of several names wins.
fn demangled(delta: &Delta) -> BTreeMap<&str, &str> {
    let report = &delta.meta.report;
    let changed = report.changed.iter().map(|f| (f.symbol.as_str(), f.name.as_str()));
    let new = report.new.iter().map(|f| (f.symbol.as_str(), f.name.as_str()));
    changed.chain(new).rev().collect()
}

fn frames(delta: &Delta, layout: &ImageLayout, base: u64) -> Option<u64> {
    let is_frames =
        |section: &suture_delta::model::Section| section.kind == suture_delta::model::SectionKind::Frames;
    let index = delta.sections.iter().position(is_frames)?;
    Some(base + layout.sections[index])
}

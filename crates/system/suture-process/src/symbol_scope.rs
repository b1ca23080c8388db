//! Resolves the delta's external symbols in the target process.

use suture_delta::model::{Delta, Reference, Resolution};
use suture_livepatch::image::{ImageState, PatchImage};
use suture_livepatch::link::{Resolver, Value};
use suture_livepatch::memory::{Memory as _, Paged};
use suture_livepatch::modules::Module;
use suture_livepatch::resolve;

use crate::target::TargetProcess;

/// The link scope of a process, as its dynamic loader sees it, and the patches in it.
pub(crate) struct Scope<'p> {
    target: &'p TargetProcess,
    /// The reader for the symbol tables.
    memory: Paged<'p>,
    tables: Result<resolve::Scope, resolve::ResolveError>,
    /// The dynamic linker's search order for the referring module. Without a module, load order
    /// applies.
    order: Option<resolve::Order>,
    /// The executable's scope, if the module is in another namespace.
    program: Option<resolve::Scope>,
    bias: u64,
    /// Patches being removed, which new patches must not use.
    leaving: &'p [String],
}

impl<'p> Scope<'p> {
    /// The scope of `module`, or of the executable if there is none.
    pub(crate) fn new(target: &'p TargetProcess, module: Option<&Module>, leaving: &'p [String]) -> Self {
        let memory = Paged::new(&target.memory);
        let modules = &target.modules;
        let Some(module) = module else {
            let tables = resolve::Scope::read(modules, &memory);
            return Self { target, memory, tables, order: None, program: None, bias: 0, leaving };
        };
        let tables = resolve::Scope::read_for(module, modules, &memory);
        let order = tables.as_ref().ok().map(|tables| tables.order(module.dynamic, &memory));
        let is_apart = tables.as_ref().is_ok_and(|tables| !tables.is_main_namespace()) || tables.is_err();
        let program = if is_apart { resolve::Scope::read(modules, &memory).ok() } else { None };
        Self { target, memory, tables, order, program, bias: module.bias, leaving }
    }

    /// Address of a function that the module can use, or of the program's.
    pub(crate) fn function(&self, name: &str) -> Option<u64> {
        let found = |tables: &resolve::Scope| tables.find(name, None, &self.memory).ok().flatten();
        let own = self.tables.as_ref().ok().and_then(found);
        let found = own.or_else(|| self.program.as_ref().and_then(found));
        found.filter(|found| !found.is_ifunc).map(|found| found.address)
    }

    /// The executable's copy relocations.
    pub(crate) fn copies(&self) -> Result<Vec<resolve::Copied>, resolve::ResolveError> {
        self.tables.as_ref().map_err(Clone::clone)?.copies(&self.memory)
    }

    fn import(&self, symbol: &str, version: Option<&str>) -> Result<Value, String> {
        let tables = self.tables.as_ref().map_err(ToString::to_string)?;
        let found = match &self.order {
            Some(order) => tables.find_for(order, symbol, version, &self.memory),
            None => tables.find(symbol, version, &self.memory),
        };
        match found.map_err(|error| error.to_string())? {
            Some(found) if found.is_ifunc => Ok(Value::ChosenBy(found.address)),
            Some(found) => Ok(Value::Known(found.address)),
            None => match self.patch_export(tables, symbol, version) {
                Some((_, address)) => Ok(Value::Known(address)),
                None => Err("no loaded library has it, and no applied patch adds it".to_owned()),
            },
        }
    }

    /// A symbol that a patch has added to a library of the same namespace, and the patch.
    fn patch_export(
        &self,
        tables: &resolve::Scope,
        symbol: &str,
        version: Option<&str>,
    ) -> Option<(&'p PatchImage, u64)> {
        let is_here =
            |image: &&PatchImage| tables.has(image.record.bias) && !self.leaving.contains(&image.record.id);
        self.target
            .applied()
            .filter(is_here)
            .flat_map(|image| image.record.exports.iter().map(move |export| (image, export)))
            .filter(|(_, export)| export.is_meant(symbol, version))
            // Among stacked patches the newest wins.
            .max_by_key(|(image, _)| image.record.on.len())
            .map(|(image, export)| (image, export.address))
    }

    /// Ids of the patches of other modules of which `delta` needs a symbol.
    pub(crate) fn used_patches(&self, delta: &Delta) -> Vec<String> {
        let Ok(tables) = &self.tables else { return Vec::new() };
        let mut ids: Vec<String> = Vec::new();
        for reference in &delta.references {
            let Resolution::Import { symbol, version } = &reference.resolution else { continue };
            let version = version.as_deref();
            let Some((image, address)) = self.patch_export(tables, symbol, version) else { continue };
            let is_used = matches!(self.import(symbol, version), Ok(Value::Known(found)) if found == address);
            if is_used && !ids.contains(&image.record.id) {
                ids.push(image.record.id.clone());
            }
        }
        ids
    }

    fn absent(&self, symbol: &str, version: Option<&str>) -> Result<Value, String> {
        let tables = self.tables.as_ref().map_err(ToString::to_string)?;
        let others = self.order.as_ref().map(|order| tables.others(order, symbol, version, &self.memory));
        let Some(dynamic) = others.transpose().map_err(|error| error.to_string())?.flatten() else {
            return Ok(Value::Known(0));
        };
        let other = self.target.modules.iter().find(|module| module.dynamic == Some(dynamic));
        let name = other.map_or("another module", |module| &module.name);
        Err(format!("{name} has it too, and the new build would use that one"))
    }

    fn word(&self, address: u64) -> Result<u64, String> {
        self.target.memory.read_u64(address.wrapping_add(self.bias)).map_err(|error| error.to_string())
    }

    fn patch(&self, id: &str, symbol: u32) -> Result<u64, String> {
        let applied = |image: &&PatchImage| {
            image.record.id == id && image.record.bias == self.bias && image.head.state == ImageState::Applied
        };
        let image =
            self.target.images.iter().find(applied).ok_or_else(|| format!("patch {id} is not applied"))?;
        let address = image.record.symbols.get(symbol as usize).copied();
        address.ok_or_else(|| format!("patch {id} has no symbol {symbol}"))
    }
}

impl Resolver for Scope<'_> {
    fn resolve(&self, reference: &Reference) -> Result<Value, String> {
        match &reference.resolution {
            Resolution::Import { symbol, version } => self.import(symbol, version.as_deref()),
            Resolution::Absent { symbol, version } => self.absent(symbol, version.as_deref()),
            Resolution::Patch { id, symbol } => self.patch(id, *symbol).map(Value::Known),
            Resolution::TlsOffset { offset, anchor } => {
                let known = self.word(anchor.address)?;
                Ok(Value::Known(known.wrapping_sub(anchor.offset).wrapping_add(*offset)))
            }
            Resolution::TlsModule { anchor_address } => self.word(*anchor_address).map(Value::Known),
            Resolution::Image { .. } | Resolution::Chosen { .. } | Resolution::Switch => {
                Err("it is no matter of the link scope".to_owned())
            }
        }
    }
}

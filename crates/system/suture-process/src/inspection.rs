//! What an audit of a running process reads: its memory, its files, and its patches linked again.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};

use suture_delta::model::{Delta, JUMP_LEN, Reference, Resolution};
use suture_livepatch::image::{ImageState, PatchImage};
use suture_livepatch::install::{self, Installation, Order};
use suture_livepatch::link::{ImageLayout, Resolver, Value};
use suture_livepatch::maps::Mapping;
use suture_livepatch::memory::Memory;
use suture_livepatch::modules::Module;
use suture_livepatch::outcome::Refusal;

use crate::arch::stubs;
use crate::symbol_scope::Scope;
use crate::target::TargetProcess;
use crate::{overwrites, proc};

impl TargetProcess {
    /// Its mappings when it was examined, ascending.
    pub fn mappings(&self) -> &[Mapping] {
        &self.maps
    }

    /// Its memory, for reading.
    pub fn memory(&self) -> &dyn Memory {
        &self.memory
    }

    /// The first mapping of a module's file.
    pub fn first_mapping(&self, module: &Module) -> io::Result<&Mapping> {
        let mut mappings = self.maps.iter().filter(|mapping| mapping.range.end > module.range.start);
        Ok(mappings
            .find(|mapping| mapping.path.as_ref() == Some(&module.path))
            .ok_or(io::ErrorKind::NotFound)?)
    }

    /// Opens the regular file behind a mapping, never another that has taken its path. A deleted
    /// library needs `CAP_CHECKPOINT_RESTORE`.
    pub fn mapped_file(&self, mapping: &Mapping) -> io::Result<File> {
        let thread = proc::living_thread(self.pid);
        let open = |name: &str| {
            let path = proc::path(thread, name);
            if !fs::metadata(&path)?.is_file() {
                return Err(io::Error::other("it is not a regular file"));
            }
            File::options().read(true).custom_flags(libc::O_NONBLOCK | libc::O_NOCTTY).open(path)
        };
        open(&format!("map_files/{:x}-{:x}", mapping.range.start, mapping.range.end)).or_else(|error| {
            let named = format!("root{}", mapping.path.as_deref().unwrap_or_default());
            // Overlays and subvolumes show another device in the list of mappings.
            let is_it = |file: &File| file.metadata().is_ok_and(|found| found.ino() == mapping.inode);
            [&named, "exe"].into_iter().flat_map(open).find(is_it).ok_or(error)
        })
    }

    /// The patch image that `delta` gives at the place of `image`. The original bytes of its patch
    /// sites are left zero.
    pub fn relink(&self, image: &PatchImage, delta: &Delta) -> Result<Installation, Refusal> {
        let record = &image.record;
        let unloaded = || Refusal::Unsupported("its module is no longer loaded".to_owned());
        let scope = Scope::new(self, Some(self.module_of(image).ok_or_else(unloaded)?), &[]);
        let with_copies = overwrites::with_copies(delta, record.bias, &scope)?;
        let delta = with_copies.as_ref().unwrap_or(delta);
        let prelude = stubs::prelude();
        let order = Order {
            delta,
            id: &record.id,
            bias: record.bias,
            uses: &record.uses,
            copy: record.copy,
            prelude: &prelude,
            unix_s: image.head.changed_at,
            uid: image.head.by_uid,
            user: &image.head.by,
            errno: record.errno,
        };
        let layout = ImageLayout::new(delta, record.text.start - record.image.start, prelude.len() as u64)?;
        let before = vec![[0; JUMP_LEN]; delta.meta.sites.len()];
        let resolver = AsApplied { target: self, image, scope };
        Ok(install::prepare(&order, &layout, record.image.start, &before, &resolver)?)
    }
}

/// Resolves references as they were when `image` was applied. The base of a reverted patch may be
/// reverted too.
struct AsApplied<'p> {
    target: &'p TargetProcess,
    image: &'p PatchImage,
    scope: Scope<'p>,
}

impl Resolver for AsApplied<'_> {
    fn resolve(&self, reference: &Reference) -> Result<Value, String> {
        let is_applied = self.image.head.state == ImageState::Applied;
        match &reference.resolution {
            Resolution::Patch { id, symbol } if !is_applied => {
                let records = self.target.images.iter().map(|other| &other.record);
                let mut bases = records.filter(|base| base.id == *id && base.bias == self.image.record.bias);
                let only = bases.next().filter(|_| bases.next().is_none());
                let address = only.and_then(|base| base.symbols.get(*symbol as usize).copied());
                address.map(Value::Known).ok_or_else(|| "its base patch has moved".to_owned())
            }
            Resolution::Import { .. } if !is_applied && !self.image.record.uses.is_empty() => {
                Err("the patches that it used may have moved".to_owned())
            }
            _ => self.scope.resolve(reference),
        }
    }
}

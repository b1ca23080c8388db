//! A process as the patcher finds it: its mappings, modules, and the patches that are in it.

use std::io;

use suture_delta::model::{Delta, JUMP_LEN, Range};
use suture_elf::Build;
use suture_livepatch::drift::{self, Drift};
use suture_livepatch::image::{self, ImageError, ImageState, PatchImage, RecordedCopy, RecordedSite};
use suture_livepatch::maps::{self, Mapping};
use suture_livepatch::memory::{Memory as _, Paged};
use suture_livepatch::modules::{self, Module};
use suture_livepatch::outcome::Refusal;
use suture_livepatch::switch::{self, SiteState, site_state};
use suture_livepatch::symbol_file::{Content, symbol_file};

use crate::memory::RemoteMemory;
use crate::{access, proc, sys};

/// How the memfds of patch images are named; `/proc/PID/maps` shows `/memfd:` before and
/// ` (deleted)` after it.
pub(crate) const IMAGE_NAME_PREFIX: &str = "suture:";

/// A process, looked at without being stopped.
#[derive(Debug)]
pub struct TargetProcess {
    /// Its id in this PID namespace.
    pub pid: i32,
    /// When it was started, ticks since boot.
    pub start: u64,
    pub(crate) memory: RemoteMemory,
    pub(crate) status: proc::Status,
    pub(crate) maps: Vec<Mapping>,
    pub(crate) auxv: Vec<u8>,
    /// Its loaded modules.
    pub modules: Vec<Module>,
    /// The patches in it, retained ones included, in the order in which they were applied.
    pub images: Vec<PatchImage>,
    /// Patches whose module is no longer loaded: nothing of them is part of the program.
    pub(crate) lost: Vec<PatchImage>,
    /// Pieces of memory that are named as patch images and hold none, or one that can't be read.
    pub unreadable: Vec<ImageError>,
}

impl TargetProcess {
    /// Inspects a process. Refuses if its memory may not be read or it runs no user program.
    pub fn examine(pid: i32) -> Result<Self, Refusal> {
        Self::read(pid).map_err(|why| if proc::has_exited(pid) { Refusal::Gone } else { why })
    }

    fn read(pid: i32) -> Result<Self, Refusal> {
        let refused = |error: io::Error| access::refused(pid, &error);
        let (status, memory) = open(pid)?;
        let (_, start) = proc::state_and_start(pid).map_err(|_| Refusal::Gone)?;
        let thread = proc::living_thread(pid);
        let text = proc::read_text(thread, "maps").map_err(denied(pid))?;
        let maps = maps::parse(&text).map_err(|error| Refusal::Unsupported(error.to_string()))?;
        let auxv = proc::read(thread, "auxv").map_err(refused)?;
        let modules = modules::find(&maps, &Paged::new(&memory), &auxv);
        let mut target = Self {
            pid,
            start,
            memory,
            status,
            maps,
            auxv,
            modules,
            images: Vec::new(),
            lost: Vec::new(),
            unreadable: Vec::new(),
        };
        target.find_images();
        Ok(target)
    }

    /// Its mappings as they are now; none if they can't be read.
    pub(crate) fn maps_now(&self) -> Vec<Mapping> {
        let text = proc::read_text(proc::living_thread(self.pid), "maps").unwrap_or_default();
        maps::parse(&text).unwrap_or_default()
    }

    /// The modules that are this build: one for each time that it is loaded.
    pub fn copies(&self, build_id: &str) -> impl Iterator<Item = &Module> {
        self.modules.iter().filter(move |module| module.build_id.as_deref() == Some(build_id))
    }

    /// A module that may be the build of a delta, because it has that size and neither a build-id nor a readable file.
    pub fn unidentified(&self, delta: &Delta) -> Option<&Module> {
        let len = delta.meta.old.image.len();
        self.modules.iter().find(|module| module.build_id.is_none() && module.range.len() == len)
    }

    /// Patches that are part of the program, on or off, oldest first.
    pub fn applied(&self) -> impl Iterator<Item = &PatchImage> {
        self.images.iter().filter(|image| image.head.state == ImageState::Applied)
    }

    /// Whether the jumps and overwritten objects match the patch's switch state. They differ during
    /// an operation, and after an aborted one until the next completes or undoes it.
    pub fn is_settled(&self, image: &PatchImage) -> bool {
        let sites = &image.record.sites;
        let addresses: Vec<u64> = sites.iter().map(|site| site.jump_address).collect();
        let Ok(found) = self.memory.through(|thread| sys::read_pieces::<JUMP_LEN>(thread, &addresses)) else {
            return false;
        };
        let want = if image.head.switch { SiteState::Code } else { SiteState::Before };
        // The site of a disabled patch may hold another patch's jump: its base, its predecessor or
        // its replacement.
        let is_taken = |site: &RecordedSite, bytes| {
            let mut others = self.applied().filter(|other| other.record.id != image.record.id);
            let explains = |other: &RecordedSite| {
                let [stub, code] =
                    [other.stub, other.code].map(|to| switch::jump_bytes(other.jump_address, to));
                let with = |written| {
                    switch::overlaid((site.jump_address, site.before), (other.jump_address, written))
                };
                switch::overlap(site.jump_address, other.jump_address)
                    && [other.before, stub, code].map(with).contains(&bytes)
            };
            !image.head.switch && others.any(|other| other.record.sites.iter().any(explains))
        };
        let as_wanted = sites
            .iter()
            .zip(found)
            .all(|(site, bytes)| site_state(site, bytes) == want || is_taken(site, bytes));
        as_wanted && image.data_settled()
    }

    /// The first byte of a module's code and constants that is neither as in `build` nor patched.
    pub fn drift(&self, module: &Module, build: &Build<'_>) -> Option<Drift> {
        drift::find(&self.memory, module, build, self.images.iter())
    }

    /// The name of a patch image in `/proc/PID/maps`, and a symbol file for debuggers and
    /// profilers.
    ///
    /// # Errors
    /// The process has exited.
    pub fn symbols(&self, image: &PatchImage) -> Result<(String, Vec<u8>), Refusal> {
        let record = &image.record;
        let read = |range: Range| self.memory.read_vec(range.start, range.len()).map_err(|_| Refusal::Gone);
        let mapping = |address: u64| self.maps.iter().find(|mapping| mapping.range.contains(address));
        let text = read(record.text)?;
        let frames = record.frames.and_then(|start| Some(Range { start, end: mapping(start)?.range.end }));
        let frames = frames.map(read).transpose()?.unwrap_or_default();
        let frames = frames.get(..table_len(&frames)).unwrap_or_default();
        let name = mapping(record.image.start).and_then(|mapping| mapping.path.clone()).unwrap_or_default();
        // A memfd always shows as deleted.
        Ok((format!("{name} (deleted)"), symbol_file(image, Content { text: &text, frames })))
    }

    /// The module that a patch was made for, if it is still loaded.
    pub fn module_of(&self, image: &PatchImage) -> Option<&Module> {
        self.modules.iter().find(|module| image.record.is_for(module))
    }

    /// Whether the patch's module was unloaded or reloaded. False while any function still jumps to
    /// the patch.
    fn is_lost(&self, image: &PatchImage) -> bool {
        let record = &image.record;
        let is_empty = record.sites.is_empty() && record.overwrites.is_empty();
        if image.head.state == ImageState::Reverted || is_empty {
            return false;
        }
        match self.module_of(image) {
            None => !self.is_entered(image),
            // Records of earlier versions do not say which copy it was.
            Some(module) => {
                let is_known = record.copy.is_some() || module.is_executable;
                !is_known && image.head.switch && !record.sites.is_empty() && !self.is_entered(image)
            }
        }
    }

    /// Whether any function that the patch replaces jumps to a patch.
    fn is_entered(&self, image: &PatchImage) -> bool {
        let all = || self.images.iter().chain([image]).flat_map(|image| &image.record.sites);
        image.record.sites.iter().any(|site| {
            let mut found = [0; JUMP_LEN];
            let is_there = self.memory.read(site.jump_address, &mut found).is_ok();
            let leads = |to: u64| switch::jump_bytes(site.jump_address, to) == found;
            is_there && all().any(|other| leads(other.stub) || leads(other.code))
        })
    }

    /// A patched module keeps the id in its patch's record, because its file may be deleted or changed by now.
    fn id_without_note(&self, module: &Module) -> Option<String> {
        let copy = Some(RecordedCopy::of(module, module.mark));
        if let Some(image) = self.images.iter().find(|image| image.record.copy == copy) {
            return Some(image.record.build_id.clone());
        }
        let mapping = self.first_mapping(module).ok().filter(|_| !is_image_name(&module.path))?;
        crate::content_id::of(self.mapped_file(mapping).ok()?)
    }

    /// Reads the patch images, and identifies the modules that have no build-id.
    fn find_images(&mut self) {
        let is_image =
            |mapping: &&Mapping| mapping.offset == 0 && mapping.path.as_deref().is_some_and(is_image_name);
        let mut room = image::BODIES_LEN_MAX;
        for mapping in self.maps.iter().filter(is_image) {
            match image::decode(&self.memory, mapping.range.start, &mut room) {
                Ok(image) => self.images.push(image),
                Err(error) => self.unreadable.push(error),
            }
        }
        for at in 0..self.modules.len() {
            if self.modules[at].build_id.is_none() {
                self.modules[at].build_id = self.id_without_note(&self.modules[at]);
            }
        }
        (self.lost, self.images) =
            std::mem::take(&mut self.images).into_iter().partition(|image| self.is_lost(image));
        // Sort each patch after its base patches.
        self.images
            .sort_by_key(|image| (image.record.on.len(), image.head.changed_at, image.record.image.start));
    }
}

/// Opens the memory of a process.
pub(crate) fn open(pid: i32) -> Result<(proc::Status, RemoteMemory), Refusal> {
    let status = proc::status(pid).map_err(|_| Refusal::Gone)?;
    if status.thread_group != pid && status.thread_group != 0 {
        let process = status.thread_group;
        return Err(Refusal::Thread { thread: pid, process, name: proc::name(process) });
    }
    let status = proc::status(proc::living_thread(pid)).map_err(|_| Refusal::Gone)?;
    if status.no_memory {
        return Err(Refusal::Unsupported(
            "it runs no program: it is a thread of the kernel, or has ended".to_owned(),
        ));
    }
    let memory = RemoteMemory::open(pid).map_err(denied(pid))?;
    Ok((status, memory))
}

/// Whether this is a valid patch image name. A process can name memory freely, and these names
/// reach output that other programs read.
pub(crate) fn is_image_name(path: &str) -> bool {
    let id = path.strip_prefix("/memfd:").and_then(|name| name.strip_prefix(IMAGE_NAME_PREFIX));
    id.is_some_and(|id| !id.is_empty() && id.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

/// Length of the unwind table that `bytes` begin with: entries, each with its length before it, up
/// to one of length 0.
fn table_len(bytes: &[u8]) -> usize {
    let mut at = 0;
    while let Some(len) = bytes.get(at..at + 4).and_then(|len| len.try_into().ok()).map(u32::from_le_bytes) {
        at = at.saturating_add(4 + len as usize);
        if len == 0 {
            return at;
        }
    }
    0
}

/// Files of `/proc` that need the right to trace say `EACCES` where tracing says `EPERM`.
fn denied(pid: i32) -> impl Fn(io::Error) -> Refusal {
    move |error| match error.raw_os_error() {
        Some(libc::EACCES | libc::EPERM) => access::refused(pid, &io::Error::from_raw_os_error(libc::EPERM)),
        Some(libc::ENOENT) => Refusal::Gone,
        _ => access::refused(pid, &error),
    }
}

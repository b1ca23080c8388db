//! Finds the unwinders that must know the frames of a patch. An exception through unknown frames ends the process.

use suture_livepatch::image::PatchImage;
use suture_livepatch::memory::Paged;
use suture_livepatch::modules::Module;
use suture_livepatch::resolve::has_private_unwinder;

use crate::request::Patch;
use crate::symbol_scope::Scope;
use crate::target::TargetProcess;

const REGISTER: &str = "__register_frame_info";

/// The frame registration functions of the unwinder in the patched build and of the one that
/// libraries use.
pub(crate) fn unwinders(patch: &Patch<'_>, module: Option<&Module>, scope: &Scope<'_>) -> Vec<u64> {
    let own = match patch {
        Patch::Delta { delta, .. } => {
            let address = delta.meta.register_frames.zip(module);
            address.map(|(address, module)| address.wrapping_add(module.bias))
        }
        Patch::Id(_) => None,
    };
    let shared = scope.function(REGISTER);
    own.into_iter().chain(shared.filter(|shared| Some(*shared) != own)).collect()
}

impl TargetProcess {
    /// A C++ library with an unwinder that can't be told of the frames of a patch for the module with this bias.
    pub(crate) fn private_unwinder(&self, bias: u64) -> Option<&Module> {
        let memory = Paged::new(&self.memory);
        let mut others = self.modules.iter().filter(|module| !module.is_executable && module.bias != bias);
        others.find(|module| has_private_unwinder(module, &memory) == Ok(true))
    }

    /// Whether the process has loaded an unwinder and a C++ runtime since a patch was switched on.
    ///
    /// glibc loads only the unwinder, to end a thread or print a stack. Both work with unknown frames.
    pub fn is_unknown_to_unwinder(&self, image: &PatchImage) -> bool {
        let can_throw = || {
            let scope = Scope::new(self, self.module_of(image), &[]);
            [REGISTER, "__cxa_throw"].iter().all(|name| scope.function(name).is_some())
        };
        let has_shared = || self.modules.iter().any(|module| module.name.starts_with("libgcc_s"));
        image.head.switch
            && image.record.frames.is_some()
            && (image.head.frames_registered == 0 && has_shared() && can_throw()
                || self.private_unwinder(image.record.bias).is_some())
    }
}

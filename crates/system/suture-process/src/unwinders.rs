//! Finds the unwinders that must know the frames of a patch. An exception through unknown frames ends the process.

use suture_livepatch::image::PatchImage;
use suture_livepatch::modules::Module;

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
    /// Whether the process has loaded an unwinder and a C++ runtime since a patch was switched on.
    ///
    /// glibc loads only the unwinder, to end a thread or print a stack. Both work with unknown frames.
    pub fn is_unknown_to_unwinder(&self, image: &PatchImage) -> bool {
        let can_throw = || {
            let scope = Scope::new(self, self.module_of(image), &[]);
            [REGISTER, "__cxa_throw"].iter().all(|name| scope.function(name).is_some())
        };
        image.head.switch
            && image.head.frames_registered == 0
            && image.record.frames.is_some()
            && self.modules.iter().any(|module| module.name.starts_with("libgcc_s"))
            && can_throw()
    }
}

//! A full update on a machine that has no server. One worker installs it, watches it, and takes it back.

use std::path::Path;

use suture_agent::PatchRule;
use suture_agent::member::{Service, UpdateJob, UpdateResult, UpdateStep};
use suture_bundle::Digest;
use suture_bundle::update::Side;
use suture_host::files;

use crate::permit::Trust;
use crate::update::UpdateRequest;
use crate::worker::Request;

/// An update, and the services that get it.
pub struct LocalUpdate<'a> {
    /// The file of its bundle. Its directory gets both versions.
    pub bundle: &'a Path,
    /// Each rule with an update is a service.
    pub rules: &'a [PatchRule],
}

impl LocalUpdate<'_> {
    /// Installs one version, and returns what was done.
    pub fn go_to(&self, side: Side) -> Result<Vec<String>, String> {
        let rules = self.rules;
        let services = rules.iter().filter_map(Service::of).collect();
        let request = UpdateRequest {
            file: self.bundle.to_owned(),
            bundle: Digest::of(&files::read_bundle(self.bundle).map_err(|failure| failure.in_one_line())?)
                .to_string(),
            directory: suture_os::files::directory_of(self.bundle).to_owned(),
            trust: Trust::OF_MACHINE,
            job: UpdateJob {
                step: if side == Side::New { UpdateStep::Install } else { UpdateStep::TakeBack },
                services,
            },
            probation: rules.iter().map(|rule| rule.probation).max(),
        };
        let (limit, mut result) =
            (request.time_limit() + request.probation.unwrap_or_default(), Ok(UpdateResult::Kept));
        crate::workers::detached(&Request::Update(request))
            .map_err(|error| error.to_string())?
            .answer(limit, |answer| result = answer);
        match result? {
            UpdateResult::Done(notes) => Ok(notes),
            UpdateResult::Failed(why) | UpdateResult::Down(why) => Err(why),
            UpdateResult::Kept => Err("the update can't be rolled back".to_owned()),
        }
    }
}

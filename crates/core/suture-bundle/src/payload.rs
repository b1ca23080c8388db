//! The closed list of what a bundle can carry. Code above this crate sees only [`Facts`] and [`Part`]s.

mod footprint;

use suture_delta::Delta;
use suture_delta::format::{self, FormatError};
use suture_delta::model::{BuildKind, Target};
use suture_patch::{Footprint, Part};
use thiserror::Error;

use crate::Facts;
use crate::update::{Update, UpdateError};

/// What changes a service.
#[derive(Debug, Clone)]
pub enum Payload {
    /// A delta of machine code or of classes, for running processes.
    Delta(Box<Delta>),
    /// Another version to install.
    Update(Update),
}

/// Why a file is no payload.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum PayloadError {
    /// It is no sound delta.
    #[error(transparent)]
    Delta(#[from] FormatError),
    /// It begins like a full update, and is no sound one.
    #[error(transparent)]
    Update(#[from] UpdateError),
}

impl PayloadError {
    /// What the file was taken for.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Delta(_) => "delta",
            Self::Update(_) => "full update",
        }
    }

    /// Advice for the user, in one sentence.
    pub fn help(&self) -> &'static str {
        match self {
            Self::Delta(error) => error.help(),
            Self::Update(_) => UpdateError::HELP,
        }
    }
}

impl Payload {
    /// Reads the file of a payload of any kind.
    pub fn read(file: &[u8]) -> Result<(Self, Facts), PayloadError> {
        if Update::is_one(file) {
            let update = Update::read(file)?;
            let facts = Facts::of_update(&update, file);
            return Ok((Self::Update(update), facts));
        }
        let delta = format::read(file)?;
        let facts = Facts::of(&delta, &format::id(file), file.len());
        Ok((Self::Delta(Box::new(delta)), facts))
    }

    /// The delta, for an engine.
    pub fn delta(&self) -> Option<&Delta> {
        match self {
            Self::Delta(delta) => Some(delta),
            Self::Update(_) => None,
        }
    }

    /// Whether its new code is known to refer to a symbol whose name contains `text`.
    pub fn refers_to(&self, text: &str) -> bool {
        self.delta().is_some_and(|delta| refers_to(delta, text))
    }

    /// How many points of activation it asks its agent for.
    pub fn points(&self) -> usize {
        self.delta().map_or(0, |delta| delta.points().count())
    }

    /// What it does to each build, if its dossier says that it `closes` these vulnerabilities.
    pub fn parts(&self, facts: &Facts, closes: &[String]) -> Vec<Part> {
        let program = |name: &str, is_library: bool| {
            (!is_library).then(|| name.split('.').next().unwrap_or_default().to_owned())
        };
        match self {
            Self::Delta(delta) => vec![Part {
                id: facts.id.clone(),
                old: facts.old_build_id.clone(),
                new: facts.new_build_id.clone(),
                program: program(
                    &facts.program,
                    matches!(facts.kind, BuildKind::SharedLibrary | BuildKind::Jar),
                ),
                bases: facts.on.clone(),
                footprint: footprint::of(delta, closes),
            }],
            Self::Update(update) => {
                let parts = update.builds.iter().map(|build| Part {
                    id: facts.id.clone(),
                    old: build.old.clone(),
                    new: build.new.clone(),
                    program: program(&build.name, build.is_library),
                    bases: Vec::new(),
                    footprint: Footprint { closes: closes.iter().cloned().collect(), ..Footprint::default() },
                });
                parts.collect()
            }
        }
    }
}

fn refers_to(delta: &Delta, text: &str) -> bool {
    let name = |target| match target {
        Target::Symbol(at) => delta.symbols.get(at as usize).map(|symbol| &symbol.name),
        Target::Reference(at) => delta.references.get(at as usize).map(|reference| &reference.name),
    };
    let mut relocations = delta.sections.iter().flat_map(|section| &section.relocations);
    relocations.any(|relocation| name(relocation.target).is_some_and(|name| name.contains(text)))
}

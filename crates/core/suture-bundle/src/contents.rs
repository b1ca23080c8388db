//! Checks that a bundle is a patch: valid payloads of one kind under their canonical names, and one dossier.

use std::str;

use suture_delta::format::{self, DeltaId, FormatError};
use suture_text::page::clean;
use thiserror::Error;

use crate::update::{Update, UpdateError, Versions};
use crate::{Bundle, DELTAS_MAX, Facts, MemberName, NameRule, Payload, Role};

/// Name of the member with the dossier.
pub const DOSSIER: &str = "dossier.toml";
/// Number of digits of a delta's id in its member name.
const ID_DIGITS: usize = 16;
/// Maximum length of the program's name in a member name.
const PROGRAM_BYTES_MAX: usize = 64;

/// The validated contents of a bundle.
#[derive(Debug, Clone)]
pub struct Contents<'a> {
    /// Its deltas, ascending by name.
    pub deltas: Vec<BundledDelta>,
    /// Its full update. A bundle with one has no deltas.
    pub update: Option<BundledUpdate<'a>>,
    /// Text of the dossier.
    pub dossier: &'a str,
}

/// One delta of a bundle.
#[derive(Debug, Clone)]
pub struct BundledDelta {
    /// Its member.
    pub name: MemberName,
    /// SHA-256 of its file.
    pub id: DeltaId,
    /// The parsed delta.
    pub delta: suture_delta::Delta,
    /// Its summary.
    pub facts: Facts,
}

/// The full update of a bundle.
#[derive(Debug, Clone)]
pub struct BundledUpdate<'a> {
    /// Its description.
    pub update: Update,
    /// The old and the new content of each of its files.
    pub contents: Vec<Versions<'a>>,
    /// Its summary.
    pub facts: Facts,
}

/// Why the members of a bundle don't form a patch.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ContentsError {
    /// Nothing to apply.
    #[error("there is no delta in it")]
    NoDelta,
    /// More than [`DELTAS_MAX`].
    #[error("it has more than {DELTAS_MAX} deltas")]
    TooManyDeltas,
    /// The dossier is missing.
    #[error("there is no {DOSSIER} in it")]
    NoDossier,
    /// Not UTF-8.
    #[error("{DOSSIER} is not UTF-8 text from byte {offset} on")]
    DossierNotText {
        /// Offset of the first invalid byte.
        offset: usize,
    },
    /// A delta that can't be used.
    #[error("{name}: {error}")]
    Delta {
        /// Its member.
        name: MemberName,
        /// The parse error.
        error: FormatError,
    },
    /// A full update that can't be used.
    #[error("{name}: {error}")]
    Update {
        /// Its member.
        name: MemberName,
        /// The parse error.
        error: UpdateError,
    },
    /// A full update beside another payload. They share no switch, so neither could be taken back alone.
    #[error("a full update must be the only payload of its bundle")]
    Mixed,
    /// A payload that is not stored under its canonical name.
    #[error("{name} should be called {expected}")]
    Misnamed {
        /// Its member.
        name: MemberName,
        /// The name by program and id.
        expected: String,
    },
    /// A delta whose report lists a different number of functions than it replaces.
    #[error("{name} replaces {replaced} functions, but its report lists {reported}")]
    Unreported {
        /// Its member.
        name: MemberName,
        /// Functions that are redirected.
        replaced: usize,
        /// Functions that the report names.
        reported: usize,
    },
    /// Two deltas for the same build, neither of which is a base patch of the other.
    #[error(
        "{one} and {other} are both for build {} of {}, and neither is based on the other",
        clean(build_id),
        clean(program)
    )]
    SameBuild {
        /// The first delta.
        one: MemberName,
        /// The second delta.
        other: MemberName,
        /// Their program.
        program: String,
        /// Their old build.
        build_id: String,
    },
}

impl ContentsError {
    /// Advice for the user, in one sentence.
    pub fn help(&self) -> &'static str {
        match self {
            Self::NoDelta | Self::NoDossier | Self::Misnamed { .. } => {
                "`suture bundle create` makes a bundle of deltas and a dossier"
            }
            Self::TooManyDeltas => "make a bundle for each platform",
            Self::DossierNotText { .. } => "write it as UTF-8",
            Self::Delta { error, .. } => error.help(),
            Self::Update { .. } => UpdateError::HELP,
            Self::Mixed => "make a bundle for each; `suture rollout create --update` takes the second",
            Self::Unreported { .. } => "do not apply it; make the delta again from the two builds",
            Self::SameBuild { .. } => "keep the one that is meant, or make the later one with `--base`",
        }
    }
}

impl<'a> Contents<'a> {
    /// Parses and validates the members of `bundle`.
    ///
    /// # Errors
    /// A member is missing or invalid. See [`ContentsError`].
    pub fn read(bundle: &Bundle<'a>) -> Result<Self, ContentsError> {
        let of_role = |role| bundle.members().iter().filter(move |member| member.name.role() == role);
        if of_role(Role::Delta).count() > DELTAS_MAX {
            return Err(ContentsError::TooManyDeltas);
        }
        let deltas: Vec<_> = of_role(Role::Delta)
            .map(|member| BundledDelta::read(&member.name, member.content))
            .collect::<Result<_, _>>()?;
        let update = match (of_role(Role::Update).collect::<Vec<_>>().as_slice(), deltas.len()) {
            ([], 0) => return Err(ContentsError::NoDelta),
            ([], _) => None,
            ([member], 0) => Some(BundledUpdate::read(&member.name, member.content)?),
            _ => return Err(ContentsError::Mixed),
        };
        check_builds(&deltas)?;
        let dossier = bundle.content(DOSSIER).ok_or(ContentsError::NoDossier)?;
        let dossier = str::from_utf8(dossier)
            .map_err(|error| ContentsError::DossierNotText { offset: error.valid_up_to() })?;
        Ok(Self { deltas, update, dossier })
    }

    /// The summary of each payload.
    pub fn facts(&self) -> Vec<Facts> {
        let deltas = self.deltas.iter().map(|delta| &delta.facts);
        deltas.chain(self.update.iter().map(|update| &update.facts)).cloned().collect()
    }

    /// Each payload with its summary.
    pub fn into_payloads(self) -> Vec<(Payload, Facts)> {
        let deltas = self.deltas.into_iter().map(|own| (Payload::Delta(Box::new(own.delta)), own.facts));
        deltas.chain(self.update.map(|own| (Payload::Update(own.update), own.facts))).collect()
    }
}

impl<'a> BundledUpdate<'a> {
    fn read(name: &MemberName, file: &'a [u8]) -> Result<Self, ContentsError> {
        let (update, contents) =
            Update::unpack(file).map_err(|error| ContentsError::Update { name: name.clone(), error })?;
        let facts = Facts::of_update(&update, file);
        let expected = canonical_name(Role::Update, &facts.program, &facts.id);
        if name.as_str() != expected {
            return Err(ContentsError::Misnamed { name: name.clone(), expected });
        }
        Ok(Self { update, contents, facts })
    }
}

impl BundledDelta {
    fn read(name: &MemberName, content: &[u8]) -> Result<Self, ContentsError> {
        let delta =
            format::read(content).map_err(|error| ContentsError::Delta { name: name.clone(), error })?;
        let id = format::id(content);
        let expected = canonical_name(Role::Delta, &delta.meta.old.name, &id.to_string());
        if name.as_str() != expected {
            return Err(ContentsError::Misnamed { name: name.clone(), expected });
        }
        let (replaced, reported) = (delta.meta.sites.len(), delta.meta.report.changed.len());
        if replaced != reported && !delta.meta.kind.is_jar() {
            return Err(ContentsError::Unreported { name: name.clone(), replaced, reported });
        }
        let facts = Facts::of(&delta, &id, content.len());
        Ok(Self { name: name.clone(), id, delta, facts })
    }
}

/// The canonical member name of a delta. It depends on program and id, not on the original file
/// name.
///
/// # Errors
/// Never in practice: generated names satisfy all rules.
pub fn delta_name(delta: &suture_delta::Delta, id: &DeltaId) -> Result<MemberName, NameRule> {
    MemberName::new(&canonical_name(Role::Delta, &delta.meta.old.name, &id.to_string()))
}

/// The same for a payload of any kind.
pub fn payload_name(facts: &Facts) -> Result<MemberName, NameRule> {
    let role = if facts.is_update() { Role::Update } else { Role::Delta };
    MemberName::new(&canonical_name(role, &facts.program, &facts.id))
}

/// The same name as text, of a payload with this id for a build with this file name.
fn canonical_name(role: Role, program: &str, id: &str) -> String {
    let allowed = |c: char| c.is_ascii_alphanumeric() || "._+-".contains(c);
    let mut file: String =
        program.chars().take(PROGRAM_BYTES_MAX).map(|c| if allowed(c) { c } else { '_' }).collect();
    if !file.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '_') {
        file.insert(0, '_');
    }
    let kind = role.word();
    format!("{kind}s/{file}-{}.{kind}", id.get(..ID_DIGITS).unwrap_or(id))
}

/// Refuses two deltas for one build unless one is a base patch of the other.
fn check_builds(deltas: &[BundledDelta]) -> Result<(), ContentsError> {
    for (index, one) in deltas.iter().enumerate() {
        let build = &one.delta.meta.old;
        let has_base =
            |upper: &BundledDelta, lower: &BundledDelta| upper.delta.meta.on.contains(&lower.facts.id);
        let other = deltas[index + 1..].iter().find(|other| {
            other.delta.meta.old.build_id == build.build_id && !has_base(one, other) && !has_base(other, one)
        });
        if let Some(other) = other {
            return Err(ContentsError::SameBuild {
                one: one.name.clone(),
                other: other.name.clone(),
                program: build.name.clone(),
                build_id: build.build_id.clone(),
            });
        }
    }
    Ok(())
}

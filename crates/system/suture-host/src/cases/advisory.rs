//! Finds, reads and writes an advisory: `advisory.toml` in its case directory, or a copy elsewhere.

use std::path::{Path, PathBuf};

use crate::Failure;
use crate::files;
use suture_advisory::Advisory;
use suture_advisory::read::ADVISORY_BYTES_MAX;
use suture_case::names::CaseId;

use super::store::{CASE, Store, Stored};

const ADVISORY: &str = "advisory.toml";

/// The location of an advisory, as given on the command line.
pub enum AdvisoryLocation {
    /// In the case `id` under the directory `cases`.
    Case {
        /// The directory of all cases.
        cases: PathBuf,
        /// This one.
        id: CaseId,
    },
    /// A file.
    File(PathBuf),
}

impl AdvisoryLocation {
    /// Resolves `named` as a file, a case directory, or the id of a case in `cases`.
    pub fn find(named: &Path, cases: &Path) -> Result<Self, Failure> {
        if named.is_file() {
            return Ok(Self::File(named.to_owned()));
        }
        let wrong = |why: &str| {
            Failure::usage(format!("`{}` is not a case", named.display()))
                .why(why)
                .help("name a case in the directory of cases (--cases), or the directory of one")
        };
        if named.join(CASE).is_file() {
            let path = named.canonicalize().map_err(|error| wrong(&error.to_string()))?;
            let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
            let id = name.parse().map_err(|why: String| wrong(&why))?;
            // Keep the path as it was typed if possible, so that messages show it that way.
            let parent = named.parent().filter(|_| named.file_name().is_some_and(|last| last == name));
            let cases = match parent {
                Some(parent) if parent.as_os_str().is_empty() => Path::new("."),
                Some(parent) => parent,
                None => path.parent().unwrap_or(Path::new(".")),
            };
            return Ok(Self::Case { cases: cases.to_owned(), id });
        }
        let id = named.to_str().unwrap_or_default().parse().map_err(|why: String| wrong(&why))?;
        Ok(Self::Case { cases: cases.to_owned(), id })
    }

    /// The file of the advisory.
    pub fn file(&self) -> PathBuf {
        match self {
            Self::Case { cases, id } => cases.join(id.as_str()).join(ADVISORY),
            Self::File(path) => path.clone(),
        }
    }

    /// Opens and locks the case.
    pub fn open_case(&self) -> Result<Stored, Failure> {
        let (cases, id) = self.case()?;
        Store::at(cases).open_to_change(id)
    }

    /// The directory of all cases, and the id of this one.
    pub fn case(&self) -> Result<(&Path, &CaseId), Failure> {
        match self {
            Self::Case { cases, id } => Ok((cases, id)),
            Self::File(path) => Err(Failure::usage(format!("`{}` is not a case", path.display()))
                .help("versions can only be created in a case directory: name the case or its directory")),
        }
    }
}

/// Reads an advisory. Returns its text and the parsed value.
pub fn read(path: &Path) -> Result<(String, Advisory), Failure> {
    if !path.exists() {
        return Err(Failure::usage(format!("there is no advisory `{}`", path.display()))
            .help("`suture advisory new CASE` begins one"));
    }
    let text = files::read_text_up_to(path, "the advisory", ADVISORY_BYTES_MAX as u64)?;
    let advisory = Advisory::parse(&text).map_err(|error| {
        Failure::usage(format!("`{}:{}` can't be used", path.display(), error.line))
            .why(&error)
            .help(error.help.clone())
    })?;
    Ok((text, advisory))
}

/// Writes an advisory, and returns its text. Comments in `old` are kept if the edited text still
/// parses to `advisory`.
pub fn write(path: &Path, old: Option<&str>, advisory: &Advisory) -> Result<String, Failure> {
    let odd = |why: String| {
        Failure::unexpected(format!("`{}` can't be written", path.display()))
            .why(&why)
            .help("report this as a fault of suture, with the file")
    };
    let fresh = advisory.to_text().map_err(|error| odd(error.to_string()))?;
    let edited = old.and_then(|old| suture_case::write::edited(old, &fresh).ok());
    let text = edited.filter(|text| Advisory::parse(text).as_ref() == Ok(advisory)).unwrap_or(fresh);
    // Parse before writing: an unreadable file must not replace a readable one.
    match Advisory::parse(&text) {
        Ok(parsed) if parsed == *advisory => files::write(path, text.as_bytes()).map(|()| text),
        Ok(_) => Err(odd("the text does not say what it should; nothing was changed".to_owned())),
        Err(error) => Err(Failure::usage(format!("`{}` would not be right", path.display()))
            .why(&error)
            .help(error.help)),
    }
}

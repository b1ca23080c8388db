//! Lets one delta change the classes of several jars of a project, so that all parts of a fix switch at once.
//!
//! The new jar then has the new classes of its siblings too, and their old jars in a directory of its own. No such jar ever runs.

use crate::graft::{Files, archive};
use crate::jar::{Jar, JarError, SIBLINGS, is_class};

/// A jar with the classes of its siblings. With `keeps_old`, a comparison can tell their old classes from it.
pub fn join(own: &[u8], siblings: &[Vec<u8>], keeps_old: bool) -> Result<Vec<u8>, JarError> {
    let mut files = Files::new();
    for (at, content) in siblings.iter().map(Vec::as_slice).chain([own]).enumerate() {
        let (jar, is_sibling) = (Jar::open(content, content.len() as u64)?, at < siblings.len());
        for name in jar.names().filter(|name| !is_sibling || is_class(name)) {
            files.insert(name.to_owned(), jar.read(name)?);
        }
        files.extend((is_sibling && keeps_old).then(|| (format!("{SIBLINGS}{at}.jar"), content.to_vec())));
    }
    archive(&files).map_err(|error| JarError::Archive(error.to_string()))
}

/// The old siblings in a new jar.
pub(crate) fn old(new: &Jar<&[u8]>) -> Result<Vec<Vec<u8>>, JarError> {
    new.names().filter(|name| name.starts_with(SIBLINGS)).map(|name| new.read(name)).collect()
}

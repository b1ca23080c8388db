//! The `#include` lines of a C or C++ source, by the names of files alone. They only guide the search for a port.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use crate::coverage::FileKind;

/// For each name, those that a file with that name includes.
#[derive(Default)]
pub(super) struct Includes(BTreeMap<String, BTreeSet<String>>);

/// A template stands for the file that is made from it.
fn name(path: &str) -> &str {
    let name = path.rsplit('/').next().unwrap_or(path);
    name.strip_suffix(".in").unwrap_or(name)
}

fn included(line: &str) -> Option<&str> {
    let rest = line.trim_start().strip_prefix('#')?.trim_start().strip_prefix("include")?;
    rest.trim_start().strip_prefix(['"', '<'])?.split(['"', '>']).next().map(name)
}

impl Includes {
    pub(super) fn read<'f>(tree: &Path, files: impl Iterator<Item = &'f String>) -> Self {
        let mut all = Self::default();
        for file in files.filter(|file| FileKind::of(file) == FileKind::Compiled) {
            let path = tree.join(file);
            if path.symlink_metadata().is_ok_and(|own| own.is_file()) {
                all.add(file, &String::from_utf8_lossy(&fs::read(path).unwrap_or_default()));
            }
        }
        all
    }

    fn add(&mut self, file: &str, text: &str) {
        self.0
            .entry(name(file).to_owned())
            .or_default()
            .extend(text.lines().filter_map(included).map(Into::into));
    }

    /// Those of the `headers` that a file includes in the fewest steps.
    pub(super) fn nearest(&self, file: &str, headers: &[&String]) -> BTreeSet<String> {
        let (mut level, mut seen) = (BTreeSet::from([name(file)]), BTreeSet::new());
        while !level.is_empty() {
            seen.extend(level.iter().copied());
            let next = level.iter().filter_map(|own| self.0.get(*own)).flatten().map(String::as_str);
            level = next.filter(|own| !seen.contains(own)).collect();
            let found =
                BTreeSet::from_iter(headers.iter().copied().filter(|own| level.contains(name(own))).cloned());
            if !found.is_empty() {
                return found;
            }
        }
        BTreeSet::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_nearest_headers_come_first_and_a_cycle_ends() {
        let mut includes = Includes::default();
        includes.add(
            "src/stack.c",
            "#include <stdio.h>\r\n  #  include \"internal/math.h\" // why\n#include NAME\n#include",
        );
        includes.add("include/internal/math.h", "#include \"version.h\"\n#include \"stack.c\"");
        let headers =
            ["include/internal/math.h", "include/version.h.in", "include/other.h"].map(String::from);
        let nearest = |from: usize| {
            Vec::from_iter(includes.nearest("../src/stack.c", &Vec::from_iter(&headers[from..])))
        };
        assert_eq!([nearest(0), nearest(1), nearest(2)], [&headers[..1], &headers[1..2], &[]]);
    }
}

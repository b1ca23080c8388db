//! Compares the lines of a program's functions with the source of a release.

use std::collections::BTreeMap;
use std::fmt;
use std::fs;
use std::path::Path;

use suture_go::Listed;
use suture_text::page::counted;

use crate::go::modules::is_path;

/// How many functions a release has at their lines, at other lines, and in no file.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Fit {
    pub(super) right: usize,
    pub(super) wrong: usize,
    pub(super) unpublished: usize,
}

impl Fit {
    /// Each function comes with its directory in the module.
    pub(super) fn of(tree: &Path, functions: &[(String, Listed<'_>)]) -> Self {
        let (mut fit, mut files) = (Self::default(), BTreeMap::<_, Vec<_>>::new());
        // The program may have any names, and none must lead out of the tree.
        for (directory, function) in
            functions.iter().filter(|(directory, _)| directory.is_empty() || is_path(directory))
        {
            let (own, name) = function.file.rsplit_once('/').unwrap_or(("", function.file));
            // `//go:linkname` gives a function the name of another package.
            if own.ends_with(directory.as_str()) || function.name.starts_with("main.") {
                files.entry(tree.join(directory).join(name)).or_default().push(function);
            }
        }
        for (file, functions) in files {
            let Ok(text) = fs::read(&file) else {
                tracing::trace!(?file, "is not published");
                fit.unpublished += functions.len();
                continue;
            };
            let text = String::from_utf8_lossy(&text);
            // Such a file has other numbers for its lines.
            let lines: Vec<_> = text.lines().collect();
            for function in functions.into_iter().filter(|_| !text.contains("\n//line ")) {
                if is_at_its_line(function, &lines) {
                    fit.right += 1;
                } else {
                    tracing::trace!(?tree, ?function, "is at another line");
                    fit.wrong += 1;
                }
            }
        }
        fit
    }
}

fn is_at_its_line(function: &Listed<'_>, lines: &[&str]) -> bool {
    let up_to = |line: u32| lines.get(..line as usize).unwrap_or_default().iter();
    let head = match function.start_line {
        Some(line) => up_to(line).next_back(),
        None => up_to(function.line).rfind(|line| line.starts_with("func ") || line.contains("; func ")),
    };
    let name = function.declared_name().unwrap_or_default();
    head.is_some_and(|head| {
        head.contains("func ") && [" ", ")"].iter().any(|before| head.contains(&format!("{before}{name}(")))
    })
}

impl fmt::Display for Fit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.right {
            0 => f.write_str("that release is published")?,
            count => write!(f, "the lines of {} are those of that source", counted(count, "function"))?,
        }
        if self.unpublished > 0 {
            write!(f, ", while {} more are in unpublished files", self.unpublished)?;
        }
        Ok(())
    }
}

/// The only directory of a module that has these functions of a main package.
pub(super) fn main_package(tree: &Path, functions: &[Listed<'_>]) -> Option<String> {
    let functions: Vec<_> = functions.iter().map(|function| (String::new(), *function)).collect();
    let directories =
        walkdir::WalkDir::new(tree).into_iter().flatten().filter(|entry| entry.file_type().is_dir());
    let mut fitting =
        directories.filter(|entry| Fit::of(entry.path(), &functions).right == functions.len().max(1));
    let found = fitting.next().filter(|_| fitting.next().is_none())?;
    Some(found.path().strip_prefix(tree).ok()?.to_str()?.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_function_is_at_its_line_or_within_its_declaration() {
        let lines = ["package p", "func (s *S) Serve() {", "\tloop()", "}", "func loop() {}"];
        let at = |line, start_line| {
            is_at_its_line(&Listed { name: "p.(*S).Serve", file: "p/a.go", line, start_line }, &lines)
        };
        assert!(at(3, Some(2)) && at(3, None));
        assert!(!at(3, Some(3)) && !at(5, None) && !at(9, Some(9)) && !at(0, Some(0)));
    }
}

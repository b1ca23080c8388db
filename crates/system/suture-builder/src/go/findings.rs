//! What Suture has found out about a Go program that its record lacks.
//!
//! A derived command ends with these findings as a shell comment. So a reviewer reads them, and `reproduce` needs no search:
//! `go build … example.org/node # with example.org/node@v1.2.3`.

use super::modules::is_path;

const START: &str = " # with";

/// The words of that comment.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Findings<'d>(pub(crate) &'d str);

/// A finding that is no version.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Key {
    /// The main package of a program that was built from a list of files.
    Main,
    /// The directory for the program, if its name is taken.
    Into,
    /// The modules of a partial twin, with commas.
    Parts,
}

impl Key {
    fn prefix(self) -> &'static str {
        match self {
            Self::Main => "main=",
            Self::Into => "into=",
            Self::Parts => "parts=",
        }
    }

    /// The words to append for a value.
    pub(crate) fn word(self, value: &str) -> String {
        format!(" {}{value}", self.prefix())
    }
}

impl<'d> Findings<'d> {
    pub(crate) fn of_command(command: &'d str) -> Self {
        let is_plain = |words: &&str| words.split([' ', '@', '=', ',']).skip(1).all(is_path);
        Self(command.rsplit_once(START).map(|(_, words)| words).filter(is_plain).unwrap_or_default())
    }

    pub(crate) fn comment(self) -> String {
        if self.0.is_empty() { String::new() } else { format!("{START}{}", self.0) }
    }

    pub(crate) fn version(self, module: &str) -> Option<&'d str> {
        self.0.split(' ').find_map(|word| word.strip_prefix(module)?.strip_prefix('@'))
    }

    pub(crate) fn get(self, key: Key) -> Option<&'d str> {
        self.0.split(' ').find_map(|word| word.strip_prefix(key.prefix()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_comment_is_read_back_unless_it_has_other_text() {
        let words = format!(" a.org/m@v1.2.3{}", Key::Parts.word("a.org/m,std"));
        let command = format!("go build{}", Findings(&words).comment());
        let read = Findings::of_command(&command);
        assert_eq!(
            [read.version("a.org/m"), read.version("a.org"), read.get(Key::Parts)],
            [Some("v1.2.3"), None, Some("a.org/m,std")]
        );
        for command in [
            "go build",
            "go build # with into=../x",
            "go build # with a@v1\nid",
            "go build -X 'a # with b' .",
        ] {
            assert_eq!(Findings::of_command(command).0, "", "{command}");
        }
    }
}

//! The recorded settings of a Go program that a build may repeat.
//!
//! Any local user can start a process with any record. So each tool has a list of options that name
//! no program and no file. The lists are separate: `-B` turns off Go's bounds checks, but tells gcc where `ld` is.

const SPACES: [char; 4] = [' ', '\t', '\n', '\r'];
const COMPILER: [&str; 5] = ["B", "N", "l", "dwarf", "dwarflocationlists"];
const LINKER: [&str; 5] = ["s", "w", "bindnow", "checklinkname", "compressdwarf"];
const C_COMPILER: [&str; 17] = [
    "-O",
    "-O0",
    "-O1",
    "-O2",
    "-O3",
    "-Os",
    "-Wl,-z,now",
    "-Wl,-z,relro",
    "-fPIC",
    "-fno-PIC",
    "-fstack-protector-strong",
    "-g",
    "-pthread",
    "-s",
    "-static",
    "-static-pie",
    "-w",
];

/// Whether a flag of `go build`, or a variable, may have this value.
pub(crate) fn is_allowed(name: &str, value: &str) -> bool {
    let is_trimpath = |option: &str, _: &str| option == "trimpath";
    match name {
        // The record has escapes that are not decoded here.
        _ if value.contains(['\\', '\0']) => false,
        "GOTOOLCHAIN" => is_release(value),
        "-asmflags" => for_go_tool(value, &[], is_trimpath),
        "-gcflags" => for_go_tool(value, &COMPILER, is_trimpath),
        "-ldflags" => for_go_tool(value, &LINKER, |option, value| match option {
            "X" | "buildid" => true,
            "B" | "linkmode" => is_word(value),
            "extldflags" => for_c_compiler(value),
            _ => false,
        }),
        "CGO_CFLAGS" | "CGO_CPPFLAGS" | "CGO_CXXFLAGS" | "CGO_LDFLAGS" => for_c_compiler(value),
        _ => value.is_empty() || value.split_terminator(',').all(is_word),
    }
}

/// Go runs the program in `PATH` that has the name of the toolchain.
fn is_release(name: &str) -> bool {
    name.strip_prefix("go1.").is_some_and(|rest| {
        rest.replace("rc", ".")
            .replace("beta", ".")
            .split('.')
            .all(|part| is_word(part) && part.parse::<u16>().is_ok())
    })
}

fn is_word(text: &str) -> bool {
    text.starts_with(|first: char| first.is_ascii_alphanumeric() || first == '_')
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-.".contains(&byte))
}

/// `switches` need no value. `allows` judges each other option with its value.
fn for_go_tool(text: &str, switches: &[&str], allows: impl Fn(&str, &str) -> bool) -> bool {
    let text = text.trim();
    let without_pattern =
        text.split_once('=').filter(|_| !text.starts_with('-')).map_or(text, |(_, rest)| rest);
    let Some(mut words) = split(without_pattern).map(Vec::into_iter) else { return false };
    while let Some(word) = words.next() {
        let Some(option) = word.strip_prefix("--").or_else(|| word.strip_prefix('-')) else { return false };
        let (option, value) =
            option.split_once('=').map_or((option, None), |(option, value)| (option, Some(value)));
        let is_allowed = if switches.contains(&option) {
            value.is_none_or(is_word)
        } else {
            // The tools replace `@FILE` by the options in that file, and `go` itself looks for `-extld` in each word.
            value
                .or_else(|| {
                    words.next().filter(|next| option == "extldflags" || !next.starts_with(['@', '-']))
                })
                .is_some_and(|value| allows(option, value))
        };
        if !is_allowed {
            return false;
        }
    }
    true
}

fn for_c_compiler(text: &str) -> bool {
    let is_allowed = |word: &str| {
        C_COMPILER.contains(&word)
            || word.strip_prefix("-D").is_some_and(|definition| definition.split('=').all(is_word))
            || word
                .strip_prefix("-l")
                .is_some_and(|name| name == "stdc++" || is_word(name) && name != "to_library")
    };
    split(text).is_some_and(|words| words.into_iter().all(is_allowed))
}

/// Splits as Go's `cmd/internal/quoted` does: a quote counts only at the start of a word.
fn split(mut text: &str) -> Option<Vec<&str>> {
    let mut words = Vec::new();
    loop {
        text = text.trim_start_matches(SPACES);
        let (word, rest) = match text.chars().next() {
            None => return Some(words),
            Some(quote @ ('"' | '\'')) => text[1..].split_once(quote)?,
            Some(_) => text.split_once(SPACES).unwrap_or((text, "")),
        };
        words.push(word);
        text = rest;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn allows(setting: &str) -> bool {
        let (name, value) = setting.split_once('=').unwrap();
        is_allowed(name, value)
    }

    #[test]
    fn the_settings_of_usual_releases_are_allowed() {
        for setting in [
            "-ldflags= -s -w -buildid= -X 'main.date=1 May -0700' -X=main.by=a@b -B gobuildid",
            "-ldflags=-linkmode external -extldflags \"-static -lm\"",
            "-ldflags=all=--extldflags='-static'",
            "-gcflags=all=-N -l -B -trimpath=/src",
            "-tags=netgo,go1.22",
            "CGO_CFLAGS=-O2 -g -D_FORTIFY_SOURCE=2",
            "CGO_LDFLAGS=",
            "GOTOOLCHAIN=go1.24rc1",
        ] {
            assert!(allows(setting), "{setting}");
        }
    }

    #[test]
    fn no_setting_names_a_program_or_a_file() {
        for option in
            ["-B x", "-Bx", "-wrapper x", "-specs=x", "-Wl,-plugin,x", "-l:x", "-l x", "-D @x", "@x", "x.o"]
        {
            for name in ["CGO_CFLAGS", "CGO_CPPFLAGS", "CGO_CXXFLAGS", "CGO_LDFLAGS"] {
                assert!(!is_allowed(name, option), "{name}={option}");
            }
            assert!(!allows(&format!("-ldflags=-extldflags '-g {option}'")), "{option}");
        }
        for setting in [
            "-ldflags=--extld x",
            "-ldflags=all=-extar=x",
            "-ldflags=-X @x",
            "-ldflags=-X 'a=b'-extld=x",
            "-ldflags=-s x.a",
            "-ldflags=-X",
            "-gcflags=-importcfg=x",
            "-asmflags=-I x",
            "-tags=a -toolexec=x",
            "GOFIPS140=../x",
            "GOTOOLCHAIN=go1.22.1/../x",
            "GOTOOLCHAIN=go1.22.1+path",
        ] {
            assert!(!allows(setting), "{setting}");
        }
    }

    #[test]
    fn no_sequence_of_pieces_hides_an_option_after_it() {
        const PIECES: [&str; 10] = ["", " ", "'", "\"", "=", "-X", "-s", "-extldflags", "all", "é"];
        for number in 0..100_000 {
            let text = [1, 10, 100, 1000, 10_000].map(|place| PIECES[number / place % 10]).concat();
            assert!(!is_allowed("-ldflags", &format!("{text} -extld=x")), "{text}");
        }
    }
}

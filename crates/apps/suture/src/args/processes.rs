//! `--pid`, `--name` and `--unit`: the options that select processes.

use std::path::PathBuf;

use clap::Args;
use suture_host::processes::Selection;

/// Processes by their ids, names or systemd units. [`suture_host::processes`] looks them up.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct ProcessArgs {
    /// The process with this id. Repeat it, or separate several ids by commas
    #[arg(long, value_name = "PID", value_parser = ids)]
    pub(crate) pid: Vec<Ids>,

    /// All processes with this name, or whose program file has it, such as nginx
    #[arg(long, value_name = "NAME")]
    pub(crate) name: Vec<String>,

    /// All processes of this systemd unit, such as nginx.service
    #[arg(long, value_name = "UNIT")]
    pub(crate) unit: Vec<String>,
}

impl ProcessArgs {
    /// The selection that the options describe.
    pub(crate) fn selection(&self) -> Selection {
        Selection {
            pids: self.pid.iter().flat_map(|ids| ids.0.iter().copied()).collect(),
            names: self.name.clone(),
            units: self.unit.clone(),
        }
    }
}

/// The ids in one value of `--pid`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Ids(pub(crate) Vec<i32>);

/// A word that names no file is more likely meant as a process.
pub(super) fn further_delta(word: &str) -> Result<PathBuf, String> {
    let option = if word.bytes().all(|byte| byte.is_ascii_digit()) { "--pid" } else { "--name" };
    let hint =
        || format!("there is no such file; to choose processes, write `{option} {}`", word.escape_debug());
    Some(PathBuf::from(word)).filter(|path| path.exists()).ok_or_else(hint)
}

/// Parses ids separated by commas, or by spaces as `pidof` prints them.
fn ids(text: &str) -> Result<Ids, String> {
    let words = text.split(|c: char| c == ',' || c.is_whitespace()).filter(|word| !word.is_empty());
    let ids = words.map(id).collect::<Result<Vec<_>, _>>()?;
    if ids.is_empty() { Err("it has no process id".to_owned()) } else { Ok(Ids(ids)) }
}

fn id(word: &str) -> Result<i32, String> {
    let is_number = word.trim_start_matches(['-', '+']).bytes().all(|byte| byte.is_ascii_digit());
    match word.parse() {
        Ok(id) if id > 0 => Ok(id),
        _ if is_number => Err("no process can have this id".to_owned()),
        _ => Err(format!(
            "a process id is a number; `--name {}` selects all processes of that name",
            word.escape_debug()
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_read_as_pidof_prints_them() {
        for text in ["1,20", "1 20\n", " 1, 20,"] {
            assert_eq!(ids(text), Ok(Ids(vec![1, 20])), "{text:?}");
        }
    }

    #[test]
    fn a_name_is_answered_with_the_option_for_names() {
        assert!(ids("nginx").unwrap_err().contains("`--name nginx`"));
        for text in ["", ",", "0", "-1", "99999999999"] {
            assert!(!ids(text).unwrap_err().contains("--name"), "{text:?}");
        }
    }
}

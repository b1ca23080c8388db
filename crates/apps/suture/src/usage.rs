//! Handles clap's errors: invalid command lines, and `suture help TOPIC`, which clap treats as one.

use std::ffi::OsString;

use clap::ColorChoice;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use serde::Serialize;
use suture_host::Failure;

use suture_text::page::Look;

use crate::console::Console;
use crate::exit::Exit;
use crate::topics::{self, Topic};

/// Commands that choose processes by options.
const FOR_PROCESSES: [&str; 5] = ["apply", "toggle", "revert", "ps", "build"];

/// Prints help, the version or a usage error. `--json` is honoured even if parsing failed, so that
/// errors also give exactly one document.
pub(crate) fn explain(mut error: clap::Error) -> Exit {
    if matches!(error.kind(), ErrorKind::DisplayHelp | ErrorKind::DisplayVersion) {
        // The reader may have closed the pipe.
        let _ = error.print();
        return Exit::Done;
    }
    let arguments: Vec<OsString> = std::env::args_os().skip(1).take_while(|arg| arg != "--").collect();
    let is_json = arguments.iter().any(|arg| arg == "--json");
    if let (ErrorKind::InvalidSubcommand, Some(topic)) = (error.kind(), topics::asked(&arguments)) {
        return explain_topic(topic, &Console::new(is_json, ColorChoice::Auto));
    }
    let tip = tip(&error, &arguments);
    if is_json {
        let text = error.to_string();
        let paragraph = text.lines().take_while(|line| !line.is_empty()).map(str::trim);
        let what = paragraph.collect::<Vec<_>>().join(" ").trim_start_matches("error: ").to_owned();
        let help = tip.unwrap_or_else(|| "`suture --help` shows the commands and their options".to_owned());
        return Console::new(true, ColorChoice::Auto).fail(&Failure::usage(what).help(help));
    }
    if let Some(tip) = tip {
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
    let _ = error.print();
    Exit::Usage
}

#[derive(Serialize)]
struct Document {
    schema: u32,
    topic: &'static str,
    text: String,
}

fn explain_topic(topic: &Topic, console: &Console) -> Exit {
    let document = Document { schema: 1, topic: topic.name, text: topic.text(Look::default()) };
    match console.answer(&document, |look| topic.text(*look)) {
        Ok(()) => Exit::Done,
        Err(failure) => console.fail(&failure),
    }
}

/// Suggests `--pid` or `--name` for a stray argument, or `suture help` for an unknown topic.
fn tip(error: &clap::Error, arguments: &[OsString]) -> Option<String> {
    if error.kind() == ErrorKind::InvalidSubcommand && arguments.iter().any(|word| word == "help") {
        return Some("`suture help` lists commands and topics".to_owned());
    }
    let is_for_processes = arguments.iter().any(|word| FOR_PROCESSES.iter().any(|name| word == *name));
    let Some(ContextValue::String(word)) = error.get(ContextKind::InvalidArg) else { return None };
    if error.kind() != ErrorKind::UnknownArgument || !is_for_processes || word.starts_with('-') {
        return None;
    }
    let option = if word.bytes().all(|byte| byte.is_ascii_digit()) { "--pid" } else { "--name" };
    Some(format!("to choose processes, write `{option} {}`", word.escape_debug()))
}

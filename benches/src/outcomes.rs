//! Reads how a command has ended.

use std::process::Output;

use crate::Failure;

/// Its standard output, if it has ended with one of these codes.
pub(crate) fn ended(output: Output, codes: &[i32]) -> Result<String, Failure> {
    let [said, complaint] =
        [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    if output.status.code().is_some_and(|code| codes.contains(&code)) {
        Ok(said)
    } else {
        Err((complaint + &said).into())
    }
}

pub(crate) const NOT_PROTECTED: &str = "; not protected";

/// The end of a row, from the last `apply`: whether old state was found or is unknown.
pub(crate) fn old_state(output: &Output) -> &'static str {
    match output.status.code() {
        Some(6) => NOT_PROTECTED,
        _ if String::from_utf8_lossy(&output.stdout).contains("it is unknown whether") => "; unknown",
        _ => "",
    }
}

//! Carries the commands of the target file to the demo, which owns all processes of the site.
//!
//! The demo is also that command: started under the name [`PROGRAM`], it sends its arguments to a socket
//! in its working directory.

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::process::ExitCode;

use crate::Failure;

pub(super) const PROGRAM: &str = "site";
const SOCKET: &str = "site.sock";

/// Whether the answer is yes, and the lines to print.
pub(super) type Answer = Result<(bool, Vec<String>), Failure>;

/// Runs the command, if the demo was started as that. Its exit code is 0 for yes, 1 for no, and 2 for an error.
pub(crate) fn forward() -> Option<ExitCode> {
    let mut arguments = std::env::args();
    (Path::new(&arguments.next()?).file_name()? == PROGRAM).then_some(())?;
    let answer = UnixStream::connect(SOCKET).and_then(|mut stream| {
        writeln!(stream, "{}", arguments.collect::<Vec<_>>().join(" "))?;
        io::read_to_string(stream)
    });
    let answer = answer.unwrap_or_else(|error| format!("2 the site doesn't answer: {error}"));
    let (code, text) = answer.split_once(' ').unwrap_or(("2", "the site has ended"));
    let code = code.parse().unwrap_or(2);
    if code == 2 {
        eprintln!("{text}");
    } else {
        println!("{text}");
    }
    Some(ExitCode::from(code))
}

pub(super) struct Control(UnixListener);

impl Control {
    pub(super) fn listen(directory: &Path) -> io::Result<Self> {
        let listener = UnixListener::bind(directory.join(SOCKET))?;
        listener.set_nonblocking(true)?;
        Ok(Self(listener))
    }

    /// Answers the commands that wait.
    pub(super) fn serve(&self, mut carry_out: impl FnMut(&[&str]) -> Answer) -> io::Result<()> {
        while let Ok((mut stream, _)) = self.0.accept() {
            let mut line = String::new();
            BufReader::new(&stream).read_line(&mut line)?;
            let answer = match carry_out(&line.split_whitespace().collect::<Vec<_>>()) {
                Ok((is_yes, lines)) => format!("{} {}", u8::from(!is_yes), lines.join("\n")),
                Err(why) => format!("2 {why}"),
            };
            // The drill ends a command that takes too long.
            let _ = stream.write_all(answer.as_bytes());
        }
        Ok(())
    }
}

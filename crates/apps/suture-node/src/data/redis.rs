//! The checkpoint of redis and Valkey: `BGSAVE`, wait, and copy the file.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use suture_os::command::{self, Leftovers};

use super::Attempt;

const ASK_EVERY: Duration = Duration::from_millis(100);
/// How a dump begins. Valkey has its own word from version 9 on.
const MAGICS: [&[u8]; 2] = [b"REDIS", b"VALKEY"];
/// That word and the version of the format, in bytes.
const HEADER_LEN: usize = 9;

struct Redis<'a> {
    client: &'a [String],
    deadline: Instant,
}

pub(super) fn save(client: &[String], file: Option<&Path>, copy: &Path, timeout: Duration) -> Attempt<()> {
    let redis = Redis { client, deadline: Instant::now() + timeout };
    let file = match file {
        Some(file) => file.to_owned(),
        None => redis.setting("dir")?.join(redis.setting("dbfilename")?),
    };
    // A save that runs already may lack the latest writes.
    let is_busy = |answer: &str| answer.contains("in progress") || answer.contains("child process is active");
    let answer = redis.ask_while(&["BGSAVE"], is_busy)?;
    if !answer.contains("Background saving started") {
        return Err(format!("redis answers BGSAVE with `{}`", answer.trim().escape_debug()).into());
    }
    let info = redis.ask_while(&["INFO", "persistence"], |info| info.contains("rdb_bgsave_in_progress:1"))?;
    if !info.contains("rdb_last_bgsave_status:ok") {
        return Err("redis could not save; its log says why".into());
    }
    Ok(copy_dump(&file, copy).map_err(|why| format!("`{}` can't be copied: {why}", file.display()))?)
}

/// Redis names the file, and the agent may read more than redis. So only a dump is copied.
fn copy_dump(file: &Path, copy: &Path) -> Attempt<()> {
    if !file.metadata()?.is_file() {
        return Err("it is not a file".into());
    }
    let (mut dump, mut magic) = (File::open(file)?, [0; HEADER_LEN]);
    dump.read_exact(&mut magic)?;
    if !MAGICS.iter().any(|known| magic.starts_with(known)) {
        return Err("it is not a dump of redis or Valkey".into());
    }
    io::copy(&mut magic.chain(dump), &mut File::create(copy)?)?;
    Ok(())
}

impl Redis<'_> {
    fn ask_while(&self, words: &[&str], is_busy: impl Fn(&str) -> bool) -> Attempt<String> {
        loop {
            let left = self
                .deadline
                .checked_duration_since(Instant::now())
                .ok_or("redis has not saved within `timeout`")?;
            let mut client = command::of_words(self.client)?;
            client.args(words);
            let answer = command::succeed(&mut client, left, Leftovers::Kill);
            let answer = answer.map_err(|why| format!("the client of redis {why}"))?.stdout.text();
            if !is_busy(&answer) {
                return Ok(answer);
            }
            std::thread::sleep(ASK_EVERY);
        }
    }

    fn setting(&self, name: &str) -> Attempt<PathBuf> {
        let answer = self.ask_while(&["CONFIG", "GET", name], |_| false)?;
        match answer.lines().collect::<Vec<_>>()[..] {
            [key, value] if key == name => Ok(value.into()),
            _ => Err(format!(
                "redis answers CONFIG GET with `{}`; correct `client`, or name the dump with `file`",
                answer.trim().escape_debug()
            )
            .into()),
        }
    }
}

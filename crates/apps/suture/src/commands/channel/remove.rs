//! `suture channel remove`: removes a bundle or an unpublished trust policy.

use jiff::Timestamp;
use serde::Serialize;
use suture_channel::name::Kind;
use suture_channel::{ChannelDir, Held, RemovalResult, Removed};
use suture_host::Failure;
use suture_host::audit::Act;

use super::{failure, record};
use crate::args::channel::RemoveArgs;
use crate::console::Console;
use crate::exit::Exit;

#[derive(Serialize)]
struct Document {
    schema: u32,
    /// The names of the removed targets.
    removed: Vec<String>,
    /// The removed targets that stay public until the next publication.
    public_until_published: Vec<String>,
    /// The removed targets that are no longer listed, but still served from an earlier publication.
    served: Vec<String>,
    /// Embargoes that still hold.
    held: Vec<HeldDocument>,
    /// The target names of the embargoes that ended.
    ended: Vec<String>,
}

#[derive(Serialize)]
struct HeldDocument {
    /// The name in the channel.
    name: String,
    until: Timestamp,
}

pub(super) fn run(args: &RemoveArgs, act: &Act, console: &Console) -> Result<Exit, Failure> {
    let channel_dir = ChannelDir::new(&args.directory);
    record::channel(act, &channel_dir);
    act.flag("early", args.early);
    let taken = match &args.name {
        Some(name) => suture_channel::remove(&channel_dir, name, args.early)
            .map_err(|error| failure(format!("`{}` was not taken out", name.escape_debug()), &error))?,
        None => suture_channel::remove_policy(&channel_dir)
            .map(|files| RemovalResult { files, ..RemovalResult::default() })
            .map_err(|error| failure("the trust policy was not taken out", &error))?,
    };
    record::taken_out(act, &taken.files);
    record::ended(act, &taken.ended);
    let names = |files: &mut dyn Iterator<Item = &Removed>| files.map(|file| file.name.clone()).collect();
    let target = |opaque: &String| Kind::Sealed(opaque.clone()).target();
    let held = |held: &Held| HeldDocument { name: target(&held.opaque), until: held.until };
    let document = Document {
        schema: 1,
        removed: names(&mut taken.files.iter()),
        public_until_published: names(&mut taken.files.iter().filter(|file| file.is_public)),
        served: names(&mut taken.files.iter().filter(|file| file.is_served)),
        held: taken.held.iter().map(held).collect(),
        ended: taken.ended.iter().map(target).collect(),
    };
    console.answer(&document, |_| text(&taken.files, &document, args.policy))?;
    Ok(Exit::Done)
}

fn text(removed: &[Removed], document: &Document, is_policy: bool) -> String {
    let line = |file: &Removed| match (file.is_public, is_policy) {
        (false, _) if file.is_served => format!(
            "taken out  {}, which was public once: its file is served until it is removed from public/targets\n",
            file.name
        ),
        (false, _) => format!("taken out  {}, which was not public\n", file.name),
        (true, false) => {
            format!("taken out  {}, public until the next `suture channel publish`\n", file.name)
        }
        (true, true) => format!("taken out  {}, which is public as it was before\n", file.name),
    };
    let again = is_policy.then(|| "the trust policy is reset to its published state\n".to_owned());
    let held = document.held.iter().map(|held| {
        let HeldDocument { name, until } = held;
        format!("held       {name}: its embargo holds until {until}, and only --early ends it sooner\n")
    });
    let ended = document.ended.iter().map(|name| format!("ended      {name}: it is under embargo no more\n"));
    removed.iter().map(line).chain(again).chain(held).chain(ended).collect()
}

//! Tells the patches in processes their point of activation, and asks the members where they are.

use suture_activation::Reply;
use suture_agent::member::{Answers, Telling};
use suture_host::engine::engine;
use suture_signals::groups;

/// The processes are told first: one that waits for its point may answer nothing else.
pub(crate) fn tell(telling: &Telling) -> Answers {
    let heeded: Vec<_> =
        telling.pids.iter().map(|pid| engine().tell(*pid, &telling.ids, telling.told()).ok()).collect();
    let answer = |member| {
        let position =
            groups::position(member, telling.unit).map_err(|why| format!("the member can't be asked: {why}"));
        vec![position.map(|position| Reply::Standing(telling.standing(position, &heeded)))]
    };
    telling.members.iter().map(answer).collect()
}

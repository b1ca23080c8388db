//! Takes over the changes of the trust root that two of its commanders have signed.

use std::time::Duration;

use suture_host::trust::{amendments, trust_dir};

use super::{Link, Retry};

pub(super) fn keep(link: &Link) {
    let (mut followed, mut retry) = (None, Retry::default());
    loop {
        // They are read again now and then, because a key may not have been valid by a wrong clock.
        let shared = link.wait(Duration::from_hours(1), |shared| {
            shared.machine().patches.is_some() && shared.amendments != followed
        });
        let (count, named) = (
            shared.amendments.filter(|_| shared.machine().patches.is_some()),
            shared.machine().trust.clone(),
        );
        drop(shared);
        let follow = |directory: std::path::PathBuf| {
            let acts = link.client().amendments().map_err(|error| error.message)?;
            amendments::follow(&directory, &link.fleet_id, &acts).map_err(|failure| failure.in_one_line())
        };
        let result = count.and(trust_dir::find(named.as_deref())).map_or(Ok(false), follow);
        link.problem(
            "trust",
            result.as_ref().err().map(|why| format!("the trust root can't be brought up to date: {why}")),
        );
        match result {
            Ok(has_changed) => {
                (followed, retry) = (count, Retry::default());
                if has_changed {
                    tracing::info!("two commanders have changed the trust root");
                }
            }
            Err(_) => std::thread::sleep(retry.delay()),
        }
    }
}

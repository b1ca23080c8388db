//! What an agent reads.

use std::time::Duration;

use suture_agent::member::{Assignments, Event, Member};
use suture_agent::{Agent, Settings, Source};

/// Settings with a server never allow unverified bundles. Stored orders name no paths, and can be resumed.
///
/// # Panics
/// A property doesn't hold.
pub fn texts(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    if let Ok(settings) = Settings::parse(&text) {
        assert!(!(settings.unverified && matches!(settings.source, Source::Server(_))));
    }
    let is_on = |digest: &str| {
        assert!(digest.bytes().all(|byte| byte.is_ascii_hexdigit()));
        true
    };
    if let Ok(assignments) = Assignments::parse(&text, "fleet", is_on) {
        let mut agent = Agent::default();
        let mut member = Member::new(assignments, &mut agent);
        member.step(&mut agent, Event::Surveyed, Duration::ZERO);
        assert!(member.report(&agent).is_some());
        assert!(Assignments::parse(&member.assignments().to_json(), "fleet", is_on).is_ok());
    }
}

//! Reads the dates of mail. Comments could nest until the stack overflowed.

use time::OffsetDateTime;
use time::format_description::well_known::Rfc2822;

pub struct Service;

impl Service {
    pub fn start() -> Self {
        Self
    }

    pub fn serve(&mut self, number: u64) {
        assert_eq!(
            second(&format!("(sent) 5 Mar 2024 10:20:{:02} +0100", number % 60)),
            Some((number % 60) as u8)
        );
    }
}

fn second(date: &str) -> Option<u8> {
    Some(OffsetDateTime::parse(date, &Rfc2822).ok()?.second())
}

pub fn probe() -> String {
    format!("{:?}", second(&format!("{}{} 5 Mar 2024 10:20:30 +0100", "(".repeat(500), ")".repeat(500))))
}

//! Says from the records of the log when each scheduled drill is due.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use croner::parser::{CronParser, Year};
use croner::{CivilDate, CivilDateTime, CivilTime, CronDateTime, CronError, Resolution, Weekday};
use jiff::civil::DateTime;
use jiff::tz::{AmbiguousOffset, TimeZoneDatabase};
use jiff::{SignedDuration, Timestamp, ZonedDateTime};
use serde::{Deserialize, Serialize};
use suture_fleet_api::act::Command;
use suture_fleet_api::drill::Schedule;
use suture_fleet_api::record::Record;
use suture_text::page::clean;

use crate::file::check_name;
use crate::trend::is_finished;

const SCHEDULES_MAX: usize = 100;
const TEXT_BYTES_MAX: usize = 100;

/// The schedules of a fleet.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Calendar {
    #[serde(skip, default = "TimeZoneDatabase::none")]
    zones: TimeZoneDatabase,
    appointments: BTreeMap<String, Appointment>,
}

/// The next drill of one scenario.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Appointment {
    /// As it was stored.
    #[serde(flatten)]
    pub schedule: Schedule,
    /// Its first time after it was stored and after the last finished drill. Absent if this
    /// machine doesn't know the zone.
    pub due: Option<Timestamp>,
    /// Whether the server has said that it is overdue.
    pub is_reminded: bool,
}

impl Appointment {
    /// Whether its time has come.
    pub fn is_due(&self, now: Timestamp) -> bool {
        self.due.is_some_and(|due| due <= now)
    }

    /// Whether its grace has passed too.
    pub fn is_overdue(&self, now: Timestamp) -> bool {
        self.due.is_some_and(|due| now.duration_since(due).as_secs() >= i64::from(self.schedule.grace))
            && self.is_due(now)
    }
}

impl Calendar {
    /// A calendar without schedules.
    pub fn new(zones: TimeZoneDatabase) -> Self {
        Self { zones, appointments: BTreeMap::new() }
    }

    /// Gives a deserialized calendar its time zones.
    pub fn set_zones(&mut self, zones: TimeZoneDatabase) {
        self.zones = zones;
    }

    /// By the name of the scenario.
    pub fn appointments(&self) -> &BTreeMap<String, Appointment> {
        &self.appointments
    }

    /// Checks a request to store a schedule, or to remove one.
    pub fn check(&self, scenario: &str, schedule: Option<&Schedule>, now: Timestamp) -> Result<(), String> {
        check_name(scenario)?;
        match (schedule, self.appointments.contains_key(scenario)) {
            (None, true) => Ok(()),
            (None, false) => Err(format!("{scenario} has no schedule; `suture drill list` shows them")),
            (Some(_), false) if self.appointments.len() >= SCHEDULES_MAX => {
                Err(format!("the fleet has {SCHEDULES_MAX} schedules; remove one first"))
            }
            (Some(schedule), _) => next_time(schedule, now, &self.zones).map(drop),
        }
    }

    /// Takes the next record of the log.
    pub fn apply(&mut self, at: Timestamp, record: &Record) {
        let (scenario, schedule) = match record {
            Record::Acted { act, .. } => match &act.command {
                Command::ScheduleDrill { scenario, schedule } => (scenario, schedule.clone()),
                Command::ReportDrill(report) if is_finished(report.outcome) => (
                    &report.scenario,
                    self.appointments.get(&report.scenario).map(|own| own.schedule.clone()),
                ),
                _ => return,
            },
            Record::DrillOverdue { scenario, .. } => {
                self.appointments.entry(scenario.clone()).and_modify(|own| own.is_reminded = true);
                return;
            }
            _ => return,
        };
        self.appointments.remove(scenario);
        if let Some(schedule) = schedule {
            let due = next_time(&schedule, at, &self.zones).ok();
            self.appointments.insert(scenario.clone(), Appointment { schedule, due, is_reminded: false });
        }
    }

    /// The reminders that the server has yet to record.
    pub fn reminders(&self, now: Timestamp) -> Vec<Record> {
        let overdue = self.appointments.iter().filter(|(_, own)| !own.is_reminded && own.is_overdue(now));
        overdue
            .filter_map(|(name, own)| Some(Record::DrillOverdue { scenario: name.clone(), due: own.due? }))
            .collect()
    }
}

/// The first time of `schedule` that is later than `after`.
pub fn next_time(
    schedule: &Schedule,
    after: Timestamp,
    zones: &TimeZoneDatabase,
) -> Result<Timestamp, String> {
    if schedule.cron.len().max(schedule.zone.len()) > TEXT_BYTES_MAX {
        return Err(format!("the cron expression or zone is longer than {TEXT_BYTES_MAX} bytes; shorten it"));
    }
    let (text, zone) = (clean(&schedule.cron), clean(&schedule.zone));
    let cron =
        CronParser::builder().year(Year::Disallowed).build().parse(&schedule.cron).map_err(|error| {
            let why = clean(error.to_string().trim_end_matches('.'));
            format!("`{text}` is not a cron expression ({why}); write for example \"0 9 * * MON\"")
        })?;
    let zone = suture_rollout::time_zone(&schedule.zone, zones).ok_or_else(|| {
        format!("the time zone `{zone}` is unknown; write for example Europe/Berlin or UTC")
    })?;
    let second = Timestamp::from_second(after.as_second()).unwrap_or(after);
    let next = cron.find_next_occurrence(&Moment(second.to_zoned_datetime(zone)), false);
    next.map(|moment| moment.0.timestamp()).map_err(|_| format!("`{text}` never comes; check day and month"))
}

/// croner's own support is for another major version of jiff.
#[derive(Clone)]
struct Moment(ZonedDateTime);

impl CronDateTime for Moment {
    fn to_civil(&self) -> CivilDateTime {
        let own = &self.0;
        CivilDateTime::new(
            CivilDate::from_parts_unchecked(own.year().into(), own.month() as u32, own.day() as u32),
            CivilTime::from_parts_unchecked(own.hour() as u32, own.minute() as u32, own.second() as u32),
        )
    }

    fn civil_weekday(&self) -> Weekday {
        Weekday::from_days_from_sunday(self.0.weekday().to_sunday_zero_offset() as u32)
    }

    fn resolve_civil(&self, civil: CivilDateTime) -> Result<Resolution<Self>, CronError> {
        let [month, day, hour, minute, second] =
            [civil.month(), civil.day(), civil.hour(), civil.minute(), civil.second()].map(|part| part as i8);
        let resolve = || -> Result<_, jiff::Error> {
            let time = DateTime::new(civil.year() as i16, month, day, hour, minute, second, 0)?;
            let time = self.0.time_zone().to_ambiguous_zoned_datetime(time);
            Ok(match time.offset() {
                AmbiguousOffset::Gap { .. } => Resolution::Gap,
                AmbiguousOffset::Unambiguous { .. } => Resolution::Single(Self(time.earlier()?)),
                AmbiguousOffset::Fold { .. } => {
                    Resolution::Ambiguous(Self(time.clone().earlier()?), Self(time.later()?))
                }
            })
        };
        resolve().map_err(|_| CronError::InvalidDate)
    }

    fn checked_add_seconds(&self, seconds: i64) -> Option<Self> {
        self.0.checked_add(SignedDuration::from_secs(seconds)).ok().map(Self)
    }

    fn cmp_instant(&self, other: &Self) -> Ordering {
        self.0.timestamp().cmp(&other.0.timestamp())
    }
}

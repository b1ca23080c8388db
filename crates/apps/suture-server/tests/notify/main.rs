//! Notifications, as Python's HTTP server and aiosmtpd receive them.

mod formats;
mod receiver;

use serde_json::json;
use suture_fleet_api::record::{Record, RolloutRecord};
use suture_fleet_api::view::LogLine;
use suture_rollout::{Event, Term};
use suture_server::notify::{Notifier, Settings};

use receiver::{Receiver, SECRET};

fn open(settings: &str) -> Result<Notifier, String> {
    let settings: Settings = toml::from_str(settings).map_err(|error| error.message().to_owned())?;
    assert!(!format!("{settings:?}").contains("hidden"));
    settings.open().map_err(|error| error.to_string())
}

fn line(record: &Record) -> LogLine {
    record.line(7, "2026-01-02T03:04:05Z".parse().unwrap()).unwrap()
}

fn event(event: Event) -> LogLine {
    line(&Record::Rollout("web-fix".into(), RolloutRecord::Event(event)))
}

fn send(settings: &str) -> Result<(), String> {
    open(settings)?.send("f1", &event(Event::StageStarted(0))).map_err(|error| error.to_string())
}

#[track_caller]
fn assert_fails<T>(outcome: Result<T, String>, expected: &str) {
    let error = outcome.err().expect(expected);
    assert!(error.contains(expected) && !error.contains("hidden"), "{error}");
}

/// A receiver with a certificate for `name`, and settings that trust it.
fn with_tls(protocol: &str, name: &str) -> (Receiver, String) {
    let made = rcgen::generate_simple_self_signed([name.to_owned()]).unwrap();
    let receiver = Receiver::start(
        protocol,
        &[("cert.pem", &made.cert.pem()), ("key.pem", &made.signing_key.serialize_pem())],
    );
    let settings =
        format!("{}ca_file = '{}'\n", receiver.settings, receiver.write("ca.pem", &made.cert.pem()));
    (receiver, settings)
}

#[test]
fn a_webhook_keeps_its_id_until_it_is_accepted() {
    let receiver = Receiver::start("http", &[]);
    for status in [503, 307] {
        receiver.answer(status);
        assert_fails(send(&receiver.settings), &format!("it answered {status}"));
    }
    receiver.answer(204);
    send(&receiver.settings).unwrap();
    let id = &receiver.refused()[0]["id"];
    let data = json!({ "fleet": "f1", "index": 7, "rollout": "web-fix", "text": "stage 1 began" });
    assert_eq!(
        receiver.received(),
        [json!({ "id": id, "type": "rollout.stage", "timestamp": "2026-01-02T03:04:05Z", "data": data })]
    );

    // Another entry has the same index after a fail-over.
    open(&receiver.settings).unwrap().send("f1", &event(Event::Completed)).unwrap();
    assert_ne!(&receiver.received()[1]["id"], id);
}

#[test]
fn a_secret_changes_without_a_restart() {
    let receiver = Receiver::start("http", &[]);
    let (notifier, new) = (open(&receiver.settings).unwrap(), "A".repeat(32));
    receiver.write("secret", &format!("\u{feff}{new}\r\n{SECRET}\r\n"));
    notifier.send("f1", &event(Event::Completed)).unwrap();
    receiver.write("secret", &new);
    assert!(notifier.send("f1", &event(Event::Completed)).unwrap_err().to_string().contains("401"));
}

#[test]
fn tls_is_verified_and_never_left_out() {
    for protocol in ["https", "starttls", "tls"] {
        let (receiver, trusting) = with_tls(protocol, "127.0.0.1");
        assert_fails(send(&receiver.settings), "certificate");
        send(&trusting).unwrap();
        assert_eq!(receiver.received().len(), 1);
        receiver.write("ca.pem", "nothing");
        assert_fails(open(&trusting), "no certificate");
        assert_fails(send(&with_tls(protocol, "other.example").1), "not valid for name");
    }
    assert_fails(send(&Receiver::start("plain", &[]).settings.replace("security = 'plain'", "")), "STARTTLS");
}

#[test]
fn mail_logs_in_with_the_password_from_a_file() {
    for security in ["starttls", "tls"] {
        let (receiver, settings) = with_tls(security, "127.0.0.1");
        let with = |password| {
            format!("{settings}user = 'suture'\npassword_file = '{}'", receiver.write("password", password))
        };
        assert_fails(send(&with("hidden")), "535");
        send(&with("correct horse\r\n")).unwrap();
        assert_eq!(receiver.received()[0]["login"], true);
    }
}

#[test]
fn mail_keeps_its_id_and_text_stays_text() {
    let receiver = Receiver::start("plain", &[]);
    receiver.answer(451);
    assert_fails(send(&receiver.settings), "451");
    receiver.answer(250);
    send(&receiver.settings).unwrap();
    let mail = &receiver.received()[0];
    assert_eq!(mail["Subject"], "[Suture] web-fix: stage 1 began");
    assert_eq!(mail["Message-ID"].as_str().unwrap(), receiver.refused()[0]["Message-ID"]);

    let text = format!("=?utf-8?q?=1B?= \r\nBcc: eve@example.org\r\n.\r\n\x1b[2J{}", "é".repeat(100_000));
    open(&receiver.settings).unwrap().send("f1", &LogLine { text, ..event(Event::Completed) }).unwrap();
    let mail = &receiver.received()[1];
    assert_eq!(mail["recipients"], json!(["ann@example.org", "bob@example.org"]));
    for part in ["Subject", "body"].map(|key| mail[key].as_str().unwrap()) {
        assert!(
            part.contains("\\u{a}Bcc: eve") && part.contains("éé...") && !part.contains('\x1b'),
            "{part}"
        );
    }
}

#[test]
fn mail_greets_with_the_name_in_the_settings() {
    let receiver = Receiver::start("plain", &[]);
    for (index, (name, sent)) in
        [("suture.example.org", "suture.example.org"), ("192.0.2.1", "[192.0.2.1]")].into_iter().enumerate()
    {
        send(&format!("{}greeting = '{name}'", receiver.settings)).unwrap();
        assert_eq!(receiver.received()[index]["greeting"], sent);
    }
}

#[test]
fn a_receiver_gets_what_it_asks_for() {
    let receiver = Receiver::start("http", &[]);
    let lines = [
        event(Event::StageStarted(0)),
        event(Event::GateRecovered("errors".into())),
        line(&Record::EntriesLost("a".into(), Term::default())),
        event(Event::RollbackFinished),
        LogLine { kind: "operator.roll-back".into(), ..event(Event::Completed) },
        line(&Record::Restored("a".into())),
        line(&Record::Led { server: "a".into(), term: Term::default() }),
        line(&Record::Refused { by: None, command: "start".into(), rollout: None, why: "no".into() }),
    ];
    let with = |filter: &str| open(&format!("{}{filter}", receiver.settings)).unwrap();
    let wanted = |filter: &str| -> Vec<_> {
        (0..lines.len()).filter(|&index| with(filter).wants(&lines[index])).collect()
    };
    for (index, topic) in
        "stages verdicts alarms rollbacks decisions nodes administration refusals".split(' ').enumerate()
    {
        assert_eq!(wanted(&format!("events = ['{topic}']")), [index]);
    }
    assert_eq!(wanted(""), [0, 1, 2, 3, 4]);
    assert_eq!(wanted("rollouts = ['web-*']"), [0, 1, 2, 3, 4]);
    assert_eq!(wanted("rollouts = ['db-*']"), [2]);
    assert_eq!(with("events = ['stages', 'nodes']").id(), with("events = ['nodes', 'stages']").id());
    assert_ne!(with("events = ['stages']").id(), with("").id());
    assert!(!with("").id().contains("hidden"));
}

#[test]
fn wrong_settings_are_refused() {
    let receiver = Receiver::start("http", &[]);
    let (hook, mail) =
        (&receiver.settings, "kind = 'smtp'\nhost = 'mx'\nfrom = 'a@example.org'\nto = ['b@example.org']\n");
    receiver.write("short", "hiddenAA");
    for (settings, expected) in [
        (format!("{hook}event = ['stages']"), "unknown field `event`"),
        (format!("{hook}events = ['stage']"), "`stages`"),
        (format!("{hook}events = []"), "`events` is empty"),
        (format!("{hook}rollouts = ['[']"), "`rollouts`"),
        (hook.replace("http:", "ftp:"), "`url` must"),
        (hook.replace("/secret", "/short"), "at least 24 bytes"),
        (hook.replace("/secret", "/missing"), "missing`: No such file"),
        (mail.replace("mx", "mx:25"), "`port`"),
        (mail.replace("b@", "b"), "not a mail address"),
        (mail.replace("'b@example.org'", ""), "at least one"),
        (format!("{mail}greeting = \"a\\r\\nRSET\""), "`greeting`"),
        (format!("{mail}user = 'me'"), "`password_file`"),
        (format!("{mail}user = 'me'\npassword_file = 'p'\nsecurity = 'plain'"), "a password needs"),
    ] {
        assert_fails(open(&settings), expected);
    }
}

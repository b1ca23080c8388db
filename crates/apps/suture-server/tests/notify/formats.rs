//! The formats of Slack and of Alertmanager.

use std::net::TcpListener;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use serde_json::Value;
use suture_fleet_api::view::LogLine;
use suture_rollout::Event;

use crate::receiver::Receiver;
use crate::{event, open};

fn proposal() -> LogLine {
    LogLine { kind: "operator.propose".into(), text: "<!channel> & more".into(), ..event(Event::Completed) }
}

#[test]
fn slack_gets_text_that_stays_text() {
    let receiver = Receiver::start("http", &[]);
    let notifier = open(&format!("{}format = 'slack'\n", receiver.settings)).unwrap();
    assert!(notifier.wants(&proposal()));
    notifier.send("f1", &proposal()).unwrap();
    assert_eq!(receiver.received()[0]["text"], "web-fix: &lt;!channel&gt; &amp; more");
}

#[test]
fn alertmanager_lists_a_message_as_an_alert() {
    let (here, address) =
        (tempfile::tempdir().unwrap(), TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap());
    std::fs::write(here.path().join("conf"), "route: {receiver: none}\nreceivers: [{name: none}]").unwrap();
    let (url, began) = (format!("http://{address}/api/v2/alerts"), Instant::now());
    let at = |path: &str| {
        open(&format!("kind = 'webhook'\nformat = 'alertmanager'\nurl = 'http://{address}{path}'")).unwrap()
    };
    let notifier = at("/api/v2/alerts");
    let mut server = Command::new("prometheus-alertmanager");
    server.args([
        "--config.file=conf",
        "--storage.path=data",
        "--cluster.listen-address=",
        &format!("--web.listen-address={address}"),
    ]);
    let mut server = server.current_dir(&here).stderr(Stdio::null()).spawn().unwrap();
    while notifier.send("f1", &proposal()).is_err() && began.elapsed() < Duration::from_mins(2) {
        std::thread::sleep(Duration::from_millis(50));
    }
    let alerts = reqwest::blocking::Client::builder()
        .no_proxy()
        .build()
        .and_then(|client| client.get(url).send()?.json::<Value>());
    let delivered =
        ["", "/", "/api/v2", "/api/v2/alerts/", "/wrong"].map(|path| at(path).send_test().is_ok());
    server.kill().and_then(|()| server.wait()).unwrap();
    let alert = &alerts.unwrap()[0];
    assert_eq!(delivered, [true, true, true, true, false]);
    let time = |key: &str| alert[key].as_str().unwrap().parse::<jiff::Timestamp>().unwrap();
    assert!(time("endsAt").duration_since(time("startsAt")).as_mins() > 5, "{alert}");
    assert_eq!(alert["labels"]["severity"], "info");
    assert_eq!(
        [&alert["labels"]["kind"], &alert["annotations"]["summary"]],
        ["operator.propose", "<!channel> & more"]
    );
}

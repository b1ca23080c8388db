//! Real servers: Redis, nginx, Prometheus and Alertmanager.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use reqwest::blocking::Client;
use serde_json::json;
use suture_fleet_api::signal::{Query, Reading};
use suture_signals::groups::discover;
use suture_signals::{Monitoring, Sampler};

use crate::rig::{Daemon, complains, counts, member, next, sampler, serve, until};

/// Returns when the server has closed the connection.
fn talk(server: &Daemon, text: &str) {
    let mut stream = until(|| TcpStream::connect(&server.address).ok());
    stream.write_all(text.as_bytes()).unwrap();
    stream.read_to_end(&mut Vec::new()).unwrap();
}

/// The requests in the buckets that end above `seconds`.
fn above(reading: &Reading, seconds: f64) -> u32 {
    let Reading::Histogram { edges, counts } = reading else { panic!("{reading:?}") };
    counts[edges.partition_point(|edge| *edge <= seconds)..].iter().sum()
}

#[test]
fn redis_counts_the_commands_of_others() {
    let settings = "bind 127.0.0.1\nport PORT\nunixsocket socket\nrequirepass secret\nenable-debug-command yes\n\
                    user reader on >secret +info";
    let redis = Daemon::start("redis-server conf", settings);
    let [password, socket] =
        ["password", "socket"].map(|name| redis.folder.path().join(name).display().to_string());
    std::fs::write(&password, "secret\r\n").unwrap();
    let preset = |address: &str, user| {
        sampler(&format!(
            "preset = 'redis'\naddress = '{address}'\npassword_file = '{password}'\nuser = '{user}'"
        ))
    };
    let mut full = preset(&redis.address, "default");
    assert_eq!(next(&mut full)["errors"], counts(0, 0));
    talk(&redis, "AUTH secret\r\nSET a b\r\nINCR a\r\nGET\r\nDEBUG SLEEP 0.05\r\nQUIT\r\n");
    let readings = next(&mut full);
    assert_eq!((&readings["errors"], &readings["rejections"]), (&counts(5, 2), &counts(5, 1)));
    assert_eq!(above(&readings["latency"], 0.0), 4);
    assert!((1..4).contains(&above(&readings["latency"], 0.05)));

    let mut limited = preset(&socket, "reader");
    complains(&mut limited, "latency: ");
    // Its own refused commands are no errors of the service, nor are those of a group at another address.
    let group = member(&format!(
        "preset = 'redis-cluster'; address = '{}'; user = 'reader'; password_file = '{password}'",
        redis.address
    ));
    for _ in 0..3 {
        assert!(discover(&group).unwrap_err().contains("NOPERM"));
        let readings = next(&mut limited);
        assert_eq!((&readings["errors"], readings.get("latency")), (&counts(0, 0), None));
        assert_eq!(next(&mut full)["errors"], counts(0, 0));
    }
    talk(&redis, "AUTH secret\r\nACL SETUSER reader +latency|histogram\r\nQUIT\r\n");
    until(|| next(&mut limited).remove("latency"));
    assert_eq!(limited.sample(&[]).1, [""; 0]);
    complains(&mut preset(&socket, "nobody"), "refuses the user");
    complains(&mut sampler(&format!("preset = 'redis'\naddress = '{socket}'")), "NOAUTH");
}

#[test]
fn a_child_that_saves_is_no_restart_and_doubles_nothing() {
    let settings = "bind 127.0.0.1\nport PORT\nsave ''\nenable-debug-command yes\nrdb-key-save-delay 100000";
    let redis = Daemon::start("redis-server conf", settings);
    talk(&redis, "DEBUG POPULATE 1000 key 65536\r\nQUIT\r\n");
    let mut sampler = Sampler::new(&[]).unwrap();
    let mut sample = |count: usize| {
        let children = until(|| {
            let list = std::fs::read_to_string(format!("/proc/{0}/task/{0}/children", redis.pid())).unwrap();
            let pids: Vec<i32> = list.split_whitespace().map(|pid| pid.parse().unwrap()).collect();
            (pids.len() == count).then_some(pids)
        });
        sampler.sample(&[&[redis.pid()], &children[..]].concat()).0
    };
    let alone = sample(0);
    for _ in 0..2 {
        // The child inherits this connection, so it isn't closed.
        let mut client = TcpStream::connect(&redis.address).unwrap();
        client.write_all(b"BGSAVE\r\n").unwrap();
        let forked = sample(1);
        // This ends the child.
        talk(&redis, "FLUSHALL\r\nDEBUG POPULATE 1000 key 65536\r\nQUIT\r\n");
        assert_eq!([&forked["restarts"], &sample(0)["restarts"]], [&Reading::Gauge(0.0); 2]);
        for name in ["memory", "descriptors"] {
            let [Reading::Gauge(one), Reading::Gauge(two)] = [&alone[name], &forked[name]] else { panic!() };
            assert!(*two < 1.5 * one, "{name}: {one}, and {two} with a child");
        }
    }
}

#[test]
fn nginx_is_read_from_its_log_and_probed() {
    let settings = r#"daemon off; master_process off; pid pid; events {}
        http {
            client_body_temp_path t; proxy_temp_path t; fastcgi_temp_path t; uwsgi_temp_path t; scgi_temp_path t;
            log_format timed '$remote_addr - $remote_user [$time_local] "$request" $status $body_bytes_sent '
                             '"$http_referer" "$http_user_agent" $request_time';
            access_log timed.log timed; access_log plain.log;
            server {
                listen 127.0.0.1:PORT;
                location / { return 200; } location /bad { return 502; } location /busy { return 429; }
            }
        }"#;
    let nginx = Daemon::start("/usr/sbin/nginx -p . -c conf -e stderr", settings);
    let [mut timed, mut plain] = ["timed", "plain"].map(|name| {
        let mut log = sampler(&format!(
            "preset = 'nginx'\nname = '{name}'\nlog = '{}/{name}.log'",
            nginx.folder.path().display()
        ));
        next(&mut log);
        log
    });
    for path in ["/", "/bad", "/bad", "/busy"] {
        talk(&nginx, &format!("GET {path}?\"500\" HTTP/1.0\r\nUser-Agent: \" 500 9.9\r\n\r\n"));
    }
    let (timed, plain) = (next(&mut timed), next(&mut plain));
    assert_eq!((&timed["timed_errors"], &timed["timed_rejections"]), (&counts(4, 2), &counts(4, 1)));
    assert_eq!(above(&timed["timed_latency"], 0.0), 4);
    assert_eq!((&plain["plain_errors"], plain.get("plain_latency")), (&counts(4, 2), None));
    for (path, bad) in [("/", 0), ("/bad", 1)] {
        let readings = next(&mut sampler(&format!("name = 'x'\nhttp = '{}'", nginx.url(path))));
        assert_eq!((&readings["x"], above(&readings["x_latency"], 0.0)), (&counts(1, bad), 1));
    }
}

#[test]
fn prometheus_answers_queries_and_is_scraped_itself() {
    let server = Daemon::start(
        "prometheus --config.file=conf --storage.tsdb.path=data --web.listen-address=127.0.0.1:PORT",
        "",
    );
    let monitoring = Monitoring::new(Some(&server.url("/")), None).unwrap();
    let ask = |query: &str| monitoring.ask(&Query::Prometheus(query.into()));
    assert_eq!(until(|| ask("1 + 1").ok()), [(String::new(), 2.0)]);
    let labelled = r#"label_replace(vector(3), "n", "a.b&", "", "")"#;
    let matched = format!(r#"label_replace({labelled}, "n", "yes", "n", "(?:a[.]b\\x{{26}}|c)")"#);
    assert_eq!(ask(&matched), Ok(vec![("{n=\"yes\"}".into(), 3.0)]));
    assert_eq!(ask("7"), Ok(vec![(String::new(), 7.0)]));
    assert_eq!(ask("nothing"), Ok(vec![]));
    assert!(ask("vector(0) / 0").unwrap()[0].1.is_nan());
    assert!(ask("up[1m]").unwrap_err().contains("no instant vector"));
    assert!(ask("up{").unwrap_err().contains("parse error"));
    assert!(monitoring.ask(&Query::Alerts([].into())).unwrap_err().contains("set `alertmanager`"));

    let metric = r#"prometheus_http_request_duration_seconds{handler="/metrics"}"#;
    let mut own = sampler(&format!("name = 'x'\nurl = '{}'\nhistogram = '{metric}'", server.url("/metrics")));
    until(|| (above(&next(&mut own)["x"], 0.0) == 1).then_some(()));
}

#[test]
fn silenced_and_inhibited_alerts_do_not_count() {
    let server = Daemon::start(
        "prometheus-alertmanager --config.file=conf --storage.path=data --cluster.listen-address= --web.listen-address=127.0.0.1:PORT",
        "route: {receiver: none}\nreceivers: [{name: none}]\n\
         inhibit_rules: [{source_matchers: [alertname=Cause], target_matchers: [alertname=Effect]}]",
    );
    let monitoring = Monitoring::new(None, Some(&server.url(""))).unwrap();
    let ask = || monitoring.ask(&Query::Alerts([("team".into(), "web".into())].into()));
    until(|| ask().err().filter(|why| why.contains("may not have all alerts yet")));
    let firing = || ask().ok();
    let client = Client::builder().no_proxy().build().unwrap();
    let post =
        |path, body| client.post(server.url(path)).json(&body).send().unwrap().error_for_status().unwrap();
    let alert = |name, team| json!({ "labels": { "alertname": name, "team": team } });
    post("/api/v2/alerts", json!([alert("Real", "web"), alert("Known", "web"), alert("Effect", "web")]));
    until(|| firing().filter(|alerts| alerts.len() == 3));
    post("/api/v2/alerts", json!([alert("Cause", "db")]));
    let silence = json!({
        "matchers": [{ "name": "alertname", "value": "Known", "isRegex": false }],
        "startsAt": "2000-01-01T00:00:00Z", "endsAt": "2100-01-01T00:00:00Z", "createdBy": "a", "comment": "b",
    });
    post("/api/v2/silences", silence);
    assert_eq!(until(|| firing().filter(|alerts| alerts.len() < 2)), [("Real{team=\"web\"}".into(), 1.0)]);
}

#[test]
fn an_alertmanager_that_has_run_for_long_knows_that_nothing_fires() {
    let url = serve(vec!["[]".into(), r#"{"uptime":"2020-01-01T08:00:00.000+01:00"}"#.into()]);
    assert_eq!(Monitoring::new(None, Some(&url)).unwrap().ask(&Query::Alerts([].into())), Ok(Vec::new()));
}

#[test]
fn notifications_of_suture_count_only_for_a_gate_that_names_them() {
    let alerts = json!([{ "labels": { "alertname": "Suture", "message": "m" } }, { "labels": { "alertname": "Real" } }]);
    let monitoring = Monitoring::new(None, Some(&serve(vec![alerts.to_string()]))).unwrap();
    assert_eq!(monitoring.ask(&Query::Alerts([].into())).unwrap(), [("Real".into(), 1.0)]);
    let named = Query::Alerts([("alertname".into(), "Suture".into())].into());
    assert_eq!(monitoring.ask(&named).unwrap(), [("Suture{message=\"m\"}".into(), 1.0)]);
}

#[test]
fn a_partial_answer_is_no_answer() {
    for (more, is_whole) in [
        (r#""warnings":["remote_read: connection refused"]"#, false),
        (r#""warnings":["PromQL info: style","PromQL warning: bucket label is missing"]"#, false),
        (r#""isPartial":true"#, false),
        (r#""warnings":["PromQL info: metric might not be a counter"]"#, true),
        (r#""warnings":null,"infos":["style"],"isPartial":false"#, true),
    ] {
        let page =
            format!(r#"{{"status":"success","data":{{"resultType":"scalar","result":[1,"2"]}},{more}}}"#);
        let answer =
            Monitoring::new(Some(&serve(vec![page])), None).unwrap().ask(&Query::Prometheus("2".into()));
        assert_eq!(
            answer.map_err(|why| why.contains("partial")),
            if is_whole { Ok(vec![(String::new(), 2.0)]) } else { Err(true) }
        );
    }
}

#[test]
fn prometheus_tells_of_old_samples_and_of_a_store_that_fails() {
    let now = jiff::Timestamp::now().as_millisecond();
    let page = serve(vec![format!("queue{{node=\"a\"}} 1\nqueue{{node=\"b\"}} 2 {}\n", now - 150_000)]);
    let target = page.trim_start_matches("http://").trim_end_matches("/metrics");
    let server = Daemon::start(
        "prometheus --config.file=conf --storage.tsdb.path=data --web.listen-address=127.0.0.1:PORT",
        &format!(
            "scrape_configs: [{{job_name: j, scrape_interval: 1s, static_configs: [{{targets: ['{target}']}}]}}]\n\
             remote_read: [{{url: '{page}', read_recent: true, required_matchers: {{job: j}}}}]"
        ),
    );
    let monitoring = Monitoring::new(Some(&server.url("")), None).unwrap();
    let ask = |query: &str| monitoring.ask(&Query::Prometheus(query.into()));
    let fresh = until(|| ask(r#"queue{node="a"}"#).ok()?.pop());
    assert!(fresh.0.starts_with("queue{"), "{fresh:?}");
    let old = ask("queue").unwrap_err();
    assert!(old.contains("more than 120 s old") && old.contains("node=\"b\""), "{old}");
    assert!(ask(r#"sum(queue{job="j"})"#).unwrap_err().contains("may be partial"));
}

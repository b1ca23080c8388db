//! Settings, processes, commands and log files.

use std::fs::{self, File};
use std::io::Write as _;
use std::net::TcpListener;

use suture_fleet_api::signal::Reading::Gauge;
use suture_signals::Sampler;

use crate::rig::{Daemon, complains, counts, next, parse, sampler, until};

#[test]
fn the_examples_of_the_manual_are_accepted() {
    let page = include_str!("../../../../../docs/reference/formats/signals.md");
    let text: String = page.split("```").filter_map(|block| block.strip_prefix("toml")).collect();
    assert_eq!(parse(&text).err(), None);
}

#[test]
fn wrong_settings_say_what_to_do() {
    for (keys, part) in [
        ("command = ['true']", "a `name`"),
        ("name = 'x'", "one of `preset`"),
        ("name = 'cpu', command = ['true']", "`cpu` already"),
        ("name = 'x', command = []", "empty"),
        ("name = 'x', command = ['true'], log = 'f'", "several sources"),
        ("name = 'x', command = ['true'], timeout = '1h'", "at most 5s"),
        ("name = 'x', log = 'f', pattern = '('", "no regular expression"),
        ("name = 'x', tcp = '80'", "HOST:PORT"),
        ("name = 'x', url = 'u', gauge = 'q{a=1}'", "no selector"),
        ("preset = 'http', url = 'metrics'", "http://"),
        ("preset = 'apache'", "the presets are"),
    ] {
        let error = parse(&format!("signal = [{{ {keys} }}]")).err().unwrap();
        assert!(error.contains(part), "{keys}: {error}");
    }
}

#[test]
fn processes_show_their_resources_and_restarts() {
    let mut sampler = Sampler::new(&[]).unwrap();
    let [first, second, busy] = ["sleep 1000", "sleep 1000", "yes"].map(|command| Daemon::start(command, ""));
    assert_eq!(sampler.sample(&[first.pid(), second.pid()]).0["threads"], Gauge(2.0));
    assert_eq!(sampler.sample(&[busy.pid()]).0["restarts"], Gauge(0.0));
    for (name, range) in [("cpu", 1.0..150.0), ("memory", 0.1..100.0), ("descriptors", 3.0..100.0)] {
        until(|| {
            matches!(sampler.sample(&[busy.pid()]).0[name], Gauge(value) if range.contains(&value))
                .then_some(())
        });
    }
    let ended = busy.pid();
    drop(busy);
    assert!(sampler.sample(&[ended]).0.is_empty());
    assert_eq!(sampler.sample(&[first.pid()]).0["restarts"], Gauge(1.0));
    assert_eq!(sampler.sample(&[first.pid()]).0["restarts"], Gauge(0.0));
}

#[test]
fn commands_succeed_fail_or_give_a_value() {
    let probe = |keys| sampler(&format!("name = 'x'\n{keys}"));
    assert_eq!(next(&mut probe("command = ['true']"))["x"], counts(1, 0));
    assert_eq!(next(&mut probe("command = ['false']"))["x"], counts(1, 1));
    assert_eq!(next(&mut probe("value_of = ['sh', '-c', 'sleep 1000 & echo 2.5']"))["x"], Gauge(2.5));
    complains(&mut probe("value_of = ['echo', 'NaN']"), "one number");
    complains(&mut probe("command = ['/no/such/program']"), "can't be run");
}

#[test]
fn a_probe_that_takes_too_long_has_failed() {
    let mute = TcpListener::bind("127.0.0.1:0").unwrap();
    for keys in ["command = ['sleep', '1000']", &format!("http = 'http://{}'", mute.local_addr().unwrap())] {
        let mut sampler = parse(&format!("signal = [{{ name = 'x', timeout = '50ms', {keys} }}]")).unwrap();
        assert_eq!(next(&mut sampler)["x"], counts(1, 1));
    }
}

#[test]
fn a_source_that_hangs_for_ever_stalls_no_other() {
    let (mute, folder) = (TcpListener::bind("127.0.0.1:0").unwrap(), tempfile::tempdir().unwrap());
    let (address, pipe) = (mute.local_addr().unwrap(), folder.path().join("pipe"));
    nix::unistd::mkfifo(&pipe, nix::sys::stat::Mode::S_IRWXU).unwrap();
    let mut sampler = sampler(&format!(
        "preset = 'redis'\naddress = '{address}'\npassword_file = '{}'\n[[signal]]\nname = 'port'\ntcp = '{address}'",
        pipe.display()
    ));
    for _ in 0..2 {
        assert_eq!(next(&mut sampler)["port"], counts(1, 0));
    }
}

#[test]
fn log_lines_count_once_across_rotation_and_truncation() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("log");
    let mut lines =
        sampler(&format!("name = 'x'\nlog = '{}'\npattern = '^vote'\nbad = 'late'", path.display()));
    complains(&mut lines, "No such file");
    let mut file = File::create(&path).unwrap();
    let mut after = |text: &[u8]| {
        file.write_all(text).unwrap();
        next(&mut lines).remove("x").unwrap()
    };
    assert_eq!(after(b"vote late, and before the first look\n"), counts(0, 0));
    assert_eq!(after(b"vote \xff\nother late\nvote la"), counts(1, 0));
    assert_eq!(after(b"te\n"), counts(1, 1));
    fs::rename(&path, folder.path().join("log.1")).unwrap();
    fs::write(&path, "vote late\nvote\n").unwrap();
    assert_eq!(after(b"vote\n"), counts(3, 1));
    assert_eq!(after(b"vote\n"), counts(1, 0));
    fs::write(&path, "vote late\n").unwrap();
    assert_eq!(after(b""), counts(1, 1));

    let mut rate = sampler(&format!("name = 'x'\nlog = '{}'", path.display()));
    assert_eq!(next(&mut rate)["x"], Gauge(0.0));
    fs::write(&path, "a\n").unwrap();
    assert!(matches!(next(&mut rate)["x"], Gauge(rate) if rate > 0.0));
}

//! The activation socket of programs that answer well, badly or never.

use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::net::UnixListener;
use std::time::Duration;

use suture_agent::member::Questions;
use suture_signals::activation::ask;

#[test]
fn each_program_answers_or_has_a_reason() {
    let folder = tempfile::tempdir().unwrap();
    let long = "x".repeat(10_000);
    let mut programs = Vec::new();
    for (name, reply) in
        ["standing armed 9 1 supported\n", "hello\n", "standing armed 9", &long].iter().enumerate()
    {
        let (socket, reply) = (folder.path().join(name.to_string()), (*reply).to_owned());
        let listener = UnixListener::bind(&socket).unwrap();
        programs.push((socket, Duration::from_mins(1)));
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                assert_eq!(BufReader::new(&stream).lines().next().unwrap().unwrap(), "status keys 1 height");
                let _ = stream.write_all(reply.as_bytes());
            }
        });
    }
    let _silent = UnixListener::bind(folder.path().join("silent")).unwrap();
    programs.extend(["silent", "missing"].map(|name| (folder.path().join(name), Duration::from_millis(20))));
    let answers = ask(&Questions { programs, requests: vec!["status keys 1 height".parse().unwrap(); 2] });
    assert_eq!(answers[0], vec![Ok("standing armed 9 1 supported".parse().unwrap()); 2]);
    let reasons = ["can't be read", "without a whole reply", "can't be read", "within 20 ms", "No such file"];
    for (replies, why) in answers[1..].iter().zip(reasons) {
        assert!(matches!(&replies[..], [Err(error)] if error.contains(why)), "{why}: {replies:?}");
    }
}

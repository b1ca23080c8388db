//! The frame of each daemon: two threads keep a `Service` busy, and standard input asks for `rounds` and `probe`.
//!
//! A service lives in a map keyed by `TypeId`, as the extensions of a request do.

mod service;

use std::any::{Any, TypeId};
use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use service::Service;

type Extensions = HashMap<TypeId, Box<dyn Any>>;

static ROUNDS: [AtomicU64; 2] = [const { AtomicU64::new(0) }; 2];

#[inline(never)]
fn start() -> Extensions {
    HashMap::from([(TypeId::of::<Service>(), Box::new(Service::start()) as Box<dyn Any>)])
}

/// A wrong result panics, and so ends the rounds of this thread.
#[inline(never)]
fn round(extensions: &mut Extensions, number: u64) {
    let service = extensions.get_mut(&TypeId::of::<Service>()).and_then(|own| own.downcast_mut::<Service>());
    service.expect("the service has lost its id").serve(number);
}

#[inline(never)]
fn probe() -> String {
    std::panic::catch_unwind(service::probe).unwrap_or_else(|_| "panics".to_owned())
}

fn main() {
    for rounds in &ROUNDS {
        std::thread::spawn(move || {
            // Called through pointers, so that the endless loop is the same in both builds.
            let mut extensions = std::hint::black_box(start as fn() -> _)();
            loop {
                std::hint::black_box(round as fn(&mut _, _))(&mut extensions, rounds.load(Ordering::Relaxed));
                rounds.fetch_add(1, Ordering::Relaxed);
                std::thread::sleep(Duration::from_millis(1));
            }
        });
    }
    for line in std::io::stdin().lines().map_while(Result::ok) {
        if line == "probe" {
            println!("{}", std::hint::black_box(probe as fn() -> _)());
        } else {
            println!("{}", ROUNDS.iter().map(|rounds| rounds.load(Ordering::Relaxed)).min().unwrap_or(0));
        }
    }
}

//! Measures how long a server takes to lead, with an empty log and with a long one.

use std::time::{Duration, Instant};

use suture_fleet_api::ErrorKind;
use suture_fleet_api::act::Credentials;
use suture_transport::{Endpoint, OperatorClient};

use super::history::Shape;
use super::server::{Database, Server, Setup};
use super::{percentile, until};
use crate::Failure;

const POLL: Duration = Duration::from_millis(2);
const READY: &str = "ready to take over";

/// Prints a table. The first start has no snapshot, as after an upgrade. A hand-over counts from `SIGTERM`.
pub(super) fn measure(setup: Setup, shape: &Shape, nodes: usize, rounds: usize) -> Result<(), Failure> {
    println!(
        "| database | entries | nodes | rollouts | first start, ms | start, ms | hand-over, ms | peak RSS, MiB |"
    );
    println!("|{}", " --- |".repeat(8));
    let empty = Shape { entries: 0, rollouts: 0 };
    for (shape, nodes) in [(&empty, 0), (&Shape { entries: 0, ..*shape }, nodes), (shape, nodes)] {
        let mut server = Server::new(setup, 2)?;
        let entries = fill(&mut server, shape, nodes).map_err(|failure| server.explain(&failure))?;
        let cells = times(&mut server, setup.database, rounds).map_err(|failure| server.explain(&failure))?;
        println!("| {} | {entries} | {nodes} | {} | {cells} |", setup.database.name(), shape.rollouts);
    }
    Ok(())
}

fn fill(server: &mut Server, shape: &Shape, nodes: usize) -> Result<u64, Failure> {
    answer(server, 0)?;
    server.stop(0)?;
    let (mut store, key) = server.log()?;
    shape.write(&mut store, &key, nodes)
}

fn times(server: &mut Server, database: Database, rounds: usize) -> Result<String, Failure> {
    let first = start(server)?;
    let (mut starts, mut hand_overs, mut peak) = (Vec::new(), Vec::new(), 0);
    for _ in 0..rounds {
        server.stop(0)?;
        starts.push(start(server)?);
        peak = peak.max(server.peak_memory(0)?);
        if database == Database::Postgresql {
            let before = server.said(READY);
            server.start(1)?;
            until(POLL * 10, || (server.said(READY) > before).then_some(()).ok_or("it isn't ready".into()))?;
            let began = Instant::now();
            server.stop(0)?;
            answer(server, 1)?;
            hand_overs.push(began.elapsed().as_secs_f64() * 1000.0);
            server.stop(1)?;
        }
    }
    let hand_over =
        if hand_overs.is_empty() { String::new() } else { format!("{:.0}", percentile(&mut hand_overs, 50)) };
    Ok(format!("{first:.0} | {:.0} | {hand_over} | {peak}", percentile(&mut starts, 50)))
}

/// Milliseconds until the first replica leads.
fn start(server: &mut Server) -> Result<f64, Failure> {
    let began = Instant::now();
    server.start(0)?;
    answer(server, 0)?;
    Ok(began.elapsed().as_secs_f64() * 1000.0)
}

/// Waits until a replica answers with what only a leader knows: that a token doesn't count.
fn answer(server: &Server, replica: usize) -> Result<(), Failure> {
    let urls = vec![server.endpoint.urls[replica].clone()];
    let client = OperatorClient::new(&Endpoint { urls, ca: server.endpoint.ca.clone() })?;
    until(POLL, || match client.identity(&Credentials::Token("unknown".to_owned())) {
        Err(error) if error.code != ErrorKind::Unauthenticated => Err(error.into()),
        _ => Ok(()),
    })
}

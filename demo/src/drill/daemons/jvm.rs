//! What the groups in Java share: their files, their command, and requests that begin with their length.

use std::fs;
use std::io::{self, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use crate::Failure;
use crate::drill::fleet::process_name;
use crate::drill::network::Network;
use crate::site::Site;

const ANSWER_MAX: Duration = Duration::from_secs(10);
const PROBE: &str = "#!/bin/sh\nexec java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData -cp \"${0%/*}/lib\" Probe \"$@\"\n";

/// Writes a rehearsal file, the settings of its server, the probe and the other jars.
pub(super) fn prepare_rehearsal(site: &Site, rehearsal: &str, settings: &str) -> Result<(), Failure> {
    fs::create_dir(site.path("rehearsal/lib"))?;
    for file in fs::read_dir(&site.builds)?.flatten() {
        if file.path().extension().is_some_and(|end| end == "jar" || end == "class") {
            fs::copy(file.path(), site.path("rehearsal/lib").join(file.file_name()))?;
        }
    }
    site.write("rehearsal/rehearsal.toml", rehearsal)?;
    site.write("rehearsal/server.properties", settings)?;
    super::write_probe(site, PROBE)
}

/// Gives a member its directory `vN` with its settings and its jar. Returns the command of a JVM with the member's name.
pub(super) fn command(
    site: &Site,
    network: &Network<'_>,
    member: usize,
    settings: &str,
    main: &str,
) -> Result<Command, Failure> {
    let (directory, name) = (site.path(&format!("v{member}")), process_name(member));
    fs::create_dir_all(&directory)?;
    fs::write(directory.join("server.properties"), settings)?;
    fs::copy(site.path(&name), directory.join("server.jar"))?;
    if !directory.join(&name).exists() {
        std::os::unix::fs::symlink(Path::new("/usr/bin/java").canonicalize()?, directory.join(&name))?;
    }
    let line = format!(
        "-Xmx256m -XX:+UseSerialGC -cp v{member}/server.jar:{}/* {main} v{member}/server.properties",
        site.builds.display()
    );
    Ok(network.command(member, &directory.join(name), &line))
}

/// The keys of a member's `[[group]]`.
pub(super) fn preset(site: &Site, name: &str, member: usize) -> String {
    format!(
        "preset = '{name}'\nfile = '{}'\ntimeout = '6s'",
        site.path(&format!("v{member}/server.properties")).display()
    )
}

/// Those of its `[[patch.check]]`.
pub(super) fn check(site: &Site, address: SocketAddr) -> String {
    format!(
        "command = ['{}', '{}', '{}', 'sees']\ntimeout = '20s'",
        site.path("rehearsal/probe").display(),
        address.ip(),
        address.port()
    )
}

pub(super) fn is_vulnerable(
    network: &Network<'_>,
    member: usize,
    address: SocketAddr,
) -> Result<bool, Failure> {
    super::probe(network, member, &format!("{} {} closed", address.ip(), address.port()))
}

pub(super) fn connect(address: SocketAddr) -> io::Result<TcpStream> {
    let stream = TcpStream::connect_timeout(&address, ANSWER_MAX)?;
    stream.set_read_timeout(Some(ANSWER_MAX)).map(|()| stream)
}

pub(super) fn ask(stream: &mut TcpStream, request: &[u8]) -> io::Result<Vec<u8>> {
    stream.write_all(&[&(request.len() as u32).to_be_bytes(), request].concat())?;
    let mut len = [0; 4];
    stream.read_exact(&mut len)?;
    let mut answer = vec![0; u32::from_be_bytes(len) as usize];
    stream.read_exact(&mut answer).map(|()| answer)
}

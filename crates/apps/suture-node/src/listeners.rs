//! Finds the processes that wait for clients of the network, cheaply enough to repeat every few seconds.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader};

use suture_os::process;

use crate::namespaces::directory;
use crate::observe;

/// The inodes of sockets.
type Sockets = BTreeSet<u64>;

/// The result of the last look. The descriptors of a process are read only if it is new, or a socket is.
#[derive(Default)]
pub(crate) struct Listeners {
    /// The waiting sockets of each process, with its [`observe::exec_stamp`].
    processes: BTreeMap<i32, (Vec<u8>, Sockets)>,
    waiting: Sockets,
    /// The unconnected UDP sockets. A client has one for a moment, so a new one counts from the next look on.
    bound: Option<Sockets>,
    /// Whether the sockets of a process could not be read.
    pub(crate) is_incomplete: bool,
}

impl Listeners {
    /// The processes that listen, with their sockets.
    pub(crate) fn look(&mut self) -> BTreeMap<i32, Sockets> {
        let pids = process::all();
        self.is_incomplete = pids.is_err();
        let mut pids = pids.unwrap_or_default();
        pids.retain(|pid| process::runs_a_program(*pid));
        let (mut networks, mut waiting, mut bound) = (BTreeSet::new(), Sockets::new(), Sockets::new());
        for pid in pids.iter().copied() {
            let read = fs::read_link(format!("{}/ns/net", directory(pid))).and_then(|network| {
                if !networks.contains(&network) {
                    waiting.extend(table(pid, "tcp")?.chain(table(pid, "tcp6").into_iter().flatten()));
                    bound.extend(table(pid, "udp")?.chain(table(pid, "udp6").into_iter().flatten()));
                    networks.insert(network);
                }
                Ok(())
            });
            self.is_incomplete |= read.is_err() && process::runs_a_program(pid);
        }
        waiting.extend(bound.intersection(self.bound.as_ref().unwrap_or(&bound)));
        let mut earlier = std::mem::take(&mut self.processes);
        if !waiting.is_subset(&self.waiting) {
            earlier.clear();
        }
        for pid in pids {
            let stamp = observe::exec_stamp(pid);
            let known = earlier.remove(&pid).filter(|(known, _)| *known == stamp);
            match known.map_or_else(|| sockets(pid), |(_, sockets)| Ok(sockets)) {
                Ok(sockets) => _ = self.processes.insert(pid, (stamp, &sockets & &waiting)),
                Err(_) => self.is_incomplete |= process::runs_a_program(pid),
            }
        }
        (self.waiting, self.bound) = (waiting, Some(bound));
        let listening = self.processes.iter().filter(|(_, (_, sockets))| !sockets.is_empty());
        listening.map(|(pid, (_, sockets))| (*pid, sockets.clone())).collect()
    }

    /// Makes the next look read all descriptors, because a process may have been sent a socket.
    pub(crate) fn forget(&mut self) {
        self.processes.clear();
    }
}

/// The waiting sockets in a table of `proc_net(5)`.
fn table(pid: i32, name: &str) -> io::Result<impl Iterator<Item = u64> + use<>> {
    let is_tcp = name.starts_with("tcp");
    // `TCP_LISTEN` and `TCP_CLOSE` of the kernel's `tcp_states.h`.
    let state = if is_tcp { "0A" } else { "07" };
    let lines = BufReader::new(File::open(format!("{}/net/{name}", directory(pid)))?).lines();
    let inodes = lines.map_while(Result::ok).skip(1).map(move |line| {
        let mut fields = line.split_whitespace();
        fields.nth(3).filter(|found| *found == state)?;
        fields.nth(5)?.parse::<u64>().ok()
    });
    // The kernel prints the listeners before the connections, of which there can be millions.
    Ok(inodes.take_while(move |inode| !is_tcp || inode.is_some()).flatten())
}

fn sockets(pid: i32) -> io::Result<Sockets> {
    let inode = |link: fs::DirEntry| {
        fs::read_link(link.path()).ok()?.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?.parse().ok()
    };
    Ok(fs::read_dir(format!("{}/fd", directory(pid)))?.flatten().filter_map(inode).collect())
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream, UdpSocket};
    use std::os::fd::OwnedFd;
    use std::process::Command;

    use super::*;

    #[test]
    fn a_process_listens_if_it_holds_a_waiting_socket_even_an_inherited_one() {
        let (mut listeners, tcp) = (Listeners::default(), TcpListener::bind("127.0.0.1:0").unwrap());
        listeners.look();
        let client = TcpStream::connect(tcp.local_addr().unwrap()).unwrap();
        let sockets: [OwnedFd; 3] =
            [tcp.into(), client.into(), UdpSocket::bind("127.0.0.1:0").unwrap().into()];
        let children = sockets.map(|socket| Command::new("sleep").arg("600").stdin(socket).spawn().unwrap());
        let looks = [listeners.look(), listeners.look()];
        let found = children.map(|mut child| {
            child.kill().unwrap();
            child.wait().unwrap();
            looks.each_ref().map(|look| look.contains_key(&child.id().cast_signed()))
        });
        assert_eq!(found, [[true, true], [false, false], [false, true]]);
    }
}

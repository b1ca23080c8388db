//! The ports on which processes wait for clients, from the tables of `proc_net(5)`.

use std::collections::BTreeSet;
use std::fs;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

/// A transport protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    /// Sockets that listen.
    Tcp,
    /// Sockets that are bound, and not connected.
    Udp,
}

/// Where these processes of one network namespace are reached from within it, the lowest port first.
pub fn listening(pids: &[i32], protocol: Protocol) -> Vec<SocketAddr> {
    let links = pids.iter().flat_map(|pid| fs::read_dir(format!("/proc/{pid}/fd"))).flatten().flatten();
    let inode = |link: fs::DirEntry| {
        Some(fs::read_link(link.path()).ok()?.to_str()?.strip_prefix("socket:[")?.replace(']', ""))
    };
    let inodes: BTreeSet<String> = links.filter_map(inode).collect();
    // `TCP_LISTEN` and `TCP_CLOSE` of the kernel's `tcp_states.h`.
    let (names, state) =
        if protocol == Protocol::Tcp { (["tcp", "tcp6"], "0A") } else { (["udp", "udp6"], "07") };
    let table = |name| {
        pids.iter()
            .filter(|_| !inodes.is_empty())
            .find_map(|pid| fs::read_to_string(format!("/proc/{pid}/net/{name}")).ok())
    };
    let tables: String = names.into_iter().filter_map(table).collect();
    let own = tables.lines().filter_map(|line| match line.split_whitespace().collect::<Vec<_>>()[..] {
        [_, local, _, found, _, _, _, _, _, inode, ..] if found == state && inodes.contains(inode) => {
            address(local)
        }
        _ => None,
    });
    let mut addresses: Vec<_> = own.collect();
    addresses.sort_by_key(|address| (address.port(), address.ip()));
    addresses.dedup_by_key(|address| address.port());
    addresses
}

/// The kernel prints each 32 bits of an address as a number in the machine's byte order.
fn address(text: &str) -> Option<SocketAddr> {
    let (host, port) = text.split_once(':')?;
    let words =
        host.as_bytes().chunks(8).map(|word| u32::from_str_radix(str::from_utf8(word).ok()?, 16).ok());
    let bytes = words.map(|word| word.map(u32::to_ne_bytes)).collect::<Option<Vec<_>>>()?.concat();
    let host =
        <[u8; 4]>::try_from(&*bytes).map(IpAddr::from).or(<[u8; 16]>::try_from(&*bytes).map(IpAddr::from));
    let host = match host.ok()?.to_canonical() {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => Ipv6Addr::LOCALHOST.into(),
        host => host,
    };
    Some(SocketAddr::new(host, u16::from_str_radix(port, 16).ok()?))
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream, UdpSocket};

    use super::*;

    #[test]
    fn only_the_waiting_sockets_of_a_process_are_listed() {
        let (listener, bound) =
            (TcpListener::bind("127.0.0.2:0").unwrap(), UdpSocket::bind("127.0.0.1:0").unwrap());
        let _client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let own = [std::process::id().cast_signed()];
        assert_eq!(listening(&own, Protocol::Tcp), [listener.local_addr().unwrap()]);
        assert_eq!(listening(&own, Protocol::Udp), [bound.local_addr().unwrap()]);
        assert_eq!(address("0000000000000000FFFF00000100007F:0050"), "127.0.0.1:80".parse().ok());
    }
}

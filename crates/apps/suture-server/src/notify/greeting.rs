//! The name with which this machine greets a mail server (RFC 5321, 4.1.4).

use std::fs;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs as _, UdpSocket};

use lettre::transport::smtp::extension::ClientId;

/// The machine's full name, or else the address from which it reaches the server.
pub(crate) fn of_machine(host: &str, port: u16) -> ClientId {
    let [name, hosts] =
        ["/proc/sys/kernel/hostname", "/etc/hosts"].map(|path| fs::read_to_string(path).unwrap_or_default());
    if let Some(name) = full_name(name.trim(), &hosts) {
        return ClientId::Domain(name.to_owned());
    }
    // Without an address no connection is made, and its error says why.
    (host, port)
        .to_socket_addrs()
        .into_iter()
        .flatten()
        .find_map(source)
        .map_or_else(ClientId::default, literal)
}

/// The greeting that a setting names: a host name or an IP address.
pub(crate) fn of_setting(text: &str) -> Option<ClientId> {
    text.parse().ok().map(literal).or_else(|| is_name(text).then(|| ClientId::Domain(text.to_owned())))
}

/// The host name if it has a domain. Otherwise the first name of its line in `hosts`, as `hostname -f` has it.
fn full_name<'t>(name: &'t str, hosts: &'t str) -> Option<&'t str> {
    let lines =
        hosts.lines().map(|line| line.split('#').next().unwrap_or_default().split_whitespace().skip(1));
    let canonical =
        lines.filter(|names| names.clone().any(|alias| alias == name)).filter_map(|mut names| names.next());
    let is_full = |name: &&str| {
        let is_private = name.starts_with("localhost.") || name.rsplit('.').next() == Some("localdomain");
        is_name(name) && name.contains('.') && !is_private
    };
    std::iter::once(name).chain(canonical).find(is_full)
}

fn is_name(text: &str) -> bool {
    let is_label = |label: &str| {
        !label.is_empty() && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
    };
    text.len() <= 253 && text.split('.').all(is_label)
}

/// Connecting a UDP socket chooses the route, and sends nothing.
fn source(server: SocketAddr) -> Option<IpAddr> {
    let any: IpAddr =
        if server.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect(server).and_then(|()| socket.local_addr()).ok().map(|address| address.ip())
}

fn literal(address: IpAddr) -> ClientId {
    match address {
        IpAddr::V4(address) => ClientId::Ipv4(address),
        IpAddr::V6(address) => ClientId::Ipv6(address),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_name_with_a_domain_is_sent() {
        let hosts = "127.0.0.1 localhost.localdomain localhost box\n# 10.0.0.1 old.example web\n\
                     127.0.1.1 web.example.org web # db\n";
        assert_eq!(full_name("a.example.org", hosts), Some("a.example.org"));
        assert_eq!(full_name("web", hosts), Some("web.example.org"));
        for name in ["box", "db", "localhost", "", "(none)", "a_b.example", "a.localdomain"] {
            assert_eq!(full_name(name, hosts), None, "{name}");
        }
    }

    #[test]
    fn the_address_is_the_one_that_the_server_sees() {
        let greeting = source("[::1]:25".parse().unwrap()).map(literal).unwrap();
        assert_eq!(greeting.to_string(), "[IPv6:::1]");
    }
}

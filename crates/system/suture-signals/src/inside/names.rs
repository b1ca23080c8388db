//! Resolves a host name by a container's `hosts(5)` and `resolv.conf(5)`. The C library reads only the agent's own.

use std::fs::File;
use std::io::{self, Read as _};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};
use std::time::{Duration, Instant};

use simple_dns::rdata::RData;
use simple_dns::{CLASS, Name, Packet, PacketFlag, Question, TYPE};

const FILE_BYTES_MAX: u64 = 1 << 20;
const ANSWER_WITHIN: Duration = Duration::from_millis(500);
const SEARCH_MAX: Duration = Duration::from_secs(2);

pub(super) fn look_up(host: &str, open: &dyn Fn(&str) -> io::Result<File>) -> io::Result<Vec<IpAddr>> {
    let read =
        |path| open(path).and_then(|file| io::read_to_string(file.take(FILE_BYTES_MAX))).unwrap_or_default();
    let listed = |line: &str| {
        let mut words = line.split('#').next()?.split_whitespace();
        words.next()?.parse().ok().filter(|_| words.any(|name| name.eq_ignore_ascii_case(host)))
    };
    let known: Vec<_> = read("/etc/hosts").lines().filter_map(listed).collect();
    if !known.is_empty() {
        return Ok(known);
    }
    let (settings, _) = resolv_conf::Config::parse_with_errors(read("/etc/resolv.conf").as_bytes());
    let domains = settings.get_last_search_or_domain().filter(|_| !host.ends_with('.'));
    let mut names: Vec<_> = domains.map(|domain| format!("{host}.{domain}")).collect();
    let is_full = host.matches('.').count() >= settings.ndots as usize;
    names.insert(if is_full { 0 } else { names.len() }, host.to_owned());
    let begun = Instant::now();
    let answer = |(name, kind): (&String, TYPE)| {
        let mut servers = settings.nameservers.iter().take_while(|_| begun.elapsed() < SEARCH_MAX);
        servers.find_map(|server| ask(server.into(), name, kind)).filter(|found| !found.is_empty())
    };
    let found = names.iter().flat_map(|name| [(name, TYPE::A), (name, TYPE::AAAA)]).find_map(answer);
    found.ok_or_else(|| io::Error::other("the container's name servers don't know the name"))
}

fn ask(server: IpAddr, name: &str, kind: TYPE) -> Option<Vec<IpAddr>> {
    let mut id = [0; 2];
    getrandom::fill(&mut id).ok()?;
    let mut query = Packet::new_query(u16::from_ne_bytes(id));
    query.set_flags(PacketFlag::RECURSION_DESIRED);
    query.questions.push(Question::new(Name::new(name).ok()?, kind.into(), CLASS::IN.into(), false));
    let socket = UdpSocket::bind(if server.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" }).ok()?;
    socket.connect((server, 53)).and(socket.set_read_timeout(Some(ANSWER_WITHIN))).ok()?;
    socket.send(&query.build_bytes_vec().ok()?).ok()?;
    let mut buffer = [0; 512];
    let len = socket.recv(&mut buffer).ok()?;
    let reply = Packet::parse(&buffer[..len]).ok().filter(|reply| reply.id() == query.id())?;
    let addresses = reply.answers.iter().filter_map(|record| match &record.rdata {
        RData::A(found) => Some(Ipv4Addr::from(found.address).into()),
        RData::AAAA(found) => Some(Ipv6Addr::from(found.address).into()),
        _ => None,
    });
    Some(addresses.collect())
}

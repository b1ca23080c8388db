//! Finds the `server` directives in a file of nginx, and marks them. All other bytes stay.

use std::sync::LazyLock;

use regex::Regex;

use crate::traffic::balancer::{Error, Result};

/// The end of a drained directive. The line feed keeps the rest of the line out of the comment.
const MARK: &str = " down; # drained by Suture\n";

/// A comment, a quoted word, punctuation, or a bare word.
static TOKEN: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r#"(?s)#[^\n]*|"(\\.|[^"\\])*"|'(\\.|[^'\\])*'|[;{}]|(\\.|\$\{|[^ \t\r\n;{])+"#)
        .expect("it is valid")
});

/// A file with `upstream` blocks, or with the inside of one.
#[derive(Debug)]
pub struct Upstreams<'a> {
    text: &'a str,
    servers: Vec<Server<'a>>,
}

#[derive(Debug)]
struct Server<'a> {
    /// Its name, and the offset of its block: `http` and `stream` may each have one of that name.
    upstream: (&'a str, usize),
    address: &'a str,
    down: bool,
    /// With the parameter `drain`, it gets only the clients that are bound to it.
    draining: bool,
    /// The offset of its semicolon.
    end: usize,
}

impl Server<'_> {
    fn is(&self, name: &str) -> bool {
        let port = self.address.strip_prefix(name).and_then(|rest| rest.strip_prefix(':'));
        self.address == name || port.is_some_and(|port| port.parse::<u16>().is_ok())
    }
}

impl<'a> Upstreams<'a> {
    /// Accepts any text. nginx finds the mistakes.
    pub fn parse(text: &'a str) -> Self {
        let (mut servers, mut words, mut blocks) = (Vec::new(), Vec::new(), vec![Some(("upstream", 0))]);
        for token in TOKEN.find_iter(text).filter(|token| !token.as_str().starts_with('#')) {
            match (token.as_str(), words.as_slice(), blocks.last()) {
                ("{", ["upstream", name], _) => blocks.push(Some((*name, token.end()))),
                ("{", ..) => blocks.push(None),
                ("}", ..) => drop(blocks.pop()),
                (";", ["server", address, options @ ..], Some(Some(upstream))) => {
                    servers.push(Server {
                        upstream: *upstream,
                        address,
                        down: options.contains(&"down"),
                        draining: options.contains(&"drain"),
                        end: token.start(),
                    });
                }
                (";", ..) => {}
                (word, ..) => {
                    words.push(word.trim_matches(['"', '\'']));
                    continue;
                }
            }
            words.clear();
        }
        Self { text, servers }
    }

    fn named(&self, name: &str) -> impl DoubleEndedIterator<Item = &Server<'a>> {
        self.servers.iter().filter(move |server| server.is(name))
    }

    /// Whether all servers with this address or host are down. Fails if there is none.
    pub fn is_down(&self, name: &str) -> Result<bool> {
        self.named(name).next().ok_or_else(|| Error::UnknownServer(name.to_owned()))?;
        Ok(self.named(name).all(|server| server.down))
    }

    pub(super) fn served_only_by(&self, name: &str) -> Option<&str> {
        let others = || self.servers.iter().filter(|other| !other.down && !other.draining && !other.is(name));
        let mut served = self.named(name).filter(|server| !server.down).map(|server| server.upstream);
        served.find(|upstream| others().all(|other| other.upstream != *upstream)).map(|(name, _)| name)
    }

    /// The text with a mark on each server of this name that isn't down.
    pub fn drained(&self, name: &str) -> String {
        let mut text = self.text.to_owned();
        for server in self.named(name).rev().filter(|server| !server.down) {
            text.replace_range(server.end..=server.end, MARK);
        }
        text
    }

    /// The text without the marks on servers of this name.
    pub fn restored(&self, name: &str) -> String {
        let mut text = self.text.to_owned();
        for server in self.named(name).rev() {
            let start = server.end - " down".len();
            if text.get(start..start + MARK.len()) == Some(MARK) {
                text.replace_range(start..start + MARK.len(), ";");
            }
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_servers_of_the_node_are_marked() {
        let layout = "# server a;\r\nmap $x $y { server a; '}' \"${x};\"; }\n\
                      upstream one { server 'a:80' # down;\n weight=2@ server ab:80; server a:81 down; }\n\
                      upstream two{server a@server b down;}";
        let text = layout.replace('@', ";");
        let upstreams = Upstreams::parse(&text);
        assert_eq!(upstreams.drained("a"), layout.replace('@', MARK));
        assert_eq!(Upstreams::parse(&upstreams.drained("a")).restored("a"), text);
        assert_eq!(["a", "a:80", "b"].map(|name| upstreams.served_only_by(name)), [Some("two"), None, None]);
    }

    #[test]
    fn only_a_server_that_takes_new_clients_in_the_same_block_is_a_substitute() {
        for (text, last) in [
            ("upstream web { server a; server b drain; }", Some("web")),
            ("upstream web { server a drain; server b down; }", Some("web")),
            ("upstream web { server a drain; server b; }", None),
            ("upstream web { server a; server b drain; server c backup; }", None),
            ("http { upstream web { server a; } } stream { upstream web { server b; } }", Some("web")),
        ] {
            assert_eq!(Upstreams::parse(text).served_only_by("a"), last, "{text}");
        }
    }

    #[test]
    fn a_file_may_be_the_inside_of_a_block() {
        assert_eq!(Upstreams::parse("server [::1]:80;").drained("[::1]"), format!("server [::1]:80{MARK}"));
    }
}

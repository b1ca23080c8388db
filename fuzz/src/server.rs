//! What the server reads about its database and its load balancer.

use suture_server::traffic::haproxy::tables;
use suture_server::traffic::nginx::upstreams::Upstreams;

/// Reads the bytes as a database URL, an answer of HAProxy and a file of nginx.
///
/// # Panics
/// If draining a server of nginx has no effect, or can't be undone exactly.
pub fn server_texts(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    let _ = (suture_server::database::Url::parse(&text), tables::servers(&text), tables::activities(&text));
    let _ = (
        tables::stick_tables(&text),
        suture_proposal::invitation::Invitation::read(&text),
        suture_proposal::plan::Plan::read(&text).map(|plan| plan.lines()),
    );
    let before = Upstreams::parse(&text);
    let drained = before.drained("a");
    let after = Upstreams::parse(&drained);
    assert_eq!(after.is_down("a"), before.is_down("a").map(|_| true));
    assert_eq!(after.restored("a"), before.restored("a"));
}

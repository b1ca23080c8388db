//! Reaches a service as its own process would: in its network, below its root, and by its name servers.
//!
//! The thread keeps the agent's mounts, so it never loads a library or runs a program of the container.

mod names;

use std::cell::RefCell;
use std::fs::{self, File};
use std::io;
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::Path;
use std::sync::Arc;

use nix::fcntl::{OFlag, OpenHow, ResolveFlag, openat2};
use nix::sched::{CloneFlags, setns};
use reqwest::blocking::{Client, ClientBuilder};
use reqwest::dns::{Addrs, Name, Resolve, Resolving};

thread_local! {
    /// The process below whose root this thread reads.
    static PROCESS: RefCell<Option<Root>> = const { RefCell::new(None) };
}

#[derive(Clone)]
struct Root(Arc<File>);

/// Runs `job` on a thread in the network of a process. The requests of this crate then go there, also those of a new `Sampler`.
pub fn inside<T: Send>(pid: i32, job: impl FnOnce() -> T + Send) -> Result<T, String> {
    let differs = |part: &str| -> io::Result<Option<File>> {
        let theirs = File::open(format!("/proc/{pid}/{part}"))?;
        let [one, other] = [theirs.metadata()?, fs::metadata(format!("/proc/self/{part}"))?]
            .map(|file| (file.dev(), file.ino()));
        Ok((one != other).then_some(theirs))
    };
    let run = || -> io::Result<T> {
        differs("ns/net")?.map(|network| setns(network, CloneFlags::CLONE_NEWNET)).transpose()?;
        if differs("ns/mnt")?.or(differs("root")?).is_some() {
            PROCESS.set(Some(Root(Arc::new(File::open(format!("/proc/{pid}/root"))?))));
        }
        Ok(job())
    };
    let result = std::thread::scope(|scope| {
        std::thread::Builder::new()
            .spawn_scoped(scope, run)?
            .join()
            .map_err(|_| io::Error::other("its thread has failed"))?
    });
    result.map_err(|error| format!("process {pid} can't be reached: {error}"))
}

/// Wraps the job of a new thread. The kernel gives that thread the network of this one, but not the root.
pub(crate) fn inherited<T>(job: impl FnOnce() -> T) -> impl FnOnce() -> T {
    let root = PROCESS.with_borrow(Clone::clone);
    move || {
        PROCESS.set(root);
        job()
    }
}

/// Opens a file of the service. A pipe in its place holds nothing up.
pub(crate) fn open(path: &Path) -> io::Result<File> {
    PROCESS.with_borrow(|root| match root {
        Some(root) => root.open(path),
        None => File::options().read(true).custom_flags(OFlag::O_NONBLOCK.bits()).open(path),
    })
}

/// The addresses of `HOST:PORT`.
pub(crate) fn addresses(address: &str) -> io::Result<Vec<SocketAddr>> {
    let named = address.rsplit_once(':').filter(|_| address.parse::<SocketAddr>().is_err());
    PROCESS.with_borrow(|root| match root.as_ref().zip(named) {
        Some((root, (host, port))) => root.addresses(host, port.parse().map_err(io::Error::other)?),
        None => address.to_socket_addrs().map(Vec::from_iter),
    })
}

pub(crate) fn http_client() -> ClientBuilder {
    let client = Client::builder().no_proxy();
    match PROCESS.with_borrow(Clone::clone) {
        Some(root) => client.dns_resolver(Arc::new(root)),
        None => client,
    }
}

impl Root {
    /// No link leads out of the container, and no device is opened.
    fn open(&self, path: &Path) -> io::Result<File> {
        let confined = ResolveFlag::RESOLVE_IN_ROOT | ResolveFlag::RESOLVE_NO_MAGICLINKS;
        let place = File::from(openat2(
            &*self.0,
            path,
            OpenHow::new().flags(OFlag::O_PATH | OFlag::O_CLOEXEC).resolve(confined),
        )?);
        if !place.metadata()?.is_file() {
            return Err(io::Error::other("it is no regular file"));
        }
        File::open(format!("/proc/self/fd/{}", place.as_raw_fd()))
    }

    fn addresses(&self, host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        let found = names::look_up(host, &|path| self.open(Path::new(path)))?;
        Ok(found.into_iter().map(|address| SocketAddr::new(address, port)).collect())
    }
}

impl Resolve for Root {
    fn resolve(&self, name: Name) -> Resolving {
        let root = self.clone();
        Box::pin(async move {
            let found = tokio::task::spawn_blocking(move || root.addresses(name.as_str(), 0)).await??;
            Ok(Box::new(found.into_iter()) as Addrs)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_and_names_are_those_below_the_root() {
        let top = tempfile::tempdir().unwrap();
        fs::create_dir(top.path().join("etc")).unwrap();
        fs::write(top.path().join("etc/hosts"), "# 10.0.0.1 peer\n10.0.0.2\tother Peer # own\n").unwrap();
        std::os::unix::fs::symlink("../../../../etc/passwd", top.path().join("link")).unwrap();
        PROCESS.set(Some(Root(Arc::new(File::open(&top).unwrap()))));
        assert_eq!(open(Path::new("/link")).unwrap_err().kind(), io::ErrorKind::NotFound);
        assert_eq!(addresses("peer:1").unwrap(), [SocketAddr::from(([10, 0, 0, 2], 1))]);
    }
}

//! Receives fork, exec and exit events from the process connector (`linux/cn_proc.h`,
//! `linux/connector.h`).
//!
//! The connector works only in the host's network namespace and requires `CAP_NET_ADMIN` there.

use std::io;

use netlink_sys::{Socket, SocketAddr};

/// Index and value of the process connector (`CN_IDX_PROC`, `CN_VAL_PROC`), and its multicast
/// group.
const CONNECTOR: u32 = 1;
/// `PROC_CN_MCAST_LISTEN`.
const LISTEN: u32 = 1;
/// `PROC_EVENT_FORK`, `PROC_EVENT_EXEC` and `PROC_EVENT_EXIT`.
const FORK: u32 = 0x1;
const EXEC: u32 = 0x2;
const EXIT: u32 = 0x8000_0000;
/// Lengths of `struct nlmsghdr`, `struct cn_msg` and the header of `struct proc_event`.
const NETLINK_HEADER_LEN: usize = 16;
const CONNECTOR_HEADER_LEN: usize = 20;
const EVENT_HEADER_LEN: usize = 16;
/// `NLMSG_DONE`.
const DONE: u16 = 3;
/// Size of the receive buffer in bytes, for bursts of short-lived processes.
const BUFFER_LEN: usize = 4 << 20;
/// Longest message, with room to spare.
const MESSAGE_LEN: usize = 512;

/// An event from the process connector.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProcessEvent {
    /// A process has made a copy of itself. This comes before any event of the copy.
    Fork {
        /// The id of the original.
        parent: i32,
        /// The id of the copy.
        child: i32,
    },
    /// A process runs another program now.
    Exec(i32),
    /// A process has exited.
    Exit {
        /// Its id.
        pid: i32,
        /// Its `wait` status.
        status: i32,
    },
    /// There were more events than could be read: anything may have happened.
    Lost,
}

/// A subscription to process events.
#[derive(Debug)]
pub struct ProcessEvents {
    socket: Socket,
    message: Vec<u8>,
}

impl ProcessEvents {
    /// Subscribes to the events.
    ///
    /// # Errors
    /// This process lacks `CAP_NET_ADMIN` or is outside the host's network namespace.
    pub fn listen() -> io::Result<Self> {
        let socket = Socket::new(libc::NETLINK_CONNECTOR)?;
        // If this fails, a burst loses more events, and the loss is reported.
        let _ = socket.set_rx_buf_sz(BUFFER_LEN);
        socket.bind(&SocketAddr::new(0, CONNECTOR))?;
        socket.connect(&SocketAddr::new(0, CONNECTOR))?;
        socket.send(&subscription(&LISTEN.to_ne_bytes()), 0)?;
        // Since Linux 6.6 events can be chosen (`struct proc_input`). Older kernels take no notice
        // of a message of this length.
        let chosen = [LISTEN.to_ne_bytes(), (FORK | EXEC | EXIT).to_ne_bytes()].concat();
        socket.send(&subscription(&chosen), 0)?;
        Ok(Self { socket, message: vec![0; MESSAGE_LEN] })
    }

    /// Waits for the next event.
    pub fn wait(&mut self) -> io::Result<ProcessEvent> {
        /// `ENOBUFS`.
        const NO_ROOM: i32 = 105;
        loop {
            let len = match self.socket.recv(&mut self.message, 0) {
                Ok(len) => len,
                Err(error) if error.raw_os_error() == Some(NO_ROOM) => return Ok(ProcessEvent::Lost),
                Err(error) => return Err(error),
            };
            if let Some(event) = event(&self.message[..len]) {
                return Ok(event);
            }
        }
    }
}

/// A message to the connector.
fn subscription(data: &[u8]) -> Vec<u8> {
    let mut message = Vec::new();
    let len = NETLINK_HEADER_LEN + CONNECTOR_HEADER_LEN + data.len();
    message.extend((len as u32).to_ne_bytes());
    message.extend(DONE.to_ne_bytes());
    // No flags, no sequence number, and the sender is the socket.
    message.extend([0; NETLINK_HEADER_LEN - 6]);
    message.extend(CONNECTOR.to_ne_bytes());
    message.extend(CONNECTOR.to_ne_bytes());
    message.extend([0; 8]);
    message.extend((data.len() as u16).to_ne_bytes());
    message.extend([0; 2]);
    message.extend(data);
    message
}

/// The event in a message. Threads are not told apart from processes by the kernel; here only
/// processes count.
fn event(message: &[u8]) -> Option<ProcessEvent> {
    let event = message.get(NETLINK_HEADER_LEN + CONNECTOR_HEADER_LEN..)?;
    let data = event.get(EVENT_HEADER_LEN..)?;
    let word = |bytes: &[u8], index: usize| {
        let bytes = bytes.get(index * 4..index * 4 + 4)?;
        Some(u32::from_ne_bytes(bytes.try_into().ok()?))
    };
    let (thread, pid) = (word(data, 0)?, word(data, 1)?);
    match word(event, 0)? {
        // The parent comes first, and then the thread and the process of the child.
        FORK if word(data, 2)? == word(data, 3)? => {
            Some(ProcessEvent::Fork { parent: pid as i32, child: word(data, 3)? as i32 })
        }
        EXEC => Some(ProcessEvent::Exec(pid as i32)),
        EXIT if thread == pid => Some(ProcessEvent::Exit { pid: pid as i32, status: word(data, 2)? as i32 }),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(what: u32, data: &[u32]) -> Vec<u8> {
        let mut message = vec![0; NETLINK_HEADER_LEN + CONNECTOR_HEADER_LEN];
        message.extend(what.to_ne_bytes());
        message.extend([0; EVENT_HEADER_LEN - 4]);
        message.extend(data.iter().flat_map(|word| word.to_ne_bytes()));
        message
    }

    #[test]
    fn fork_exec_and_exit_are_reported() {
        assert_eq!(event(&message(FORK, &[6, 5, 7, 7])), Some(ProcessEvent::Fork { parent: 5, child: 7 }));
        assert_eq!(event(&message(EXEC, &[7, 7])), Some(ProcessEvent::Exec(7)));
        let exit = ProcessEvent::Exit { pid: 7, status: 11 };
        assert_eq!(event(&message(EXIT, &[7, 7, 11, 17])), Some(exit));
    }

    #[test]
    fn threads_other_events_and_short_messages_are_ignored() {
        assert_eq!(event(&message(EXIT, &[8, 7, 0, 17])), None);
        assert_eq!(event(&message(FORK, &[1, 1, 8, 7])), None);
        assert_eq!(event(&message(4, &[7, 7, 8, 8])), None);
        let whole = message(EXEC, &[7, 7]);
        assert!((0..whole.len()).all(|len| event(&whole[..len]).is_none()));
    }
}

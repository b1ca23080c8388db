//! An operator's requests to the server: proves who sends them, and repeats them while it is unavailable.

use std::cell::RefCell;
use std::path::Path;
use std::rc::Rc;
use std::time::{Duration, Instant};

use jiff::Timestamp;
use suture_fleet_api::act::{Act, Command, Credentials};
use suture_fleet_api::view::LogLine;
use suture_fleet_api::{ApiError, ErrorKind};
use suture_host::signer::BoxedSigner;
use suture_host::{Failure, files};
use suture_transport::{Endpoint, OperatorClient, secret};

use crate::Progress;

/// The code of a failure that may pass by itself.
pub const UNAVAILABLE: &str = "unavailable";
/// What to do without a CA certificate.
pub const NAME_THE_CA: &str = "name the fleet's ca.pem with --ca, or in SUTURE_SERVER_CA";
const TIMEOUT: Duration = Duration::from_secs(30);
const REPEAT_AFTER: Duration = Duration::from_millis(250);
/// Well below the life of a signature, because the server logs each expired one as a refusal.
const RENEW_LOGIN_AFTER: Duration = Duration::from_mins(2);

/// The server of a fleet, as one operator reaches it.
pub struct Connection<'c> {
    client: OperatorClient,
    /// The digest of the CA that the operator named.
    fleet: String,
    proof: Proof,
    login: RefCell<Option<(Instant, Credentials)>>,
    /// How long a request is repeated.
    pub timeout: Duration,
    progress: &'c dyn Progress,
}

/// How an operator proves who they are.
pub enum Proof {
    /// A key of the trust root.
    Key(Rc<BoxedSigner>),
    /// The secret of a token.
    Token(String),
}

impl<'c> Connection<'c> {
    /// Reads the CA certificate, and only then gets the `proof`. Nothing is sent yet.
    pub fn new(
        urls: &str,
        ca: &Path,
        proof: impl FnOnce() -> Result<Proof, Failure>,
        progress: &'c dyn Progress,
    ) -> Result<Self, Failure> {
        let urls_given = urls.split(',').map(|url| url.trim().to_owned()).collect();
        let endpoint = Endpoint { urls: urls_given, ca: files::read_text(ca, "the CA certificate")? };
        let fleet = endpoint.fleet_id().map_err(|error| {
            Failure::usage(format!("`{}` is not a CA certificate", ca.display()))
                .why(&error)
                .help(NAME_THE_CA)
        })?;
        let client = OperatorClient::new(&endpoint)
            .map_err(|error| Failure::usage(format!("the server `{urls}` can't be used")).why(&error))?;
        Ok(Self { client, fleet, proof: proof()?, login: RefCell::new(None), timeout: TIMEOUT, progress })
    }

    /// The id of the fleet.
    pub fn fleet(&self) -> &str {
        &self.fleet
    }

    /// Has the server carry out `command` once, however often it must be sent. Returns the id of the act.
    pub fn act(&self, command: Command, reason: &str) -> Result<String, Failure> {
        let act = Act { id: secret(), reason: reason.to_owned(), command, signature: None };
        let mut was_sent = false;
        let answer = self.repeat(|| {
            let (token, act) = match &self.proof {
                Proof::Key(key) => (None, self.sign(act.clone(), key)?),
                Proof::Token(token) => (Some(token.as_str()), act.clone()),
            };
            was_sent = true;
            self.client.act(token, &act).map_err(failure)
        });
        match answer {
            Err(failure) if was_sent && failure.code == UNAVAILABLE => Err(failure
                .help("the request may have arrived; look at `suture fleet log` when the server is back")),
            answer => answer.map(|()| act.id),
        }
    }

    /// Sends a request that reads or uploads.
    pub fn ask<T>(
        &self,
        request: impl Fn(&OperatorClient, &Credentials) -> Result<T, ApiError>,
    ) -> Result<T, Failure> {
        self.repeat(|| {
            if let Some((_, login)) =
                self.login.borrow().as_ref().filter(|(at, _)| at.elapsed() < RENEW_LOGIN_AFTER)
            {
                match request(&self.client, login) {
                    // A clock has jumped, or this machine was suspended.
                    Err(error) if error.code == ErrorKind::Unauthenticated => {}
                    answer => return answer.map_err(failure),
                }
            }
            request(&self.client, &self.log_in()?).map_err(failure)
        })
    }

    /// All lines of the log from the entry `from` on.
    pub fn log_from(&self, rollout: Option<&str>, from: u64) -> Result<Vec<LogLine>, Failure> {
        let (mut lines, mut next) = (Vec::new(), Some(from));
        while let Some(from) = next {
            let page = self.ask(|client, login| client.log(login, rollout, Some(from)))?;
            next = page.last().filter(|last| last.index > from).and_then(|last| last.index.checked_add(1));
            lines.extend(page);
        }
        Ok(lines)
    }

    /// The time on the server's clock after `life`.
    pub fn expiry(&self, life: Duration) -> Result<Timestamp, Failure> {
        Ok(self.repeat(|| self.now())?.checked_add(life).unwrap_or(Timestamp::MAX))
    }

    fn log_in(&self) -> Result<Credentials, Failure> {
        let key = match &self.proof {
            Proof::Key(key) => key,
            Proof::Token(token) => return Ok(Credentials::Token(token.clone())),
        };
        let act = Act { id: secret(), reason: String::new(), command: Command::Login, signature: None };
        let login = Credentials::Login(Box::new(self.sign(act, key)?));
        self.login.replace(Some((Instant::now(), login.clone())));
        Ok(login)
    }

    fn sign(&self, act: Act, key: &BoxedSigner) -> Result<Act, Failure> {
        act.sign(&self.fleet, self.now()?, key.as_ref())
            .map_err(|error| Failure::unexpected("the request can't be signed").why(&error))
    }

    fn now(&self) -> Result<Timestamp, Failure> {
        let info = self.client.info().map_err(failure)?;
        if info.fleet == self.fleet {
            return Ok(info.now);
        }
        Err(Failure::refused("the server belongs to another fleet")
            .with_code("other-fleet")
            .why(&format!(
                "it names fleet {:.12}, and the CA certificate is of {:.12}",
                info.fleet, self.fleet
            ))
            .help("check --server, and give --ca a file with only that fleet's certificate"))
    }

    fn repeat<T>(&self, mut request: impl FnMut() -> Result<T, Failure>) -> Result<T, Failure> {
        let (began, mut is_noted) = (Instant::now(), false);
        loop {
            match request() {
                Err(failure) if failure.code == UNAVAILABLE && began.elapsed() < self.timeout => {
                    if !std::mem::replace(&mut is_noted, true) {
                        let why = failure.why.unwrap_or_default();
                        self.progress
                            .note(&format!("waiting up to {:?} for the server: {why}", self.timeout));
                    }
                    std::thread::sleep(REPEAT_AFTER);
                }
                answer => return answer,
            }
        }
    }
}

fn failure(ApiError { code, message }: ApiError) -> Failure {
    match code {
        ErrorKind::BadInput => Failure::usage(message),
        ErrorKind::NotFound => Failure::usage(message).with_code("not-found"),
        ErrorKind::Conflict => Failure::by_target(message).with_code("conflict"),
        ErrorKind::Unauthenticated => Failure::refused(message).with_code("unauthenticated"),
        ErrorKind::Forbidden => Failure::refused(message).with_code("forbidden"),
        ErrorKind::Unavailable => Failure::unexpected("the server is unavailable")
            .with_code(UNAVAILABLE)
            .why(&message)
            .help("check --server and --ca, and that the server runs"),
    }
}

//! A server on a thread, and raw connections to it.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use jiff::Timestamp;
use suture_fleet_api::act::{Act, Credentials};
use suture_fleet_api::exposure::ExposureView;
use suture_fleet_api::node::{
    DesiredState, Issued, JoinRequest, NodeReport, Peer, Position, Receipt, RenewRequest,
};
use suture_fleet_api::proposal::ReviewPage;
use suture_fleet_api::recovery::{Offer, OfferReceipt};
use suture_fleet_api::software::SoftwareView;
use suture_fleet_api::view::{Approvals, FleetView, Identity, Info, LogLine, RolloutView, SignedPatch};
use suture_fleet_api::{ApiError, ErrorKind};
use suture_server::web::{Backend, Program, Route};
use suture_transport::{Ca, Endpoint, NodeClient, OperatorClient, csr, new_key};
use tokio::sync::watch;
use tokio_rustls::rustls::{ClientConnection, StreamOwned};

pub(crate) const TIMEOUT: Duration = Duration::from_mins(1);
pub(crate) const TOKEN: &str = "authorization: Bearer good\r\n";
pub(crate) const DAY: Duration = Duration::from_hours(24);

type Result<T> = std::result::Result<T, ApiError>;

pub(crate) struct Echo {
    pub(crate) route: watch::Sender<Route>,
    pub(crate) log_size: watch::Sender<u64>,
    pub(crate) desired: Mutex<watch::Sender<Arc<DesiredState>>>,
    pub(crate) revoked: AtomicBool,
    /// The last answer of a node to a request for a program.
    pub(crate) handed_over: Mutex<Option<std::result::Result<Program, String>>>,
}

impl Echo {
    fn check(&self, secret: &str) -> Result<()> {
        let counts = secret == "good" && !self.revoked.load(Ordering::Relaxed);
        counts.then_some(()).ok_or(ErrorKind::Unauthenticated.because("unknown or revoked"))
    }
}

#[expect(clippy::unused_async_trait_impl, reason = "an echo has nothing to wait for")]
impl Backend for Echo {
    fn route(&self) -> watch::Receiver<Route> {
        self.route.subscribe()
    }
    fn log_size(&self) -> watch::Receiver<u64> {
        self.log_size.subscribe()
    }
    fn info(&self) -> Info {
        Info { fleet: "fleet".to_owned(), version: String::new(), now: Timestamp::now() }
    }
    fn metrics(&self) -> String {
        "# EOF\n".to_owned()
    }
    async fn join(&self, request: JoinRequest) -> Result<Issued> {
        Ok(Issued { node: request.token, certificate: request.csr })
    }
    async fn renew(&self, peer: Peer, request: RenewRequest) -> Result<Issued> {
        Ok(Issued { node: peer.node, certificate: request.csr })
    }
    async fn leave(&self, _: Peer) -> Result<()> {
        Ok(())
    }
    async fn desired(&self, _: Peer) -> Result<watch::Receiver<Arc<DesiredState>>> {
        self.check("good").map(|()| self.desired.lock().unwrap().subscribe())
    }
    async fn report(&self, _: Peer, _: NodeReport) -> Result<Receipt> {
        Ok(Receipt::default())
    }
    async fn file(&self, peer: Peer, _: String) -> Result<Arc<[u8]>> {
        Ok(peer.node.as_bytes().into())
    }
    async fn hand_over(
        &self,
        _: Peer,
        _: String,
        answer: std::result::Result<Program, String>,
    ) -> Result<()> {
        *self.handed_over.lock().unwrap() = Some(answer);
        Ok(())
    }
    async fn program(&self, _: Identity, build: String) -> Result<Program> {
        self.handed_over
            .lock()
            .unwrap()
            .take()
            .unwrap_or(Err(build))
            .map_err(|why| ErrorKind::Conflict.because(why))
    }
    async fn identify(&self, credentials: Credentials) -> Result<Identity> {
        let name = match credentials {
            Credentials::Token(secret) => secret,
            Credentials::Login(act) => act.id,
        };
        self.check(&name).map(|()| Identity { name, roles: Vec::new(), may: Vec::new() })
    }
    async fn act(&self, token: Option<String>, act: Act) -> Result<()> {
        self.check(&token.unwrap_or(act.id))
    }
    async fn upload_bundle(&self, by: Identity, bundle: Vec<u8>) -> Result<Approvals> {
        Ok(Approvals { present: vec![by.name, bundle.len().to_string()], missing: Vec::new() })
    }
    async fn upload_statements(&self, _: Identity, bundle: String, _: Vec<u8>) -> Result<Approvals> {
        Ok(Approvals { present: vec![bundle], missing: Vec::new() })
    }
    async fn upload_scan(&self, _: Identity, _: Vec<u8>) -> Result<()> {
        Ok(())
    }
    async fn fleet(&self) -> Result<FleetView> {
        Ok(FleetView {
            proposals: Vec::new(),
            leader: String::new(),
            position: Position::default(),
            nodes: vec![],
            rollouts: vec![],
            pools: vec![],
            sources: vec![],
        })
    }
    async fn software(&self) -> Result<SoftwareView> {
        Ok(SoftwareView::default())
    }
    async fn proposed(&self, name: String) -> Result<[Arc<[u8]>; 2]> {
        Ok([name.as_bytes().into(), Arc::default()])
    }
    async fn review(&self, title: String) -> Result<ReviewPage> {
        Ok(ReviewPage { title, ..ReviewPage::default() })
    }
    async fn recover(&self, _: Peer, offer: Offer) -> Result<OfferReceipt> {
        Ok(OfferReceipt { missing: Vec::new(), deposit: offer.deposit })
    }
    async fn recover_file(&self, _: Peer, _: String, _: Option<Vec<u8>>) -> Result<()> {
        Ok(())
    }
    async fn amendments(&self, _: Option<Peer>) -> Result<Vec<Act>> {
        Ok(Vec::new())
    }
    async fn rollout(&self, name: String) -> Result<RolloutView> {
        Err(ErrorKind::NotFound.because(name))
    }
    async fn signer(&self, _: String, _: Option<Timestamp>) -> Result<Vec<SignedPatch>> {
        Ok(Vec::new())
    }
    async fn exposure(&self, name: Option<String>) -> Result<ExposureView> {
        name.map_or(Ok(ExposureView::default()), |name| Err(ErrorKind::NotFound.because(name)))
    }
    async fn log(&self, rollout: Option<String>, from: Option<u64>) -> Result<Vec<LogLine>> {
        let (at, text) = (Timestamp::UNIX_EPOCH, "a\n\nevent: b");
        let line =
            |index| LogLine { index, at, kind: String::new(), rollout: rollout.clone(), text: text.into() };
        Ok((from.unwrap_or(0)..*self.log_size.borrow()).map(line).collect())
    }
    async fn export(&self) -> Result<suture_server::web::Parts> {
        let (sender, parts) = tokio::sync::mpsc::channel(2);
        for part in ["l", "og"] {
            sender.try_send(Ok(part.into())).unwrap();
        }
        Ok(parts)
    }
}

pub(crate) struct Server {
    pub(crate) backend: Arc<Echo>,
    pub(crate) address: SocketAddr,
    pub(crate) metrics: SocketAddr,
    pub(crate) endpoint: Endpoint,
    ca: Ca,
}

impl Server {
    pub(crate) fn start() -> Self {
        let (pem, key) = Ca::generate(Timestamp::now()).unwrap();
        let ca = Ca::load(&pem, &key).unwrap();
        let tls = ca.server_config(&["127.0.0.1".to_owned()], Timestamp::now()).unwrap();
        let listeners = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let [address, metrics] = listeners.each_ref().map(|listener| listener.local_addr().unwrap());
        let backend = Arc::new(Echo {
            route: watch::Sender::new(Route::Here),
            log_size: watch::Sender::new(2),
            desired: Mutex::default(),
            revoked: AtomicBool::new(false),
            handed_over: Mutex::default(),
        });
        let echo = backend.clone();
        let serve = async {
            let [api, plain] = listeners.map(|listener| {
                listener.set_nonblocking(true).unwrap();
                listener.try_into().unwrap()
            });
            tokio::spawn(suture_server::web::serve_metrics(plain, echo.clone()));
            suture_server::web::serve(api, tls, echo).await;
        };
        thread::spawn(|| {
            tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(serve);
        });
        Self {
            backend,
            address,
            metrics,
            endpoint: Endpoint { urls: vec![format!("https://{address}")], ca: pem },
            ca,
        }
    }

    /// The certificate and the key of the node `web`.
    pub(crate) fn certify(&self, issued: Timestamp, life: Duration) -> (String, String) {
        let (peer, key) = (Peer { node: "web".to_owned(), enrollment: "1".to_owned() }, new_key().unwrap());
        (self.ca.issue(&peer, &csr(&key).unwrap(), issued, life).unwrap(), key)
    }

    pub(crate) fn node(&self, issued: Timestamp) -> NodeClient {
        let (certificate, key) = self.certify(issued, DAY);
        NodeClient::new(&self.endpoint, &certificate, &key).unwrap()
    }

    pub(crate) fn operator(&self) -> OperatorClient {
        OperatorClient::new(&self.endpoint).unwrap()
    }

    pub(crate) fn connect(&self, node: Option<&(String, String)>) -> Raw<impl Read + Write + use<>> {
        let tls = self.endpoint.tls(node.map(|(certificate, key)| (&**certificate, &**key))).unwrap();
        let tls = ClientConnection::new(tls.into(), self.address.ip().into()).unwrap();
        Raw(BufReader::new(StreamOwned::new(tls, tcp(self.address))))
    }
}

pub(crate) fn tcp(address: SocketAddr) -> TcpStream {
    let stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    stream.set_nodelay(true).unwrap();
    stream
}

/// One connection.
pub(crate) struct Raw<S>(pub(crate) BufReader<S>);

#[derive(Debug)]
pub(crate) struct Answer {
    pub(crate) status: u16,
    pub(crate) head: Vec<String>,
    pub(crate) body: String,
}

impl<S: Read + Write> Raw<S> {
    /// The answer, or `None` if the server closes the connection. The body of a stream is left unread.
    pub(crate) fn ask(&mut self, request: &str, headers: &str, body: &str) -> Option<Answer> {
        let request = format!("{request} HTTP/1.1\r\n{headers}\r\n{body}");
        self.0.get_mut().write_all(request.as_bytes()).ok()?;
        let head: Vec<_> = self
            .0
            .by_ref()
            .lines()
            .map_while(std::io::Result::ok)
            .take_while(|line| !line.is_empty())
            .collect();
        let len = head.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
        let body = std::io::read_to_string(self.0.by_ref().take(len.unwrap_or(0))).unwrap();
        Some(Answer { status: head.first()?[9..12].parse().unwrap(), head, body })
    }

    pub(crate) fn get(&mut self, path: &str) -> Option<u16> {
        self.ask(&format!("GET {path}"), "", "").map(|answer| answer.status)
    }
}

#[track_caller]
pub(crate) fn until(mut condition: impl FnMut() -> bool) {
    let began = Instant::now();
    while !condition() {
        assert!(began.elapsed() < TIMEOUT, "the condition never held");
        thread::sleep(Duration::from_millis(10));
    }
}

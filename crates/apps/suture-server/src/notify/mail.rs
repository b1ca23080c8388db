//! Sends messages as plain-text mail over SMTP.

use std::path::PathBuf;

use lettre::message::header::{ContentType, HeaderName, HeaderValue};
use lettre::message::{Mailbox, MessageBuilder};
use lettre::transport::smtp::authentication::Credentials;
use lettre::transport::smtp::client::{Certificate, CertificateStore, Tls, TlsParameters};
use lettre::transport::smtp::extension::ClientId;
use lettre::{SmtpTransport, Transport as _};
use serde::Deserialize;
use suture_text::page::clean;

use crate::notify::channel::{Channel, Message, TIMEOUT, read, read_roots, shortened};
use crate::notify::greeting;

const SUBJECT_CHARS_MAX: usize = 120;

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Mail {
    host: String,
    port: Option<u16>,
    #[serde(default)]
    security: Security,
    ca_file: Option<PathBuf>,
    /// The name in `EHLO`.
    greeting: Option<String>,
    user: Option<String>,
    password_file: Option<PathBuf>,
    from: String,
    to: Vec<String>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Security {
    #[default]
    Starttls,
    Tls,
    Plain,
}

impl Mail {
    fn tls(&self) -> Result<TlsParameters, String> {
        let mut tls = TlsParameters::builder(self.host.clone());
        if let Some(path) = &self.ca_file {
            let roots = read_roots(path, Certificate::from_pem)?;
            tls = tls.certificate_store(CertificateStore::None).add_root_certificate(roots);
        }
        tls.build().map_err(|error| error.to_string())
    }

    fn credentials(&self) -> Result<Option<Credentials>, String> {
        match (&self.user, &self.password_file) {
            (None, None) => Ok(None),
            _ if self.security == Security::Plain => {
                Err("a password needs the `security` `starttls` or `tls`".into())
            }
            (Some(user), Some(path)) => read("password_file", path, |text| match text.lines().next() {
                None | Some("") => Err("its first line must be the password"),
                Some(password) => Ok(Some(Credentials::new(user.clone(), password.to_owned()))),
            }),
            _ => Err("give both `user` and `password_file`, or neither".into()),
        }
    }

    fn port(&self) -> u16 {
        self.port.unwrap_or(match self.security {
            Security::Starttls => 587,
            Security::Tls => 465,
            Security::Plain => 25,
        })
    }

    fn greeting(&self) -> Result<Option<ClientId>, String> {
        let read =
            |text| greeting::of_setting(text).ok_or("`greeting` must be this machine's name or IP address");
        Ok(self.greeting.as_deref().map(read).transpose()?)
    }

    fn transport(&self, greeting: ClientId) -> Result<SmtpTransport, String> {
        let tls = match self.security {
            Security::Starttls => Tls::Required(self.tls()?),
            Security::Tls => Tls::Wrapper(self.tls()?),
            Security::Plain => Tls::None,
        };
        let mut transport =
            SmtpTransport::builder_dangerous(&self.host).tls(tls).port(self.port()).hello_name(greeting);
        if let Some(credentials) = self.credentials()? {
            transport = transport.credentials(credentials);
        }
        Ok(transport.timeout(Some(TIMEOUT)).build())
    }

    fn addressed(&self) -> Result<MessageBuilder, String> {
        let mail = MessageBuilder::new().from(mailbox("from", &self.from)?);
        self.to.iter().try_fold(mail, |mail, to| Ok(mail.to(mailbox("to", to)?)))
    }
}

impl Channel for Mail {
    fn check(&self) -> Result<(), String> {
        let is_name = !self.host.is_empty() && !self.host.contains([':', '/', '@', ' ']);
        if !is_name && self.host.parse::<std::net::Ipv6Addr>().is_err() {
            return Err("`host` must be only a name or an IP address; the port goes in `port`".into());
        }
        if self.to.is_empty() {
            return Err("`to` needs at least one address".into());
        }
        self.addressed()?;
        self.transport(self.greeting()?.unwrap_or_default()).map(drop)
    }

    fn host(&self) -> String {
        self.host.clone()
    }

    fn destination(&self) -> String {
        self.to.join(",")
    }

    fn send(&self, message: &Message) -> Result<(), String> {
        let (line, fleet, text) = (message.line, clean(message.fleet), message.text());
        let about = clean(line.rollout.as_deref().unwrap_or("fleet"));
        let body = format!(
            "{about}: {text}\n\nTime: {:.0}\nFleet: {fleet}\nLog entry: {} ({})\n",
            line.at, line.index, line.kind
        );
        let automatic =
            HeaderValue::new(HeaderName::new_from_ascii_str("Auto-Submitted"), "auto-generated".into());
        // A mail reader would decode `=?...?=`.
        let subject = format!("[Suture] {about}: {text}").replace("=?", "= ?");
        let mail = self
            .addressed()?
            .message_id(Some(format!("<{}@{}>", message.id(), mailbox("from", &self.from)?.email.domain())))
            .subject(shortened(&subject, SUBJECT_CHARS_MAX))
            .raw_header(automatic)
            .header(ContentType::TEXT_PLAIN)
            .body(body)
            .map_err(|error| error.to_string())?;
        let greeting = self.greeting()?.unwrap_or_else(|| greeting::of_machine(&self.host, self.port()));
        self.transport(greeting)?.send(&mail).map(drop).map_err(|error| error.to_string())
    }
}

fn mailbox(key: &str, text: &str) -> Result<Mailbox, String> {
    let mailbox = text.parse().ok().filter(|_| !text.contains(char::is_control));
    mailbox.ok_or_else(|| format!("`{key}`: `{text}` is not a mail address"))
}

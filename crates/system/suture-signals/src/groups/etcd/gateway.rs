//! Calls the JSON gateway of an etcd member, and logs in when the member asks for that.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use reqwest::Method;
use serde_json::{Value, json};
use suture_agent::{UserLogin, Website};

use crate::http::{self, Resource};
use crate::{password, probes};

/// The gRPC codes for a user without the permission, and for a token that isn't valid.
const DENIED: u64 = 7;
const UNAUTHENTICATED: u64 = 16;
/// A login that is refused, or that other members don't know, isn't repeated sooner.
const LOGIN_PAUSE: Duration = Duration::from_secs(10);

/// When the agent logged in, and its token or the refusal.
type Login = (Instant, Result<String, String>);

/// By URL and user. Each login costs etcd a password hash and an entry in its log, so a token is kept.
static LOGINS: Mutex<BTreeMap<(String, String), Login>> = Mutex::new(BTreeMap::new());

fn logins() -> MutexGuard<'static, BTreeMap<(String, String), Login>> {
    LOGINS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Why a member that has answered doesn't do something.
pub(super) struct Refusal {
    code: Option<u64>,
    pub(super) message: String,
}

impl Refusal {
    fn wants_token(&self) -> bool {
        self.code == Some(UNAUTHENTICATED)
            || ["user name is empty", "revision of auth store is old", "revision in header is old"]
                .iter()
                .any(|words| self.message.ends_with(words))
    }

    pub(super) fn is_about_the_user(&self) -> bool {
        self.code == Some(DENIED) || self.wants_token()
    }

    pub(super) fn is_from_a_learner(&self) -> bool {
        self.message.ends_with("not supported for learner")
    }

    pub(super) fn explained(&self, path: &str) -> String {
        let advice = match self.code {
            Some(DENIED) => "; give a `user` with the role `root`",
            _ if self.wants_token() => "; give the group a `user` and its `password_file`",
            _ => "",
        };
        format!("{path}: {}{advice}", self.message)
    }
}

type Answer = Result<Result<Value, Refusal>, String>;

fn post(member: &Resource, path: &str, body: &Value, token: Option<&str>) -> Answer {
    let mut request = member.below(Method::POST, path).body(body.to_string());
    if let Some(token) = token {
        request = request.header("Authorization", token);
    }
    let (status, text) = http::send(request)?;
    let answer: Value = serde_json::from_str(&text).map_err(|_| {
        if text.starts_with("CommonName") {
            "with logins, etcd's gateway refuses a `certificate` with a common name; give one without".into()
        } else {
            format!("the answer to {path} is {status} without JSON; check the URL")
        }
    })?;
    if status.is_success() {
        return Ok(Ok(answer));
    }
    let message = probes::excerpt(answer["message"].as_str().unwrap_or("refused"));
    Ok(Err(Refusal { code: answer["code"].as_u64(), message }))
}

/// The member on this node.
pub(super) struct Gateway<'a> {
    site: &'a Website,
    login: Option<&'a UserLogin>,
    member: Resource,
}

impl<'a> Gateway<'a> {
    pub(super) fn new(
        site: &'a Website,
        login: Option<&'a UserLogin>,
        timeout: Duration,
    ) -> Result<Self, String> {
        Ok(Self { site, login, member: Resource::of(site, timeout)? })
    }

    /// A page that needs no login.
    pub(super) fn page(&self, path: &str) -> Result<String, String> {
        http::fetch(self.member.below(Method::GET, path))
    }

    fn key(&self) -> (String, String) {
        (self.site.url.clone(), self.login.map_or_default(|login| login.user.clone()))
    }

    fn token(&self) -> Option<String> {
        logins().get(&self.key())?.1.clone().ok()
    }

    fn log_in(&self, login: &UserLogin) -> Result<(), String> {
        if let Some((at, Err(why))) = logins().get(&self.key())
            && at.elapsed() < LOGIN_PAUSE
        {
            return Err(why.clone());
        }
        let body = json!({ "name": login.user, "password": password::read(&login.password_file)? });
        let token = match post(&self.member, "v3/auth/authenticate", &body, None)? {
            Ok(answer) => Ok(answer["token"].as_str().unwrap_or_default().to_owned()),
            Err(refusal) => Err(format!("the login of `{}` fails: {}", login.user, refusal.message)),
        };
        logins().insert(self.key(), (Instant::now(), token.clone()));
        token.map(drop)
    }

    /// A call with the token that there is.
    pub(super) fn try_call(&self, path: &str, body: &Value) -> Answer {
        post(&self.member, path, body, self.token().as_deref())
    }

    /// A call that is repeated with a new token, if the member wants one.
    pub(super) fn call(&self, path: &str, body: &Value) -> Answer {
        match (self.try_call(path, body)?, self.login) {
            (Err(refusal), Some(login)) if refusal.wants_token() => {
                self.log_in(login)?;
                self.try_call(path, body)
            }
            (answer, _) => Ok(answer),
        }
    }

    /// A call to another member. The token never goes from TLS to a connection without.
    pub(super) fn call_peer(&self, url: &str, path: &str, body: &Value, timeout: Duration) -> Option<Value> {
        let url = http::url(url).ok()?;
        (url.scheme() == http::url(&self.site.url).ok()?.scheme()).then_some(())?;
        match post(&self.member.at(url, timeout), path, body, self.token().as_deref()).ok()? {
            Ok(answer) => Some(answer),
            Err(refusal) => {
                // A member forgets tokens when it restarts.
                if refusal.wants_token()
                    && let Some(login) = self.login
                    && logins().get(&self.key()).is_none_or(|(at, _)| at.elapsed() >= LOGIN_PAUSE)
                {
                    let _ = self.log_in(login);
                }
                None
            }
        }
    }
}

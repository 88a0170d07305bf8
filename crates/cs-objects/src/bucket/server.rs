//! Signs calls, repeats them, and names the cause if they fail.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use data_encoding::BASE64;
use hyper::body::Bytes;
use hyper::{Response, Uri};
use jiff::fmt::rfc2822::DateTimeParser;
use jiff::{SignedDuration, Timestamp};
use md5::{Digest, Md5};
use rusty_s3::{Method, UrlStyle};

use super::xml::Document;
use crate::client::aside;
use crate::http::{Http, Resolver};
use crate::{Code, Credentials, Failure, Pace, Place};

/// The region of servers that have none. R2 takes it for `auto`.
pub(super) const DEFAULT_REGION: &str = "us-east-1";

/// The pauses between the attempts of a call, in milliseconds.
const PAUSES_MS: [u64; 3] = [250, 1000, 4000];

/// How long a signature is valid, in seconds. The server checks that when a call begins.
const VALID_S: u64 = 15 * 60;

/// A smaller difference between the clocks is left as it is.
const CLOCK_TOLERANCE: SignedDuration = SignedDuration::from_secs(30);

/// The most bytes of an answer that is not an object. A list of 1,000 long names has 2 MB.
const MAX_DOCUMENT: u64 = 8 << 20;

/// The codes by which Alibaba, Tencent, Volcengine and Huawei ask for the bucket in the host.
const WANTS_HOST: [&str; 4] = [
    "SecondLevelDomainForbidden",
    "PathStyleDomainForbidden",
    "InvalidPathAccess",
    "VirtualHostDomainRequired",
];

pub(super) type Answer = Response<Vec<u8>>;

/// One call of the S3 API.
#[derive(Clone)]
pub(super) struct Call {
    method: Method,
    /// Empty for the bucket itself.
    key: String,
    query: BTreeMap<&'static str, String>,
    headers: BTreeMap<&'static str, String>,
    pub(super) body: Bytes,
    /// The bytes of an object that the answer may have.
    pub(super) expected: u64,
    pub(super) pace: Pace,
    /// Where a temporary redirect has sent this call.
    detour: Option<Uri>,
}

impl Call {
    pub(super) fn new(method: Method, key: String) -> Self {
        let (query, headers, body, expected, pace) = Default::default();
        Self { method, key, query, headers, body, expected, pace, detour: None }
    }

    pub(super) fn query<'a>(mut self, name: &'static str, value: impl Into<Option<&'a str>>) -> Self {
        self.query.extend(value.into().map(|value| (name, value.to_owned())));
        self
    }

    pub(super) fn header<'a>(mut self, name: &'static str, value: impl Into<Option<&'a str>>) -> Self {
        self.headers.extend(value.into().map(|value| (name, value.to_owned())));
        self
    }
}

/// The server of one bucket.
#[derive(Debug)]
pub(super) struct Server {
    endpoint: Option<String>,
    bucket: String,
    credentials: Credentials,
    http: Http,
    learned: Mutex<Learned>,
}

/// What the answers of the server correct.
#[derive(Clone, Debug, PartialEq)]
struct Learned {
    region: String,
    /// How far its clock is ahead.
    ahead: SignedDuration,
    /// Whether the name of the bucket is a part of the host, and not of the path.
    is_in_host: bool,
}

impl Server {
    pub(super) fn new(place: &Place, bucket: &str, resolver: Resolver) -> Result<Self, Failure> {
        let mut region = place.region.clone();
        if let Some(endpoint) = &place.endpoint {
            let uri: Uri = endpoint.parse().map_err(|_| Failure::Address)?;
            match uri.scheme_str() {
                _ if endpoint.contains(['@', '?', '#']) => return Err(Failure::Address),
                Some("http") if !place.plain_http => return Err(Failure::PlainHttp),
                Some("http" | "https") => region = region.or_else(|| region_in(uri.host()?)),
                _ => return Err(Failure::Address),
            }
        }
        let region = region.unwrap_or_else(|| DEFAULT_REGION.to_owned());
        if !is_word(&region) || !bucket.split('.').all(is_word) {
            return Err(Failure::Address);
        }
        let endpoint = place.endpoint.as_ref().map(|url| format!("{}/", url.trim_end_matches('/')));
        // Amazon prefers the bucket in the host, but its certificate covers no name with a dot.
        let is_in_host =
            endpoint.as_ref().is_none_or(|it| it.ends_with(".amazonaws.com/")) && !bucket.contains('.');
        Ok(Self {
            endpoint,
            bucket: bucket.to_owned(),
            credentials: place.credentials.clone().ok_or(Failure::Credentials)?,
            http: Http::new(resolver, place.ca_bundle.as_ref().map(Into::into)),
            learned: Mutex::new(Learned { region, ahead: SignedDuration::ZERO, is_in_host }),
        })
    }

    /// Returns the time of the server, as far as it is known.
    pub(super) fn now(&self) -> Timestamp {
        Timestamp::now().checked_add(self.learned().ahead).unwrap_or(Timestamp::MAX)
    }

    pub(super) fn region(&self) -> String {
        self.learned().region.clone()
    }

    pub(super) fn has_token(&self) -> bool {
        self.credentials.token.is_some()
    }

    /// Makes a call until it succeeds, or another attempt would not help.
    pub(super) async fn call(&self, mut call: Call) -> Result<Answer, Failure> {
        if call.method == Method::Put {
            // The server checks the bytes against this. S3 requires it wherever objects are locked.
            let body = call.body.clone();
            call.headers.insert("content-md5", aside(move || BASE64.encode(&Md5::digest(body))).await?);
        }
        let (mut pauses, mut last) = (PAUSES_MS.into_iter(), None);
        loop {
            let assumed = (self.learned().clone(), call.detour.clone());
            let failure = match self.attempt(&mut call).await {
                Ok(answer) => return Ok(answer),
                Err(failure) => failure,
            };
            let may_pass = match failure {
                Failure::TimedOut => last != Some(failure),
                Failure::UnknownHost => false,
                other => other.is_transient(),
            };
            let is_corrected = assumed != (self.learned().clone(), call.detour.clone());
            let pause_ms = pauses.next().filter(|_| may_pass || is_corrected).ok_or(failure)?;
            if !is_corrected {
                // The jitter keeps calls that failed together from returning together.
                let jitter_ms =
                    u64::from(Timestamp::now().subsec_microsecond().unsigned_abs()) % (pause_ms / 2);
                tokio::time::sleep(Duration::from_millis(pause_ms - jitter_ms)).await;
            }
            last = Some(failure);
        }
    }

    async fn attempt(&self, call: &mut Call) -> Result<Answer, Failure> {
        let request = self.sign(call).ok_or(Failure::Address)?;
        let asked = request.uri().clone();
        let answer = self.http.exchange(request, call.expected.max(MAX_DOCUMENT), &call.pace).await?;
        let date = header(&answer, "date").and_then(|date| DateTimeParser::new().parse_timestamp(date).ok());
        // The date of a long download is that of its beginning.
        let date = date.filter(|_| call.expected == 0 || !answer.status().is_success());
        if let Some(date) = date.filter(|date| date.duration_since(self.now()).abs() > CLOCK_TOLERANCE) {
            self.learned().ahead = date.duration_since(Timestamp::now());
        }
        if answer.status().is_success() {
            return Ok(answer);
        }
        let error = Document::parse(answer.body()).unwrap_or_default();
        let region = header(&answer, "x-amz-bucket-region").or(error.field("Region"));
        if let Some(region) = region.filter(|region| is_word(region)) {
            region.clone_into(&mut self.learned().region);
        }
        self.learned().is_in_host |= error.field("Code").is_some_and(|code| WANTS_HOST.contains(&code));
        if answer.status() == 307 {
            let location = header(&answer, "location").and_then(|it| it.parse().ok());
            call.detour = location.filter(|to| is_same_provider(&asked, to));
        }
        Err(cause(call, answer.status().as_u16(), &error))
    }

    fn sign(&self, call: &Call) -> Option<hyper::Request<Bytes>> {
        let (region, Credentials { key, secret, token }) = (self.region(), &self.credentials);
        let endpoint = self.endpoint.clone().unwrap_or_else(|| format!("https://s3.{region}.amazonaws.com/"));
        let style = if self.learned().is_in_host { UrlStyle::VirtualHost } else { UrlStyle::Path };
        let bucket =
            rusty_s3::Bucket::new(endpoint.parse().ok()?, style, self.bucket.clone(), region.clone()).ok()?;
        let mut url =
            if call.key.is_empty() { bucket.base_url().clone() } else { bucket.object_url(&call.key) };
        if let Some(detour) = &call.detour {
            url.set_host(detour.host()).ok()?;
            url.set_port(detour.port_u16()).ok()?;
        }
        let [query, headers] =
            [&call.query, &call.headers].map(|all| all.iter().map(|(name, it)| (*name, &**it)));
        // Some servers refuse a signature from the future, however near.
        let (date, token) = (self.now().checked_sub(2 * CLOCK_TOLERANCE).ok()?, token.as_deref());
        let url = rusty_s3::signing::sign(
            &date,
            call.method,
            url,
            key,
            secret,
            token,
            &region,
            VALID_S,
            query,
            headers,
        );
        let mut request = hyper::Request::builder().method(call.method.to_str()).uri(url.as_str());
        if call.method == Method::Put {
            request = request.header("content-length", call.body.len());
        }
        call.headers
            .iter()
            .fold(request, |request, (name, it)| request.header(*name, it))
            .body(call.body.clone())
            .ok()
    }

    fn learned(&self) -> MutexGuard<'_, Learned> {
        self.learned.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(super) fn header<'a>(answer: &'a Answer, name: &str) -> Option<&'a str> {
    answer.headers().get(name)?.to_str().ok()
}

/// Keeps a redirect from sending this device to a host that its user has not named.
fn is_same_provider(from: &Uri, to: &Uri) -> bool {
    let is_amazon = |uri: &Uri| uri.host().is_some_and(|host| host.ends_with(".amazonaws.com"));
    from.scheme() == to.scheme() && (from.host() == to.host() || is_amazon(from) && is_amazon(to))
}

/// Returns the region in a host such as `s3.us-west-004.backblazeb2.com`.
fn region_in(host: &str) -> Option<String> {
    let ["s3", region, _, _] = Vec::from_iter(host.split('.'))[..] else { return None };
    region.contains('-').then(|| region.to_owned())
}

fn is_word(text: &str) -> bool {
    (1..64).contains(&text.len()) && text.bytes().all(|it| it.is_ascii_alphanumeric() || b"-_".contains(&it))
}

/// Names the cause of an error. The server's own text is never passed on, since it may quote the key.
fn cause(call: &Call, status: u16, error: &Document) -> Failure {
    let (code, text) = (error.field("Code").unwrap_or_default(), error.field("Message").unwrap_or_default());
    let says = |words: &[&str]| words.iter().any(|word| text.to_lowercase().contains(word));
    let is_general = matches!(
        code,
        "" | "AccessDenied" | "InvalidRequest" | "InvalidArgument" | "AuthorizationQueryParametersError"
    );
    let over_limit = if call.method == Method::Put { Failure::Full } else { Failure::Capped };
    match (status, code) {
        // The server has taken the name of the bucket for that of an object.
        (_, "NoSuchKey") if call.key.is_empty() => Failure::Endpoint,
        (_, "InvalidObjectState") => Failure::Archived,
        (_, "ObjectLockedByBucketPolicy" | "RetentionPolicyNotMet") => Failure::Locked,
        (_, "NoSuchBucket") => Failure::NoBucket,
        (_, "NoSuchKey" | "NoSuchVersion") => Failure::NotFound,
        (_, "InvalidBucketName") => Failure::Address,
        (401, _) | (_, "InvalidAccessKeyId" | "SignatureDoesNotMatch" | "ExpiredToken" | "InvalidToken") => {
            Failure::Credentials
        }
        (_, "RequestTimeTooSkewed" | "ExpiredRequest") => Failure::Clock,
        (429, _) | (_, "SlowDown") => Failure::Throttled,
        (408, _) | (_, "RequestTimeout" | "IncompleteBody" | "BadDigest") => Failure::Cut,
        (507, _) | (_, "QuotaExceeded") => over_limit,
        (_, "PermanentRedirect" | "AuthorizationHeaderMalformed" | "InvalidRegionName") => Failure::Region,
        // These causes share their codes with others.
        (400 | 403, _) if says(&["quota", "cap exceeded"]) => over_limit,
        (400 | 403, _)
            if is_general && says(&["has expired", "not valid yet", "not yet valid", "too old"]) =>
        {
            Failure::Clock
        }
        (400, _) if is_general && says(&["region"]) => Failure::Region,
        (403, _) if is_general && says(&["invalid signature", "no such key"]) => Failure::Credentials,
        (403, "AccessDenied") => Failure::Denied,
        _ => Code::new(code).map_or(Failure::Status(status), |code| Failure::Answered(status, code)),
    }
}

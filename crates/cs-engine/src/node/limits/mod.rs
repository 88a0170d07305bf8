//! Limits for the content that this device exchanges with others (NODE-30).
//!
//! The transport sends no faster than the present limit. It also reads no faster, so the flow
//! control of QUIC slows the sender down (TP-9). On a metered network, both directions stop. In
//! addition, a device never asks for more than arrives within half a second. So little data is in
//! flight when the limit changes.
//!
//! The driver alternates between the file versions that a peer asked for (`driver::serving`), so
//! that a small edit does not wait for a large file. A device with a sending limit does not use the
//! bulk lane for gossip, so that new changes are not delayed.

mod rules;

use std::time::Duration;

use cs_proto::api::{self, Direction, Finding, Level, Problem, ProblemCode, Reply, Times};
use cs_transport::net::Rates;

use crate::base::answer::{Answer, done};
use crate::base::context::Context;
use crate::node::people::trust;
use crate::space::spaces::Spaces;
use rules::{MAX_RULES, Rule, Rules};

/// The key of the limits in the store.
const LIMITS: &[u8] = b"limits";

/// The lowest limit, in bytes per second. A chunk of 256 KiB then takes 8 s. After 10 s without a
/// chunk, peers would count the device as silent, and ask again.
const LEAST: u64 = 32_000;

const DAY_MS: i64 = 24 * 60 * 60 * 1000;

/// The limits that the user set, and the state that decides which of them apply.
#[derive(Debug, Default)]
pub(crate) struct Limits {
    rules: Rules,
    pub(crate) is_metered: bool,
    /// When the next limit begins or ends.
    pub(crate) renew_at: Option<Duration>,
    /// Whether the driver does not know the present rates yet.
    is_new: bool,
}

impl Limits {
    pub(crate) fn load(cx: &Context) -> Self {
        let kept = cx.store.local(LIMITS);
        let rules = kept.and_then(|bytes| minicbor::decode(&bytes).ok()).unwrap_or_default();
        Self { rules, ..Self::default() }
    }

    /// Whether content transfers are stopped because the network is metered.
    fn waits(&self) -> bool {
        self.is_metered && self.rules.uses_metered != Some(true)
    }

    fn ms_of_day(&self, cx: &Context) -> u64 {
        let unix_ms = i64::try_from(cx.unix_ms()).unwrap_or(i64::MAX - DAY_MS);
        let local = unix_ms.saturating_add(i64::from(cx.utc_offset_s) * 1000);
        local.rem_euclid(DAY_MS).unsigned_abs()
    }

    fn minute(&self, cx: &Context) -> u16 {
        (self.ms_of_day(cx) / 60_000) as u16
    }
}

impl Limits {
    pub(crate) fn set_utc_offset(&mut self, cx: &mut Context, spaces: &mut Spaces, seconds: i32) {
        cx.utc_offset_s = seconds;
        self.renew(cx, spaces);
    }

    /// Sets whether content is also exchanged on metered networks, for `limit metered`.
    pub(crate) fn use_metered(&mut self, cx: &mut Context, spaces: &mut Spaces, is_used: bool) -> Answer {
        self.rules.uses_metered = Some(is_used);
        self.save(cx, spaces);
        done(match is_used {
            true => "Content is also exchanged on metered networks.".to_owned(),
            false => "On metered networks, content waits.".to_owned(),
        })
    }

    fn save(&mut self, cx: &mut Context, spaces: &mut Spaces) {
        let bytes = minicbor::to_vec(&self.rules).expect("writing to a vector cannot fail");
        cx.store.put_local(LIMITS, &bytes);
        self.renew(cx, spaces);
    }

    /// Applies the limits that hold now.
    pub(crate) fn renew(&mut self, cx: &mut Context, spaces: &mut Spaces) {
        let left = self.rules.changes_in(self.ms_of_day(cx));
        self.renew_at = left.map(|ms| cx.now + Duration::from_millis(ms));
        let minute = self.minute(cx);
        let [sending, receiving] = [Direction::Up, Direction::Down].map(|direction| {
            let rates = self.rules.rates(direction, minute);
            if self.waits() { Rates { all: Some(0), ..rates } } else { rates }
        });
        if (&sending, &receiving) == (&cx.sending, &cx.receiving) {
            return;
        }
        let has_waited = cx.sending.all == Some(0);
        (cx.sending, cx.receiving) = (sending, receiving);
        self.is_new = true;
        for space in spaces.values_mut().filter(|space| !space.paused) {
            space.ask_for_chunks(cx);
            if has_waited {
                space.keepers.store_soon(cx.now);
            }
        }
    }

    pub(crate) fn take_rates(&mut self, cx: &mut Context) -> Option<(Rates, Rates)> {
        let is_new = std::mem::take(&mut self.is_new);
        is_new.then(|| (cx.sending.clone(), cx.receiving.clone()))
    }

    /// Reports a metered network, for `doctor`.
    pub(crate) fn metered_finding(&self) -> Option<Finding> {
        self.waits().then(|| Finding {
            level: Level::Waiting,
            subject: "net".to_owned(),
            finding: "This network is metered, so the content of files waits for another one.".to_owned(),
            advice: Some("`cosync limit metered off` transfers it anyway.".to_owned()),
        })
    }

    /// Lists the limits, for `limit`.
    pub(crate) fn list(&self, cx: &Context) -> Reply {
        let minute = self.minute(cx);
        let limit = |rule: &Rule| {
            let device = rule.device();
            let id = device.map(|device| device.to_string());
            let mut limit = api::Limit::new(rule.direction(), rule.rate, rule.times(), id);
            limit.name = device.and_then(|device| cx.name_of(&device));
            limit.active = self.rules.is_active(rule, minute);
            limit
        };
        let mut limits: Vec<api::Limit> = self.rules.iter().map(limit).collect();
        limits.sort_by(|a, b| (a.direction, &a.device).cmp(&(b.direction, &b.device)));
        Reply::Limits { limits, is_metered: self.is_metered, waits: self.waits() }
    }

    /// Sets or removes a limit, for `limit up` and `limit down`.
    pub(crate) fn set(
        &mut self,
        cx: &mut Context,
        spaces: &mut Spaces,
        direction: Direction,
        rate: Option<u64>,
        times: Option<Times>,
        device: Option<&str>,
    ) -> Answer {
        if rate.is_some_and(|rate| rate < LEAST) {
            return Err(Problem::new(
                ProblemCode::Usage,
                "The lowest limit is 32 kB/s.",
                "Choose a higher rate, or stop the sync for some time: `cosync pause 2h`.",
            ));
        }
        let device =
            device.map(|device| trust::find_device(cx, spaces, None, device, &cx.petnames())).transpose()?;
        if !self.rules.set(Rule::new(direction, rate, times, device)) {
            return Err(Problem::new(
                ProblemCode::Usage,
                format!("There are {MAX_RULES} limits already."),
                "Remove those that you do not need: `cosync limit` lists them, `cosync limit up none` removes.",
            ));
        }
        self.save(cx, spaces);
        Ok(self.list(cx))
    }
}

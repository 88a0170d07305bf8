//! Reads parts of shards, with few requests if a device wants much.
//!
//! A device asks for one chunk at a time, and a request for each would be slow and dear. So after a few
//! reads from one object, a whole *span* of it is fetched. A span is as long as arrives within seconds.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::time::Duration;

use cs_proto::wire::Keeping;

use super::site::{AT_ONCE, Purpose, Site};
use super::{Device, Output};

/// The shortest, the first and the longest span.
const SPANS: [u64; 3] = [64 << 10, 1 << 20, 32 << 20];

/// The next span is twice as long after one that took less than the first time, and halved after the second.
const SPAN_TIMES: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(5));

/// The reads from one object after which a span is fetched. Audits and samples have fewer.
const READS_FOR_SPAN: u32 = 4;

/// The most bytes of spans in memory. As many may be fetched before any was used.
const MEMORY: u64 = 64 << 20;

/// Beyond that, at most this many bytes are fetched for each that is used.
const WASTE: u64 = 4;

/// Spans are dropped after this time without a read.
const KEEP_FOR: Duration = Duration::from_secs(5);

/// A read that waits. `range` is within the object.
#[derive(Debug)]
pub(super) struct Read {
    pub(super) number: u32,
    pub(super) name: String,
    pub(super) range: Range<u64>,
}

#[derive(Debug)]
struct Fetch {
    name: String,
    range: Range<u64>,
    /// When it was asked for. `None` unless it is a span.
    span_at: Option<Duration>,
    bytes: Vec<u8>,
    used: u64,
    reads: Vec<Read>,
}

#[derive(Debug, Default)]
pub(super) struct Reading {
    waiting: VecDeque<Read>,
    open: BTreeMap<u64, Fetch>,
    /// The least recently used first.
    spans: VecDeque<Fetch>,
    /// How many reads from each object no span has served. `None` after a span of it has failed.
    misses: BTreeMap<String, Option<u32>>,
    span: Option<u64>,
    /// The bytes of spans that use has not paid for.
    debt: u64,
    pub(super) forget_at: Option<Duration>,
}

impl Reading {
    pub(super) fn add(&mut self, read: Read) {
        self.misses.entry(read.name.clone()).or_insert(Some(0)).iter_mut().for_each(|count| *count += 1);
        self.waiting.push_back(read);
    }

    /// Whether the device has read content within the last seconds, or waits for some.
    pub(super) fn is_active(&self) -> bool {
        !self.open.is_empty() || self.forget_at.is_some()
    }

    /// Drops all spans, so that the next reads show what the store has now.
    pub(super) fn forget(&mut self) {
        (self.spans, self.misses, self.debt, self.forget_at) = Default::default();
    }

    /// Answers the reads that spans have, and asks for the others.
    pub(super) fn advance(&mut self, device: &dyn Device, site: &mut Site) {
        if self.forget_at.is_some_and(|at| at <= device.now()) {
            self.forget();
        }
        while let Some(read) = self.waiting.pop_front() {
            self.forget_at = Some(device.now() + KEEP_FOR);
            let has = |it: &Fetch| {
                it.name == read.name && it.range.start <= read.range.start && read.range.end <= it.range.end
            };
            if let Some(mut span) = self.spans.iter().position(has).and_then(|at| self.spans.remove(at)) {
                self.answer(site, &mut span, &read);
                self.spans.push_back(span);
            } else if let Some(fetch) = self.open.values_mut().find(|it| has(it)) {
                fetch.reads.push(read);
            } else if site.retries.given_up.contains_key(&read.name) {
                site.outbox.push_back(Output::Message(Keeping::Part {
                    number: read.number,
                    data: None,
                    is_busy: None,
                }));
            } else if self.may_ask() && device.receiving_rate() != Some(0) {
                let span = self.span_for(device, site, &read);
                self.debt += span.as_ref().map_or(0, |span| span.end - span.start);
                let (name, span_at) = (read.name.clone(), span.as_ref().map(|_| device.now()));
                let range = span.unwrap_or(read.range.clone());
                let number = site.get(name.clone(), range.clone(), Purpose::Read);
                self.open.insert(
                    number,
                    Fetch { name, range, span_at, bytes: Vec::new(), used: 0, reads: vec![read] },
                );
            } else {
                return self.waiting.push_front(read);
            }
        }
    }

    /// A span that is under way may pay the debt, and the first one shows how long the next may be.
    fn may_ask(&self) -> bool {
        let awaits_span = self.debt >= MEMORY || self.span.is_none();
        self.open.len() < AT_ONCE && !(awaits_span && self.open.values().any(|it| it.span_at.is_some()))
    }

    fn span_for(&self, device: &dyn Device, site: &Site, read: &Read) -> Option<Range<u64>> {
        let misses = self.misses.get(&read.name).copied().unwrap_or(Some(0))?;
        let is_streaming = self.spans.iter().any(|span| 2 * span.used > span.bytes.len() as u64);
        let span = self.span.unwrap_or(SPANS[1]).min(device.receiving_rate().unwrap_or(u64::MAX));
        let end =
            read.range.end.next_multiple_of(span).min(site.object(&read.name)?.size).max(read.range.end);
        ((misses >= READS_FOR_SPAN || is_streaming) && self.debt < MEMORY)
            .then_some(read.range.start / span * span..end)
    }

    /// Takes the bytes of a request.
    pub(super) fn take(&mut self, now: Duration, site: &mut Site, number: u64, bytes: Vec<u8>) {
        let Some(mut fetch) = self.open.remove(&number) else { return };
        let (reads, length) = (std::mem::take(&mut fetch.reads), bytes.len() as u64);
        if fetch.span_at.is_some() && length == 0 {
            // One bad sector fails a whole span, and must cost only its own chunk.
            self.misses.insert(fetch.name, None);
            return self.waiting.extend(reads);
        }
        fetch.bytes = bytes;
        reads.iter().for_each(|read| self.answer(site, &mut fetch, read));
        let Some(took) = fetch.span_at.map(|at| now.saturating_sub(at)) else { return };
        let span = self.span.unwrap_or(SPANS[1]);
        let next = match took {
            _ if took < SPAN_TIMES.0 / 16 && 2 * length > span => 16 * span,
            _ if took < SPAN_TIMES.0 && 2 * length > span => 2 * span,
            _ if took > SPAN_TIMES.1 => span / 2,
            _ => span,
        };
        (self.span, self.forget_at) = (Some(next.clamp(SPANS[0], SPANS[2])), Some(now + KEEP_FOR));
        self.spans.push_back(fetch);
        while self.spans.iter().map(|span| (span.bytes.len() as u64).max(SPANS[0])).sum::<u64>() > MEMORY {
            self.spans.pop_front().map(|oldest| self.misses.remove(&oldest.name));
        }
    }

    fn answer(&mut self, site: &mut Site, fetch: &mut Fetch, Read { number, range, .. }: &Read) {
        let [start, end] = [range.start, range.end].map(|at| (at - fetch.range.start) as usize);
        let data = fetch.bytes.get(start..end).map(|part| part.to_vec().into());
        site.outbox.push_back(Output::Message(Keeping::Part { number: *number, data, is_busy: None }));
        fetch.used += range.end - range.start;
        self.debt = self.debt.saturating_sub(WASTE * (range.end - range.start));
    }
}

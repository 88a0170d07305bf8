//! Hands the requests of clients to the core.

use crate::driver::{Asked, Driver, interim, send_errors};
use cs_engine::CommandId;
use cs_proto::api::{Call, Problem, Request, Response};

impl Driver {
    pub(crate) fn on_asked(&mut self, (call, answer): Asked) {
        if answer.is_closed() && !matches!(call, Call::Request(Request::Stop)) {
            // The client has given up on this answer, and may have sent another request.
            return;
        }
        if let Call::Request(Request::Scan { space }) = &call
            && let Some(space) = self.core.find_ready(space.as_deref())
        {
            return self.folders.scan(&space, answer);
        }
        if let Call::Upload(piece) = call {
            return match self.core.permit_upload(&piece) {
                Ok(space) => self.folders.upload(&space, piece, answer),
                Err(problem) => drop(answer.send(Err(problem))),
            };
        }
        if matches!(call, Call::Request(Request::Net | Request::Health | Request::Doctor { .. })) {
            self.look_at_network();
            self.relay_counters.send_replace(self.endpoint.relay_counters().unwrap_or_default());
            let is_connected = !self.sessions.is_empty();
            let errors = self.endpoint.send_errors();
            let findings = errors.iter().map(|errors| send_errors::finding(errors, is_connected));
            self.core.set_socket_findings(findings.chain(self.proxy.finding(is_connected)).collect());
        }
        let id = self.number();
        self.answers.insert(id, answer);
        self.tell_time();
        self.run_core(interim::may_be_large(&call), |it| it.core.handle_call(it.clock.now(), id, call));
    }

    pub(super) fn answer(&mut self, id: CommandId, result: Result<Response, Problem>) {
        self.interim.forget();
        if let Some(answer) = self.answers.remove(&id) {
            // The client may have gone.
            let _ = answer.send(result);
        }
    }

    /// Informs the core of the commands whose clients have gone.
    pub(crate) fn give_up_abandoned(&mut self) {
        for (id, _) in self.answers.extract_if(.., |_, answer| answer.is_closed()) {
            self.core.give_up(self.clock.now(), id);
        }
    }
}

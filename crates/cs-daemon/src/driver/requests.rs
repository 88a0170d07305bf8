//! Hands the requests of clients to the core.

use crate::driver::{Asked, Driver};
use cs_engine::Input;
use cs_proto::api::Request;

impl Driver {
    pub(crate) fn on_asked(&mut self, (request, answer): Asked) {
        if answer.is_closed() && !matches!(request, Request::Stop) {
            // The client has given up on this answer, and may have sent another request.
            return;
        }
        if let Request::Scan { space } = &request
            && let Some(space) = self.core.find_ready(space.as_deref())
        {
            return self.folders.scan(&space, answer);
        }
        if matches!(request, Request::Net | Request::Health | Request::Doctor { .. }) {
            self.look_at_network();
        }
        let id = self.number();
        self.answers.insert(id, answer);
        self.input(Input::Command { id, request });
    }

    /// Informs the core of the commands whose clients have gone.
    pub(crate) fn give_up_abandoned(&mut self) {
        for (id, _) in self.answers.extract_if(.., |_, answer| answer.is_closed()) {
            self.core.give_up(self.clock.now(), id);
        }
    }
}

//! Lends the parts of a space to `reports`.

use crate::reports::{Holdings, Listing, Report};
use crate::space::Space;

impl Space {
    pub(crate) fn listing(&self) -> Listing<'_> {
        let Self { replica, tree, documents, files, .. } = self;
        Listing { replica, tree, documents, files }
    }

    pub(crate) fn holdings(&self) -> Holdings<'_> {
        let Self { replica, links, tree, files, seen, neighbours, .. } = self;
        Holdings { replica, links, tree, files, seen, neighbours, summary: self.summary() }
    }

    pub(crate) fn report(&self) -> Report<'_> {
        let Self { name, replica, links, tree, documents, files, keepers, signer, projection, .. } = self;
        Report {
            replica,
            links,
            tree,
            documents,
            files,
            keepers,
            signer,
            projection,
            name,
            paused: self.paused,
            places: self.document_places(),
            pruning: self.pruning_view(),
            listing: self.listing(),
            holdings: self.holdings(),
        }
    }
}

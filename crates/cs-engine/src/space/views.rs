//! Lends the parts of a space to `reports` and `copies`.

use crate::backup::RECENT;
use crate::history::copies;
use crate::space::Space;
use crate::space::reports::{Listing, Report};

impl Space {
    pub(crate) fn listing(&self) -> Listing<'_> {
        let Self { replica, tree, documents, files, .. } = self;
        Listing { replica, tree, documents, files }
    }

    pub(crate) fn copies(&self) -> copies::View<'_> {
        let Self {
            replica,
            links,
            tree,
            documents,
            files,
            projection,
            signer,
            seen,
            neighbours,
            keepers,
            ..
        } = self;
        copies::View {
            replica,
            links,
            tree,
            documents,
            files,
            projection,
            signer,
            seen,
            neighbours,
            keepers,
            roster: &self.census.roster,
            checks: &self.checks,
            check: None,
            summary: self.summary(),
            within: RECENT,
        }
    }

    pub(crate) fn report(&self) -> Report<'_> {
        let Self { name, replica, links, tree, documents, files, keepers, signer, projection, .. } = self;
        Report {
            replica,
            links,
            tree,
            documents,
            files,
            following: &self.merging.following,
            keepers,
            signer,
            projection,
            name,
            paused: self.paused,
            places: self.document_places(),
            pruning: self.pruning_view(),
            listing: self.listing(),
            copies: self.copies(),
            lag: &self.lag,
            purging: &self.purging,
            holes: &self.holes,
        }
    }
}

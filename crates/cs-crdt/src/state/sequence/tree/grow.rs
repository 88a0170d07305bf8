//! Splits full leaves and nodes.

use alloc::vec::Vec;

use super::{Items, KIDS_MAX, Kid, Leaf, NOBODY, Node, SPANS_MAX, SPANS_ROOM, Span, Tree};

impl<C: Items> Tree<C> {
    /// Moves the spans from `at` on to a new leaf.
    pub(crate) fn split_leaf(&mut self, leaf: u32, at: usize) -> u32 {
        let new = self.leaves.len() as u32;
        let Some(own) = self.leaves.get_mut(leaf as usize) else { return leaf };
        let mut spans = Vec::with_capacity(own.spans.len() - at + SPANS_ROOM);
        spans.extend(own.spans.drain(at..));
        own.spans.shrink_to((at + SPANS_ROOM).min(SPANS_MAX));
        let moved: usize = spans.iter().map(|span: &Span<C>| span.items.visible() as usize).sum();
        let (parent, next) = (own.parent, own.next);
        own.next = new;
        own.reach = None;
        self.leaves.push(Leaf { parent, ..Leaf::new(next, spans) });
        self.moved.push(new);
        self.add_kid(parent, leaf, Kid { id: new, visible: moved }, true);
        new
    }

    /// Adds a child after `left`. The visible items of the new child were below `left` before.
    fn add_kid(&mut self, parent: u32, left: u32, kid: Kid, is_low: bool) {
        let Some(node) = self.nodes.get_mut(parent as usize) else {
            let kids = Vec::from([Kid { id: left, visible: self.visible - kid.visible }, kid]);
            self.root = self.add_node(NOBODY, is_low, kids);
            return;
        };
        let at = node.kids.iter().position(|own| own.id == left).unwrap_or(0);
        if let Some(own) = node.kids.get_mut(at) {
            own.visible -= kid.visible;
        }
        node.kids.insert(at + 1, kid);
        let is_full = node.kids.len() > KIDS_MAX;
        self.seat(parent, at + 1);
        if is_full {
            self.split_node(parent);
        }
    }

    pub(crate) fn add_node(&mut self, parent: u32, is_low: bool, kids: Vec<Kid>) -> u32 {
        let id = self.nodes.len() as u32;
        self.nodes.push(Node { parent, place: 0, is_low, kids, reach: None });
        self.seat(id, 0);
        id
    }

    /// Updates `parent` and `place` in the children of a node, from the one at `place` on.
    fn seat(&mut self, parent: u32, mut place: usize) {
        while let Some(node) = self.nodes.get(parent as usize)
            && let Some(kid) = node.kids.get(place)
        {
            let kid = kid.id as usize;
            let seat = match node.is_low {
                true => self.leaves.get_mut(kid).map(|leaf| (&mut leaf.parent, &mut leaf.place)),
                false => self.nodes.get_mut(kid).map(|node| (&mut node.parent, &mut node.place)),
            };
            if let Some(seat) = seat {
                (*seat.0, *seat.1) = (parent, place as u32);
            }
            place += 1;
        }
    }

    /// Moves the second half of a node to a new one. Recursion is bounded by the depth of the tree.
    fn split_node(&mut self, at: u32) {
        let Some(node) = self.nodes.get_mut(at as usize) else { return };
        let kids = node.kids.split_off(node.kids.len() / 2);
        let (parent, is_low) = (node.parent, node.is_low);
        node.reach = None;
        let visible = kids.iter().map(|kid| kid.visible).sum();
        let id = self.add_node(parent, is_low, kids);
        self.add_kid(parent, at, Kid { id, visible }, false);
    }
}

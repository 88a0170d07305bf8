//! The rare parts of a place in a snapshot (CRDT-9): folds, marks, moves, trees and returned
//! characters. They follow the other parts, after a byte that lists them.

use alloc::{boxed::Box, vec::Vec};

use crate::{
    actor::Dot,
    fault::{DecodeError, LoadError},
    snapshot::{
        Format,
        sink::Sink,
        source::{Claim, Source},
    },
    state::entries::Entries,
    state::fold::Fold,
    state::marks::{Anchor, Mark, Marks},
    state::moves::Moves,
    state::returned::Returned,
    state::row::Row,
    state::sequence::{Items as _, Sequence, Span},
    state::slot::RareParts,
    state::slot::Slot,
    state::stretches::Stretches,
    state::tree::{Node, Spot, Tree},
    wire::{MAX_COUNTER, MAX_MARK_KEY_BYTES, put_u64},
};

/// The byte that lists the parts that follow.
mod part {
    pub(crate) const FOLDS: u8 = 1;
    pub(crate) const MARKS: u8 = 2;
    pub(crate) const MOVES: u8 = 4;
    pub(crate) const TREE: u8 = 8;
    /// Nothing follows: a hidden change inserted the element.
    pub(crate) const HIDDEN: u8 = 16;
    pub(crate) const RETURNED: u8 = 32;
    /// The parts that only the latest format has.
    pub(crate) const LATEST: u8 = HIDDEN | RETURNED;
    pub(crate) const ALL: u8 = 63;
}

impl Sink {
    pub(crate) fn rare(&mut self, rare: &RareParts) {
        let is_latest = rare.is_hidden || !rare.returned.is_blank();
        self.format = self.format.max(if is_latest { Format::Latest } else { Format::Later });
        let bits = [
            (rare.is_hidden, part::HIDDEN),
            (!rare.folds.is_blank(), part::FOLDS),
            (!rare.marks.is_blank(), part::MARKS),
            (!rare.moves.is_blank(), part::MOVES),
            (!rare.tree.is_blank(), part::TREE),
            (!rare.returned.is_blank(), part::RETURNED),
        ];
        let tag = bits.into_iter().filter(|(present, _)| *present).map(|(_, bit)| bit).sum::<u8>();
        self.shape.push(tag);
        if tag & part::FOLDS > 0 {
            self.folds(rare);
        }
        if tag & part::MARKS > 0 {
            self.text_marks(&rare.marks);
        }
        if tag & part::MOVES > 0 {
            self.moves(&rare.moves);
        }
        if tag & part::TREE > 0 {
            self.tree(&rare.tree);
        }
        if tag & part::RETURNED > 0 {
            rare.returned.parts().into_iter().for_each(|part| self.stretches(part));
        }
    }

    fn stretches(&mut self, stretches: &Stretches) {
        put_u64(stretches.len() as u64, &mut self.shape);
        for (first, count, to) in self.canonical(stretches.iter().collect(), |entry| entry.0) {
            put_u64(count, &mut self.shape);
            self.dot(first);
            self.dot(to);
        }
    }

    fn folds(&mut self, rare: &RareParts) {
        for fold in Fold::ALL {
            let writes = self.canonical(rare.folds.writes(fold).iter().collect(), |entry| entry.0);
            put_u64(writes.len() as u64, &mut self.shape);
            for (dot, values) in writes {
                self.dot(dot);
                put_u64(values.len() as u64, &mut self.shape);
                values.iter().for_each(|value| self.scalar(value));
            }
        }
    }

    fn text_marks(&mut self, marks: &Marks) {
        put_u64(marks.len() as u64, &mut self.shape);
        for (dot, mark) in self.canonical(marks.iter().collect(), |entry| entry.0) {
            self.dot(dot);
            put_u64(mark.rank, &mut self.shape);
            for anchor in [mark.from, mark.to] {
                let (tag, at) = match anchor {
                    Anchor::Edge => (0, None),
                    Anchor::Before(dot) => (1, Some(dot)),
                    Anchor::After(dot) => (2, Some(dot)),
                };
                self.shape.push(tag);
                at.into_iter().for_each(|dot| self.dot(dot));
            }
            put_u64(mark.key.len() as u64, &mut self.shape);
            self.shape.extend_from_slice(mark.key.as_bytes());
            self.scalar(&mark.value);
        }
    }

    fn moves(&mut self, moves: &Moves) {
        put_u64(moves.len() as u64, &mut self.shape);
        for (element, claims) in self.canonical(moves.iter().collect(), |entry| entry.0) {
            self.dot(element);
            put_u64(claims.entries.len() as u64, &mut self.shape);
            for (carrier, unix_ms) in self.canonical(claims.entries.iter().collect(), |entry| entry.0) {
                self.shape.push(0);
                self.dot(carrier);
                self.clock(*unix_ms);
            }
        }
    }

    /// Writes the nodes, then the rows of spots with the node and parent of each.
    fn tree(&mut self, tree: &Tree) {
        self.marks(&tree.presence);
        put_u64(tree.nodes.len() as u64, &mut self.shape);
        for (id, node) in self.canonical(tree.nodes.iter().collect(), |entry| entry.0) {
            self.dot(id);
            self.marks(&node.alive);
            put_u64(node.claims.len() as u64, &mut self.shape);
            for spot in self.canonical(node.claims.dots().collect(), |dot| *dot) {
                self.dot(spot);
            }
            self.slot(&node.content);
        }
        let mut rows: Vec<_> = tree.rows.iter().filter_map(|(parent, row)| Some(((*parent)?, row))).collect();
        rows = self.canonical(rows, |entry| entry.0);
        self.row(tree, None);
        put_u64(rows.len() as u64, &mut self.shape);
        for (parent, _) in rows {
            self.dot(parent);
            self.row(tree, Some(parent));
        }
    }

    fn row(&mut self, tree: &Tree, parent: Option<Dot>) {
        let empty = Sequence::default();
        let runs = self.runs(tree.rows.get(&parent).unwrap_or(&empty));
        let mut items: Vec<Dot> = Vec::new();
        for part in runs {
            let count = u64::from(part.items.len());
            items.extend((0..count).map(|at| part.id().plus(at)));
        }
        for dot in items {
            let Some(spot) = tree.spots.get(&dot) else { continue };
            let moved = (spot.node != dot).then_some(spot.node);
            for named in [moved, spot.from] {
                self.shape.push(u8::from(named.is_some()));
                named.into_iter().for_each(|dot| self.dot(dot));
            }
            self.clock(spot.unix_ms);
        }
    }
}

impl Source<'_> {
    pub(crate) fn rare(&mut self, slot: &mut Slot, depth: usize) -> Result<(), LoadError> {
        let tag = self.shape.u8()?;
        if tag == 0 || tag & !part::ALL != 0 {
            return Err(DecodeError::Invalid.into());
        }
        self.format = self.format.max(if tag & part::LATEST > 0 { Format::Latest } else { Format::Later });
        self.is_checked &= tag == part::TREE;
        let mut rare = RareParts { is_hidden: tag & part::HIDDEN > 0, ..RareParts::default() };
        if tag & part::FOLDS > 0 {
            self.read_folds(&mut rare)?;
        }
        if tag & part::MARKS > 0 {
            self.read_marks(&mut rare, slot)?;
        }
        let moves = if tag & part::MOVES > 0 { self.read_moves(slot)? } else { Vec::new() };
        if tag & part::TREE > 0 {
            rare.tree = self.read_tree(depth)?;
        }
        let known = self.known;
        if tag & part::RETURNED > 0 {
            let parts = [self.read_stretches()?, self.read_stretches()?];
            let text = slot.parts_mut().and_then(|parts| parts.text.as_deref_mut());
            rare.returned = match self.is_update {
                true => Returned::unsettled(parts),
                false => {
                    text.and_then(|text| Returned::of(parts, text, known)).ok_or(LoadError::Inconsistent)?
                }
            };
        }
        slot.edit_parts(|parts| {
            if self.is_update {
                moves.into_iter().for_each(|(element, entries)| rare.moves.note(element, entries));
            } else if let Some(list) = &mut parts.list {
                for (element, entries) in moves {
                    rare.moves.restore(list, element, entries, known);
                }
            }
            parts.rare = Some(Box::new(rare));
        });
        Ok(())
    }

    fn read_stretches(&mut self) -> Result<Stretches, LoadError> {
        let mut stretches = Stretches::default();
        for _ in 0..self.shape.count(1)? {
            let count = self.shape.u64()?;
            stretches.insert(self.dots(count, 0)?, count, self.dots(count, 0)?);
        }
        Ok(stretches)
    }

    fn read_folds(&mut self, rare: &mut RareParts) -> Result<(), LoadError> {
        for fold in Fold::ALL {
            for _ in 0..self.shape.count(2)? {
                let dot = self.used_dots(1)?;
                let count = self.shape.count(1)?;
                let values = (0..count).map(|_| self.scalar()).collect::<Result<Box<[_]>, _>>()?;
                if !fold.admits(&values) {
                    return Err(DecodeError::Invalid.into());
                }
                rare.folds.writes_mut(fold).insert(dot, values);
            }
        }
        Ok(())
    }

    fn read_marks(&mut self, rare: &mut RareParts, slot: &Slot) -> Result<(), LoadError> {
        let text = slot.text();
        for _ in 0..self.shape.count(5)? {
            let dot = self.used_dots(1)?;
            let rank = self.shape.u64()?;
            if rank == 0 || rank > MAX_COUNTER {
                return Err(DecodeError::Invalid.into());
            }
            let mut ends = [Anchor::Edge; 2];
            for end in &mut ends {
                *end = match self.shape.u8()? {
                    0 => Anchor::Edge,
                    1 => Anchor::Before(self.dots(1, 0)?),
                    2 => Anchor::After(self.dots(1, 0)?),
                    _ => return Err(DecodeError::Invalid.into()),
                };
            }
            let [from, to] = ends;
            let key = self.shape.str(MAX_MARK_KEY_BYTES)?.into();
            let mark = Mark { rank, from, to, key, value: self.scalar()? };
            if self.is_update {
                rare.marks.restore(dot, mark);
            } else if !text.is_some_and(|text| rare.marks.add(text, dot, &mark, &[])) {
                return Err(LoadError::Inconsistent);
            }
        }
        Ok(())
    }

    fn read_moves(&mut self, slot: &Slot) -> Result<Vec<(Dot, Entries<u64>)>, LoadError> {
        let is_update = self.is_update;
        let has = |item| is_update || slot.list().is_some_and(|list| list.runs.contains(item));
        let mut moves = Vec::new();
        for _ in 0..self.shape.count(2)? {
            let element = self.dots(1, 0)?;
            let mut entries = Entries::Empty;
            for _ in 0..self.shape.count(1)? {
                if self.shape.u8()? != 0 {
                    return Err(DecodeError::Invalid.into());
                }
                let carrier = self.used_dots(1)?;
                entries.insert(carrier, self.clock()?);
                if !has(carrier) || carrier == element {
                    return Err(LoadError::Inconsistent);
                }
            }
            if entries.is_empty() || !has(element) {
                return Err(LoadError::Inconsistent);
            }
            moves.push((element, entries));
        }
        Ok(moves)
    }

    fn read_tree(&mut self, depth: usize) -> Result<Tree, LoadError> {
        let mut tree = Tree { presence: self.marks()?, ..Tree::default() };
        let mut last = None;
        for _ in 0..self.shape.count(3)? {
            let id = self.dots(1, 0)?;
            self.ascend(&mut last, id)?;
            tree.nodes.insert(id, self.read_node(depth)?);
        }
        let mut spots = Vec::new();
        let top = self.read_row(None, &mut spots)?;
        let mut rows = Vec::from_iter(top.map(|row| (None, row)));
        let mut last = None;
        for _ in 0..self.shape.count(1)? {
            let parent = self.dots(1, 0)?;
            self.ascend(&mut last, parent)?;
            let row = self.read_row(Some(parent), &mut spots)?;
            rows.push((Some(parent), row.ok_or(DecodeError::NotCanonical)?));
        }
        (tree.rows, tree.spots) = (rows.into_iter().collect(), spots.into_iter().collect());
        if self.is_update {
            return Ok(tree);
        }
        if !tree.is_whole(|id| self.floor.contains(id)) {
            return Err(LoadError::Inconsistent);
        }
        if tree.is_blank() {
            return Err(DecodeError::NotCanonical.into());
        }
        tree.rebuild(self.known);
        Ok(tree)
    }

    fn read_node(&mut self, depth: usize) -> Result<Node, LoadError> {
        let mut node = Node { alive: self.marks()?, ..Node::default() };
        let mut last = None;
        for _ in 0..self.shape.count(0)? {
            let spot = self.dots(1, 0)?;
            self.ascend(&mut last, spot)?;
            node.claims.insert(spot, ());
        }
        node.content = self.slot(depth + 1)?;
        Ok(node)
    }

    /// Reads the row of a parent, and adds its spots to `spots`. `None` if it is empty.
    fn read_row(
        &mut self,
        parent: Option<Dot>,
        spots: &mut Vec<(Dot, Spot)>,
    ) -> Result<Option<Sequence<Row>>, LoadError> {
        let mut missing = Vec::new();
        for Claim { id, count, gap } in self.claims()? {
            let (mut left, right) = (gap.left(), gap.right());
            for at in 0..count {
                let dot = id.plus(at);
                let mut named = || -> Result<Option<Dot>, LoadError> {
                    match self.shape.u8()? {
                        0 => Ok(None),
                        1 => self.dots(1, 0).map(Some),
                        _ => Err(DecodeError::Invalid.into()),
                    }
                };
                let (moved, from) = (named()?, named()?);
                if moved == Some(dot) {
                    return Err(DecodeError::NotCanonical.into());
                }
                spots.push((dot, Spot { node: moved.unwrap_or(dot), parent, from, unix_ms: self.clock()? }));
                missing.push(Span::new(dot, left, right, Row::one(false)));
                left = Some(dot);
            }
        }
        (!missing.is_empty()).then(|| self.placed(missing)).transpose()
    }
}

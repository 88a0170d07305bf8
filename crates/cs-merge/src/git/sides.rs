//! Several states of one thing, with the last state that each pair had in common.

/// States that were changed without knowledge of each other. Where nothing else decides, an earlier
/// side is preferred.
#[derive(Clone, Debug)]
pub struct Sides<T> {
    sides: Vec<T>,
    /// The bases of each side with all sides before it.
    bases: Vec<Vec<T>>,
}

impl<T> Sides<T> {
    /// Takes the sides. `base` returns the last common state of two, by their positions.
    pub fn new(sides: Vec<T>, mut base: impl FnMut(usize, usize) -> T) -> Self {
        let bases = (0..sides.len()).map(|one| (0..one).map(|other| base(one, other)).collect()).collect();
        Self { sides, bases }
    }

    /// Returns the sides without their bases.
    pub fn sides(&self) -> &[T] {
        &self.sides
    }

    /// Returns the base of two sides.
    ///
    /// # Panics
    /// Unless these are the positions of two different sides.
    pub fn base(&self, one: usize, other: usize) -> &T {
        &self.bases[one.max(other)][one.min(other)]
    }

    /// Returns the first side of each value that no other side has had and changed. With two sides,
    /// that is the three-way rule. More than one result is a conflict.
    pub fn current<'a, V: PartialEq>(&'a self, value: impl Fn(&'a T) -> V) -> Vec<usize> {
        let values: Vec<V> = self.sides.iter().map(&value).collect();
        let all = || 0..values.len();
        let is_replaced = |one: usize| {
            all().any(|other| values[other] != values[one] && value(self.base(one, other)) == values[one])
        };
        let mut left: Vec<usize> = all().filter(|one| !is_replaced(*one)).collect();
        if left.is_empty() {
            // Three sides can replace each other in a circle.
            left = all().collect();
        }
        let is_first = |one: &usize| left.iter().find(|other| values[**other] == values[*one]) == Some(one);
        left.iter().copied().filter(is_first).collect()
    }
}

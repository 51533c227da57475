//! A bounded page cache. SQLite drops its own cache whenever anybody else commits, whereas this one loses
//! only the pages that have changed.

use std::collections::HashMap;

pub const PAGE_BYTES: usize = 4096;

pub type Page = [u8; PAGE_BYTES];

struct Frame {
    number: u32,
    was_used: bool,
    content: Box<Page>,
}

/// Evicts with the clock algorithm.
pub struct Cache {
    capacity: usize,
    frames: Vec<Frame>,
    /// Maps page numbers to indexes in `frames`.
    places: HashMap<u32, usize>,
    hand: usize,
}

impl Cache {
    pub fn new(bytes: usize) -> Self {
        Self { capacity: (bytes / PAGE_BYTES).max(1), frames: Vec::new(), places: HashMap::new(), hand: 0 }
    }

    pub fn get(&mut self, number: u32) -> Option<&Page> {
        let frame = &mut self.frames[*self.places.get(&number)?];
        frame.was_used = true;
        Some(&frame.content)
    }

    pub fn insert(&mut self, number: u32, content: &Page) {
        let place = self.places.get(&number).copied().unwrap_or_else(|| self.free_place());
        self.places.insert(number, place);
        self.frames[place].number = number;
        *self.frames[place].content = *content;
    }

    pub fn remove(&mut self, number: u32) {
        let Some(place) = self.places.remove(&number) else { return };
        self.frames.swap_remove(place);
        if let Some(moved) = self.frames.get(place) {
            self.places.insert(moved.number, place);
        }
    }

    pub fn clear(&mut self) {
        self.frames.clear();
        self.places.clear();
    }

    fn free_place(&mut self) -> usize {
        if self.frames.len() < self.capacity {
            self.frames.push(Frame { number: 0, was_used: false, content: Box::new([0; PAGE_BYTES]) });
            return self.frames.len() - 1;
        }
        loop {
            self.hand = (self.hand + 1) % self.capacity;
            let frame = &mut self.frames[self.hand];
            if !std::mem::take(&mut frame.was_used) {
                self.places.remove(&frame.number);
                return self.hand;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_is_either_current_or_absent_and_only_a_full_cache_evicts() {
        for capacity in [1, 2, 7] {
            let mut cache = Cache::new(capacity * PAGE_BYTES);
            let mut model = HashMap::new();
            let mut state = 1u32;
            for step in 0..20_000 {
                state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
                let number = (state >> 8) % 12;
                match state >> 26 {
                    0 => {
                        cache.clear();
                        model.clear();
                    }
                    1..12 => {
                        cache.remove(number);
                        model.remove(&number);
                    }
                    12..36 => {
                        cache.insert(number, &[step as u8; PAGE_BYTES]);
                        model.insert(number, step as u8);
                        if model.len() > capacity {
                            model.retain(|&other, _| other == number || cache.places.contains_key(&other));
                            assert_eq!(model.len(), capacity);
                        }
                    }
                    _ => assert_eq!(cache.get(number).map(|page| page[0]), model.get(&number).copied()),
                }
                assert_eq!(cache.frames.len(), model.len());
            }
        }
    }

    #[test]
    fn a_page_that_is_in_use_survives_a_scan() {
        let mut cache = Cache::new(4 * PAGE_BYTES);
        for number in 1..100 {
            cache.insert(number, &[0; PAGE_BYTES]);
            assert!(cache.get(1).is_some(), "after page {number}");
        }
    }
}

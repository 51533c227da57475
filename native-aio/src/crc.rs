//! The log checksum: CRC-32 with polynomial 0x04C11DB7, most significant bit first, initial value 0 and no
//! final inversion. src/storage/disk/crc.ts is the JavaScript equivalent.

use crc_fast::{CrcAlgorithm, Digest};

/// Returns the checksum of `bytes`. `previous` is the checksum of the preceding data, or 0.
pub fn crc(bytes: &[u8], previous: u32) -> u32 {
    // CRC-32/MPEG-2 differs only in its initial value.
    let mut digest = Digest::new_with_init_state(CrcAlgorithm::Crc32Mpeg2, previous.into());
    digest.update(bytes);
    digest.finalize() as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bit_by_bit(bytes: &[u8], previous: u32) -> u32 {
        bytes.iter().fold(previous, |value, &byte| {
            (0..8)
                .fold(value ^ u32::from(byte) << 24, |value, _| (value << 1) ^ ((value >> 31) * 0x04c1_1db7))
        })
    }

    #[test]
    fn the_standard_test_text_has_the_known_checksum() {
        assert_eq!(crc(b"123456789", 0), 0x89a1_897f);
    }

    #[test]
    fn all_lengths_give_the_same_result_as_the_definition() {
        let bytes: Vec<u8> = (0..5000u32).map(|at| (at.wrapping_mul(2_654_435_761) >> 21) as u8).collect();
        for length in (0..400).chain([4095, 4096, 4097, 5000]) {
            for (start, previous) in [(0, 0), (3, 0x89a1_897f), (0, u32::MAX)] {
                let part = &bytes[start.min(length)..length];
                let wanted = bit_by_bit(part, previous);
                assert_eq!(crc(part, previous), wanted, "{length} bytes from {start}");
            }
        }
    }

    #[test]
    fn the_checksum_of_two_parts_is_the_checksum_of_the_whole() {
        let bytes: Vec<u8> = (0..1000u32).map(|at| at as u8).collect();
        for cut in [0, 1, 17, 200, 999, 1000] {
            assert_eq!(crc(&bytes[cut..], crc(&bytes[..cut], 0)), crc(&bytes, 0));
        }
    }
}

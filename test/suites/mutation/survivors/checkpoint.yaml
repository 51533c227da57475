src/storage/checkpoint/blocks.ts:
  - reason: The extra step reads beyond the array, and finds no block there.
    cc2e8b26d3: at < locations.length -> at <= locations.length
  - reason: The search for a free row only starts earlier, or at the same row.
    bc4bf46385: left === 0 -> true
    90adf6056b: row < this.#rowsFrom -> row <= this.#rowsFrom
  - reason: The cursor only passes the last, partial row if that has a block in use, which its invariant allows.
    2f6047cb33: this.#rowsFrom < end -> this.#rowsFrom <= end
  - reason: Skipping full rows only makes the search faster.
    d13aa533a9: at % longRow === 0 && this.#usedInRow[at >>> rowBits] === longRow -> false
    6e3101ea87: at % longRow -> at * longRow
  - reason: This only tunes the spare capacity of the arrays.
    72bba53cc1: 2 * block + 1 -> 2 * block - 1
  - reason: "Generation `end` has no reader here: it is new, or its last reader has just ended."
    d7d13098f3: one < end -> one <= end
  - reason: "A fast path: holding an empty list changes nothing."
    f0ba6e9ff7: read.length === 0 -> false
src/storage/checkpoint/changed-locations.ts:
  - reason: Counting down reaches multiples of 64 at the same steps.
    79b48d0104: ++compared -> --compared
  - reason: The extra step reads beyond the array, and finds no block there.
    f385f12e13: at < entries.length -> at <= entries.length
    410277b320: at < entries.length -> at <= entries.length
src/storage/checkpoint/checkpoint-file.ts:
  - reason: Later checkpoints then take the lowest free blocks, which only makes their writes more scattered.
    824dccf92b: false -> true
  - reason: An undefined checksum differs from the page's, so the result is false as well.
    74daefd3d0: "{ block: 0, checksum: 0 } -> {}"
src/storage/checkpoint/checkpoint-keeper.ts:
  - reason: "Only the type checker needs this: the value is always defined here."
    71addae527: this.#file?.read -> this.#file.read
    116d4a0997: file?.isOversizedFor -> file.isOversizedFor
    dddae1142c: file?.isOversizedFor -> file.isOversizedFor
    aa3a71a4b0: file?.isMostlyFree -> file.isMostlyFree
    8aa9e85ce4: file?.compact -> file.compact
    3c39bbc2d3: file === undefined -> false
    ca85b85147: this.#known?.generation -> this.#known.generation
  - reason: The extra step reads beyond the array, and finds no block there.
    0127cc9465: i < tablePages -> i <= tablePages
  - reason: The caller would then close a closed file and set aside a removed one, which does nothing.
    bc3bd7d94b: true -> false
src/storage/checkpoint/checkpoint-pages.ts:
  - reason: "Only the type checker needs both tests: `first` and `last` are undefined together."
    31d6602e1e: first === undefined -> false
    6c82266625: last === undefined -> false
src/storage/checkpoint/disk-speed.ts:
  - reason: An exact tie of clock readings.
    fa423cac8b: now() < coldUntil -> now() <= coldUntil
    bce796a68a: ms >= cold.ms -> ms > cold.ms
src/storage/checkpoint/format.ts:
  - reason: Intact records of one generation are copies of each other.
    4ad56df0db: newest.generation >= generation -> newest.generation > generation
src/storage/checkpoint/generation-reader.ts:
  - reason: "`Promise.all` ignores an extra value."
    c4b089ae05: '[] -> ["Stryker was here"]'
  - reason: A run that is too long is cut at the end of the target.
    b2ce012c48: count - at -> count + at
    46f2adf26a: length < max -> length <= max
  - reason: Unwritten pages are then filled with zeros one at a time, because no page is in block 1.
    f3d21a0599: block === 0 -> false
src/storage/checkpoint/generation.ts:
  - reason: The extra step reads beyond the array, and finds no block there.
    bf6cef55a3: at < entries.length -> at <= entries.length
src/storage/checkpoint/last-blocks.ts:
  - reason: The extra step reads beyond the array, and finds no block there.
    d821b5419e: at < entries.length -> at <= entries.length
  - reason: A checksum is nonzero only after a nonzero block, which is found first.
    a95c35f918: at % 2 === 0 -> true
src/storage/checkpoint/load-generation.ts:
  - reason: An empty buffer between two adjacent tables takes no bytes of the read.
    d854e17e8e: block > next -> block >= next
  - reason: "`decodeDirectory` throws other errors only if it has a bug."
    95fc051af6: "!(error instanceof WireError || error instanceof RangeError) -> false"
    6a5b5965d6: error instanceof WireError || error instanceof RangeError -> true
  - reason: This only tunes the number of concurrent reads.
    10d164cf93: Math.min(readsAtOnce, runs.length) -> Math.max(readsAtOnce, runs.length)
  - reason: "Only the type checker needs this: a run is never empty."
    1afdf2db83: run[0]?.block -> run[0].block

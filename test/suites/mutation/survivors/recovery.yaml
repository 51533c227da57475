src/storage/recovery/corrupt-files.ts:
  - reason: The extra step writes zero bytes.
    89d66b3418: offset < source.sizeBytes -> offset <= source.sizeBytes
src/storage/recovery/file-remover.ts:
  - reason: The placeholder has no index, so it reaches no entry and is skipped.
    cb1d2aaa58: '[] -> ["Stryker was here"]'
  - reason: No name that is passed has `.meta` anywhere but at its end.
    6ff3b10bad: /\.meta$/ -> /\.meta/
src/storage/recovery/heads-ahead.ts:
  - reason: The number of segments that are read at once is a tuning constant.
    fbbaa3eabb: this.#inFlight.length < atOnce -> this.#inFlight.length <= atOnce
src/storage/recovery/inspect.ts:
  - reason: The string in the list is ignored or filtered out, since it has none of the fields that are read.
    9320ce3cbd: '[] -> ["Stryker was here"]'
    65b330c806: '[] -> ["Stryker was here"]'
  - reason: No two segments have the same name.
    dc44a10816: a.name < b.name -> a.name <= b.name
  - reason: "Only the type checker needs the `?.`: the list has one member."
    f87893bdfc: members[0]?.id -> members[0].id
src/storage/recovery/kept-entries.ts:
  - reason: "Only the type checker needs the `?.`: the loop ends before the entries run out."
    fa47cf4a10: this.entries[count]?.data -> this.entries[count].data
src/storage/recovery/lost-snapshot.ts:
  - reason: "Only the type checker needs it: no other kind of file has a first index."
    5fb485740b: file.kind === 'closed' -> true
  - reason: The string in the list is ignored or filtered out, since it has none of the fields that are read.
    a5d5898653: '[] -> ["Stryker was here"]'
src/storage/recovery/missing-end.ts:
  - reason: "Only the type checker needs the `?.`: these segments have entries."
    c45e8e6532: entries?.first -> entries.first
  - reason: The segment with the newest recorded counter is on record, and was handled by the line before.
    f77d54d3d7: counterOf(name) > counterOf(newest.name) -> counterOf(name) >= counterOf(newest.name)
  - reason: The string in the list is ignored or filtered out, since it has none of the fields that are read.
    b2edc8b504: '[] -> ["Stryker was here"]'
src/storage/recovery/recover.ts:
  - reason: The mark only saves the remover from reading the snapshot a second time.
    a840819824: "{ if (contentBytes !== undefined && !damage) remover.markVerified(snap... -> {}"
    e7972e246d: contentBytes !== undefined && !damage -> false
  - reason: Starting the scan early only saves time; otherwise it starts when it is needed.
    7d96aa0cd9: "{ begun = meta && scanFor(store, meta, scope); // Avoid an unhandled r... -> {}"
  - reason: The description of the damage only goes into a log line.
    0a2cdecc84: checked.damages[0]?.what -> checked.damages[0].what
  - reason: "Only the type checker needs the `?.`: there is data only if there is a callback."
    821741e987: "onSnapshot?.({ meta: checkpoint, data }) -> onSnapshot({ meta: checkpoint, data })"
  - reason: The second scan would only skip segments that the snapshot covers, and damage in those is never an error.
    ec23f0bbbd: from === undefined -> false
  - reason: "Only the type checker needs the `?.`: a segment that is to be closed has been scanned."
    6765efed09: segment?.end -> segment.end
src/storage/recovery/scan-segments.ts:
  - reason: Without a limit, the search finds that every segment is needed, so skipping it only saves time.
    bac2749a58: Number.isFinite(keepBytes) -> true
  - reason: Scanning a zero-filled segment again gives the same report and the same repair.
    89634cf944: empty !== undefined -> false
    e4e72642fd: "{ this.segments.push(empty); this.repairs.push({ kind: 'remove', path ... -> {}"
  - reason: "Only the type checker needs it: an open segment's name has no first index."
    1289048882: parsed.kind === 'closed' -> true
  - reason: "Only the type checker needs it: without a snapshot, the log has no term at the snapshot."
    79a088169a: snapshot === undefined -> false
  - reason: "Only the type checker needs it: an entry without a payload has no type."
    00f87dec53: entry.data !== undefined -> true
  - reason: It assigns the same term.
    15c1dd5514: entry.term > this.highestTerm -> entry.term >= this.highestTerm
src/storage/recovery/scan-snapshots.ts:
  - reason: "Only the type checker needs it: a snapshot without damage has its description."
    c2611a2b44: meta !== undefined -> true
  - reason: "Only the type checker needs the `?.`: a damaged snapshot always has its damage."
    b957245ce1: damage?.path -> damage.path
    d45dd71c90: damage?.offset -> damage.offset
    39f761a2a5: damage?.what -> damage.what
src/storage/recovery/scan.ts:
  - reason: Equal indexes were handled two lines before.
    2107053e45: (snapshot?.index ?? 0) < checkpoint.index -> (snapshot?.index ?? 0) <= checkpoint.index
  - reason: "Only the type checker needs the `?.`: without a snapshot, the condition before it holds."
    6550000483: snapshot?.term -> snapshot.term
  - reason: "Only the type checker needs the `?.`: a damaged snapshot always has its damage."
    5251e63128: damage?.path -> damage.path
    40589a06cb: damage?.offset -> damage.offset
    7c6fae401a: damage?.what -> damage.what
src/storage/recovery/segment-heads.ts:
  - reason: A segment without batches lacks the entries of its name, so the caller rejects it either way.
    a9df399526: ahead.length < segmentHeaderBytes -> ahead.length <= segmentHeaderBytes
  - reason: A header that does not fit in the file is rejected by the checks of its checksum and size that follow.
    a5e93aee40: file.sizeBytes - offset -> file.sizeBytes + offset
  - reason: It reads the same header once more.
    2a4cc7aea8: ahead.length < headerBytes -> ahead.length <= headerBytes
  - reason: The size of a short batch is a tuning constant.
    56bb0913ba: sizeBytes < shortBatchBytes -> sizeBytes <= shortBatchBytes
  - reason: It only allocates a larger buffer; the read ends with the file.
    ff4a200c71: file.sizeBytes - offset -> file.sizeBytes + offset
  - reason: The last 16 bytes of a file have no room for an entry header, so they are rejected either way.
    c01043e600: bytes.length < batchHeaderBytes -> bytes.length <= batchHeaderBytes
  - reason: Only a bug could make `decodePartHead` throw anything but a WireError.
    bbb7d7929c: "{ if (!(error instanceof WireError)) throw error; return undefined; } -> {}"
    3b50a056b8: "!(error instanceof WireError) -> false"
src/storage/recovery/unused-log.ts:
  - reason: Any snapshot makes the answer true, however many are verified.
    45a8c4f2fa: true -> false
src/storage/recovery/verdict.ts:
  - reason: The string in the list is ignored or filtered out, since it has none of the fields that are read.
    638fd632e3: '[] -> ["Stryker was here"]'
  - reason: Only a bug could make `decodeConfiguration` throw anything but a WireError.
    351421106c: "{ if (!(error instanceof WireError)) throw error; } -> {}"
    df322836a4: "!(error instanceof WireError) -> false"

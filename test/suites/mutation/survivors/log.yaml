src/storage/log/segment-reader.ts:
  - reason: With exactly 16 bytes there is no room for an entry header, so `batchCount` returns undefined anyway.
    c2052f88b0: offset + batchHeaderBytes > window.sizeBytes -> offset + batchHeaderBytes >= window.sizeBytes
  - reason: "Only the type checker needs it: the other kinds have no `batch`."
    301f4dc4f1: found.kind === 'batch' -> true
  - reason: Every caller reads at ascending offsets, so no read starts before the window.
    46d8937e30: start >= 0 -> true
  - reason: It only allocates a larger buffer, of which nothing past the end of the file is used.
    bb4bc0a426: this.sizeBytes - offset -> this.sizeBytes + offset
  - reason: After a full read, the range to fill is empty.
    98a6c0891f: count < size -> true
    079f72498b: count < size -> count <= size
  - reason: At the end of the file, the rest is empty and counts as zeros anyway.
    12e75d459a: offset >= this.sizeBytes -> offset > this.sizeBytes
  - reason: The extra step has fewer bytes than the shortest batch, so it tries no offset.
    f1e143fbbd: start + shortest -> start - shortest
  - reason: "`mayStartBatch` is a filter for speed: `readBatch` verifies each candidate in full."
    be90cb5c0c: "!mayStartBatch(bytes, at, window.sizeBytes - start - at) -> false"
    3cd4733d4f: window.sizeBytes - start - at -> window.sizeBytes - start + at
    de72695063: window.sizeBytes - start -> window.sizeBytes + start
  - reason: "A tuning constant: the size of one step of the search."
    a2cdb17a92: windowBytes / 2 -> windowBytes * 2
src/storage/log/segment-writer.ts:
  - reason: "A tuning threshold: a batch that exactly fills the buffer is one write of the same bytes on either path, and either response to a full disk is valid."
    1c7320a43f: this.#filled + size <= this.#buffer.length -> this.#filled + size < this.#buffer.length
src/storage/log/segment.ts:
  - reason: With exactly 16 bytes there is no room for an entry header, so `batchCount` returns undefined anyway.
    d09cdd6542: batch.length < batchHeaderBytes -> batch.length <= batchHeaderBytes
src/storage/log/spare-segments.ts:
  - reason: "Only the type checker needs it: `undefined < n` is false."
    31767dfa7a: freeBytes !== undefined -> true
  - reason: The extra step writes zero bytes.
    38ba8e4c2b: offset < sizeBytes -> offset <= sizeBytes
src/storage/log/write-queue.ts:
  - reason: Undefined is as falsy as false.
    57a9ea1aec: "(): boolean => false -> () => undefined"
  - reason: "Only the type checker needs it: a group is never empty."
    0031c231b4: first === undefined -> false
  - reason: A fast path that avoids copying the entries of a single write.
    3d2addaac8: group.length === 1 && only && 'write' in only -> false
  - reason: "Only the type checker needs it: a step is never grouped with a write."
    edac8ec67f: '[] -> ["Stryker was here"]'
src/storage/log/segment-files.ts:
  - reason: Renaming a file to its own name changes nothing.
    0df0e9e840: closedPath !== path -> true

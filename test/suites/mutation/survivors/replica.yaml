src/replica/catalog.ts:
  - reason: "A fast path: the only caller has an unwritten database open, so the count gives the same answer."
    9d9089cf78: this.#replicas.size <= maxDatabases -> false
    83e2fd98cc: this.#replicas.size <= maxDatabases -> this.#replicas.size < maxDatabases
src/replica/checkpointing.ts:
  - reason: The counter is only compared for equality.
    be4ce4a245: this.#restores++ -> this.#restores--
  - reason: It moves the tuning threshold for preloading by one page.
    394d1e7cad: memory.residentPages < memory.maxFrames * readAheadShare -> memory.residentPages <= memory.maxFrames * readAheadShare
  - reason: "The resulting TypeError is caught in #followLater, which releases the locations just the same."
    012429aa7c: openPageFile?.(changes.path) -> openPageFile(changes.path)
    5922408268: file?.close -> file.close
    6929a1441d: checkpoint === undefined -> false
  - reason: It allows one more step in a generous bound on the steps of eviction.
    c8b8278071: steps > 0 -> steps >= 0
src/run/server/state/commit-ledger.ts:
  - reason: A cache of the newest serial of a version.
    a4f4a9565c: serial === undefined -> true
src/replica/commit-stream.ts:
  - reason: A string has none of the optional callbacks, so it is skipped.
    6152923425: '[] -> ["Stryker was here"]'
src/replica/database-settings.ts:
  - reason: "Only the type checker needs it: submit asserts that the transaction's database is in the catalog."
    037c841547: this.#deps.replicas.get(name)?.replicated -> this.#deps.replicas.get(name).replicated
  - reason: The settings never hold rows for their own database, so there is nothing to remove.
    b7f9cc2a48: database === settingsDatabase -> false
src/replica/delta-command.ts:
  - reason: Slot 0 is never allocated and has no frame, so the second condition covers it.
    8f6befea39: slot === 0 -> false
src/replica/freed-pages.ts:
  - reason: "A fast path: a database this small cannot have that many free pages, and the skipped update only times a later eviction."
    7a189093fa: version.pageCount < fewPages -> false
    8900afd244: version.pageCount < fewPages -> version.pageCount <= fewPages
  - reason: If the two are equal, it stores the same number again.
    bf72c74630: free < known -> free <= known
  - reason: Slot 0 has no frame and no source, so tryRead returns undefined too.
    d5a7ff699b: slot === 0 -> false
src/replica/full-disks.ts:
  - reason: "`#watch` resets the flag before it starts the timer that reads it."
    ebe76022be: false -> true
  - reason: A fast path that avoids asking for the free disk space, which is never negative.
    52ae7b2c52: beyondReserve <= 0 -> false
    379eee06d6: beyondReserve <= 0 -> beyondReserve < 0
src/replica/group-commit.ts:
  - reason: The flag only saves redundant callbacks, each of which checks again whether a batch may leave.
    56999db092: true -> false
  - reason: Only the type checker needs it, because statements are counted only if there are batches.
    c2340d27b9: this.#deps.batches()?.reads -> this.#deps.batches().reads
src/replica/internal-databases.ts:
  - reason: "Only the type checker needs it: every version of a database has page 1."
    cffbdfd532: pageOne === undefined -> false
    e179bfdc30: pageOne !== undefined -> true
src/run/server/state/leases.ts:
  - reason: "A fast path: the same table yields the same silences, with the same times."
    9c89afae78: table === this.#applied -> false
src/run/server/state/ledger-file.ts:
  - reason: The record with that serial is in the last leaf, so both branches give the same count.
    5749ba49a7: record.serial > ledgerCapacity -> record.serial >= ledgerCapacity
src/replica/outgoing.ts:
  - reason: "A fast path: after the last part, an empty range of pages would be prepared and never used."
    f797ea4719: this.sent === this.parts -> false
  - reason: The only call after the last part ignores the result.
    fdd9f21125: true -> false
  - reason: Only the type checker needs the default, because the next line asserts that a part is prepared.
    686a0c9457: '[] -> ["Stryker was here"]'
src/replica/own-entries.ts:
  - reason: Everything is dropped when leadership is lost, so a server that does not lead has nothing to propose.
    04f002bb90: leadingTerm !== undefined -> true
  - reason: Only the type checker needs it, because a leader has had a transition.
    7a5498ee2a: latest?.transferring -> latest.transferring
  - reason: Only the type checker needs it, because the proposer is set before the first transaction.
    ffccf03df1: this.#proposer?.batches -> this.#proposer.batches
src/replica/proposals.ts:
  - reason: "A fast path: `#next` finds nothing in an empty map, which also ends the loop."
    b1e3a700d8: this.#waiting.size > 0 -> true
    64053f17ba: this.#waiting.size > 0 -> this.#waiting.size >= 0
  - reason: Only the type checker needs it, because an empty queue is never stored.
    c46016860a: outgoing === undefined -> false
    e2fa0e3d05: outgoing === undefined -> false
  - reason: Duplicates leave the oldest transaction first, and are all removed together.
    a8091e30b1: outgoing.sent === 0 -> true
src/replica/remote-entries.ts:
  - reason: "A fast path: if all pages are in memory, `fetch` reads none of them."
    0585b1521e: memory.residentPages >= memory.livePages -> false
    575875d0e3: memory.residentPages >= memory.livePages -> memory.residentPages > memory.livePages
  - reason: "A fast path: Raft returns this server's own entries without data, so they hold no delta."
    b7807602f7: ticket === undefined -> true
  - reason: Only the type checker needs it, because there is no database without a command.
    cc1d74307e: command === undefined -> false
  - reason: "A fast path: slot 0 is not in the checkpoint, so `fetch` ignores it."
    838e30613c: slot !== 0 -> true
  - reason: "Only the type checker needs it: the command is a delta or undefined, and the `catch` also returns undefined."
    7147c90fc1: command?.kind === 'delta' -> true
    1f6ea29e7f: command?.kind -> command.kind
  - reason: The function returns undefined anyway.
    4064222bc3: "{ return undefined; } -> {}"
src/replica/settings-file.ts:
  - reason: "Only the type checker needs it: a row that lacks an earlier column also lacks the value."
    ca0f90da03: database === undefined || name === undefined -> false
    59336ec81b: database === undefined || name === undefined -> database === undefined && name === undefined
    c9d31f9031: database === undefined -> false
    33e3e5cdd5: name === undefined -> false
src/replica/table-file.ts:
  - reason: "Only the type checker needs it: the index is always in range."
    7828fbb10d: children[last]?.lastRowid -> children[last].lastRowid
  - reason: It writes zeros to bytes of a leaf that are still zero.
    41707012ed: "!isLeaf -> true"
  - reason: Buffer.from copies the bytes of a blob unchanged.
    07b01ccb15: typeof column === 'string' -> true

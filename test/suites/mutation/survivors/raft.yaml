src/raft/contact.ts:
  - reason: The placeholder matches no leader's term and names no leader, and the first message from a leader replaces it.
    66904c1f5c: "{ term: 0 as Term, leader: undefined, heardAt: never, resumedAt: never... -> {}"
src/raft/contradiction.ts:
  - reason: If the two indexes are equal, either one gives the same result.
    1c0b8b5c35: noted.index > commitIndex -> noted.index >= commitIndex
  - reason: "Only the type checker needs it: a committed entry whose term is unknown is under a snapshot."
    6f00ba076a: log.snapshot?.term -> log.snapshot.term
  - reason: "Only the type checker needs it: the server has just been made a follower."
    33ccd6cb38: core.state.kind === 'follower' -> true
src/raft/core.ts:
  - reason: Only a leader asks, and only about members, which all have a progress; the checks are for the type checker.
    6ad223fb4d: state.kind === 'leader' -> true
    fca75a6291: state.progress.get(id)?.isWitness -> state.progress.get(id).isWitness
  - reason: The other states have none of the three fields, so the same defaults apply.
    917cb98ab3: core.state.kind === 'follower' -> true
  - reason: The only caller that names a leader, `follow`, sets `heardAt` to now right afterwards.
    b0cc43a4e8: leader === undefined -> true
  - reason: Every caller has just made sure that the server is a follower; the check is for the type checker.
    746898e582: core.state.kind !== 'follower' -> false
src/raft/describe.ts:
  - reason: An empty list is also formatted as `[]` by the next line; the checks are for the type checker.
    78cc50032e: first === undefined || last === undefined -> false
    c127ed2bff: first === undefined || last === undefined -> first === undefined && last === undefined
    ce78ca48df: first === undefined -> false
    1e425d0ccb: last === undefined -> false
  - reason: "`force` is either true or absent; the `in` check is for the type checker."
    528833d692: "'force' in change && change.force -> 'force' in change || change.force"
src/raft/driver.ts:
  - reason: "`start` reports the first transition, which sets the field, before any event is handled."
    16ca2a5b81: false -> true
  - reason: With nothing to apply, both paths report the settlements and then the transition.
    31ed950fde: apply.length > 0 -> true
    9122d31e3d: apply.length > 0 -> apply.length >= 0
  - reason: Only a running Raft takes a snapshot, and only one that has a snapshot ships it; `?.` is for the type checker.
    3650cdc58b: this.#raft?.neededFrom -> this.#raft.neededFrom
    d5cdcb86df: this.#raft?.snapshot?.index -> this.#raft?.snapshot.index
    5c30be0787: this.#raft?.snapshot -> this.#raft.snapshot
src/raft/election.ts:
  - reason: "Only the type checker needs it: the other states lack the fields that the following conditions test, so the outcome is the same."
    2bf893cba0: state.kind === 'leader' -> false
    55ff1bb97b: state.kind !== 'follower' -> true
    6ceaef9f83: state.kind !== 'follower' -> false
    14fc71730d: state.kind !== 'follower' -> false
    55445cc938: state.kind !== 'preCandidate' && state.kind !== 'candidate' -> false
    1a2f17c8c0: state.kind !== 'follower' -> false
  - reason: A sole voter sends no vote request, which is the only use of the flag.
    bfb49c3dce: false -> true
  - reason: A rival never has this server's own id.
    500b62e6d7: other.candidate > options.id -> other.candidate >= options.id
  - reason: On a tie, the same value is assigned again.
    feb34b37c4: soon < state.electionAt -> soon <= state.electionAt
  - reason: The terms are known to differ here.
    0604341f8c: candidate.lastTerm > lastTerm -> candidate.lastTerm >= lastTerm
  - reason: On a tie, both branches give the same term.
    ef64ad80fb: request.term > own -> request.term >= own
src/raft/following.ts:
  - reason: The decoder throws nothing but WireError, unless it has a bug.
    e7e0cac092: "{ if (error instanceof WireError) return false; throw error; } -> {}"
    529b9be7ef: error instanceof WireError -> true
  - reason: "Only the type checker needs it: the server has just been made a follower."
    1e31588272: state.kind !== 'follower' -> false
  - reason: It replaces the known leader with an equal one.
    c7f5e9bfd3: known?.id !== leader.id || known.address !== leader.address -> true
  - reason: "Only the type checker needs it: the other states have no `leader`, so the next condition returns."
    bc1d42392e: state.kind !== 'follower' -> false
  - reason: It assigns the value that is already there.
    f75cc2e6d1: electionAt > state.electionAt -> electionAt >= state.electionAt
  - reason: "Only the type checker needs it: `findIndex` has found that entry."
    d736525481: entries[first]?.index -> entries[first].index
  - reason: An equal index names the same committed entry, or one that is committed here already.
    988e9a3e58: entry.index > (core.heardCommitted?.index ?? core.commitIndex) -> entry.index >= (core.heardCommitted?.index ?? core.commitIndex)
  - reason: It only keeps the note of an entry that is committed already, which any later entry replaces.
    049db353ae: index > core.commitIndex -> true
    654dbe3888: index > core.commitIndex -> index >= core.commitIndex
  - reason: "Only the type checker needs it: a snapshot gets no response before the leader is known."
    b8533764be: admission.leader?.catchUpTo -> admission.leader.catchUpTo
src/raft/inquiry.ts:
  - reason: The extra element has no role, so the next line filters it out.
    3aa7b38776: '[] -> ["Stryker was here"]'
src/raft/leadership.ts:
  - reason: "Only the type checker needs it: a candidate is a member of the current or the previous configuration."
    f1bd50c680: member?.address -> member.address
  - reason: Without other members there is nobody to send a heartbeat to, and the leader is its own quorum.
    c86f1a967f: false -> true
src/raft/leader-lease.ts:
  - reason: "Only the type checker needs it: an unknown start gives NaN, which extends no promise."
    53e115b9f1: sentAt === undefined -> false
  - reason: On a tie, the same value is assigned again.
    7923de2746: until > progress.promisedUntil -> until >= progress.promisedUntil
src/raft/log.ts:
  - reason: Every reader of the list falls back to `nothing`.
    6a64c45187: "[nothing] -> []"
  - reason: "Only the type checker needs both: there is a first entry exactly if there is a last one."
    07718f6428: first !== undefined && last !== undefined -> first !== undefined || last !== undefined
    078b87632a: first !== undefined -> true
    4610188dd0: last !== undefined -> true
  - reason: "Only the type checker needs it: an entry with a payload has no stub."
    cb8410d69c: known?.data !== undefined -> false
  - reason: The term at index 0 is 0, which ends the loop as well.
    9dc5364b5c: at > 0 -> true
    0931499bcf: at > 0 -> at >= 0
  - reason: "Only the type checker needs it: an evicted entry has no type, so the next condition returns."
    0b04a6d41a: entry.data === undefined -> false
  - reason: "Only the type checker needs it: the position is within the array."
    f026ee4c6d: entry === undefined -> false
    e389b5fd11: this.#entries[at]?.data -> this.#entries[at].data
    a9a8bbb042: entries[end]?.data -> entries[end].data
  - reason: "Only the type checker needs it: the comparison that follows is false for undefined."
    8d79c6a596: neededFrom !== undefined -> true
  - reason: It remembers an unknown term as undefined, which `termAt` returns for that entry anyway.
    8cc54b7571: isBefore && term !== undefined -> isBefore || term !== undefined
    cbeb34dd85: term !== undefined -> true
src/raft/membership.ts:
  - reason: "`refusal` has already refused on any server but the leader; the check is for the type checker."
    372ee4c4d1: core.state.kind !== 'leader' -> false
  - reason: Only an assignment has a role; the check is for the type checker.
    e65661d7c8: change.kind === 'assign' -> true
  - reason: Catching up begins only for a member with a progress, and no other change can remove it meanwhile.
    2b31b8996f: progress === undefined -> false
  - reason: It only avoids replacing `self` with an equal copy.
    67c516fc4c: own.address !== leader.self.address -> true
  - reason: "`trackMembers` keeps the progress of the departing server; the checks are for the type checker."
    e720126819: progress?.match -> progress.match
    db4b0691f9: progress !== undefined -> true
  - reason: The move of an unknown server has been refused before; `?.` is for the type checker.
    f132bde4d8: all.find((server) => server.id === id)?.address -> all.find(server => server.id === id).address
src/raft/outbox.ts:
  - reason: It only avoids a `rest` property whose value is undefined.
    07c012c7d9: rest === undefined -> false
  - reason: A log is truncated only in order to append an entry in the same step, which also counts as a write.
    f5e6a615fb: this.#truncateFrom !== undefined -> false
  - reason: It only avoids allocating another empty array.
    cdca866210: this.#readEntries.length > 0 -> true
    34ddd78da5: this.#readEntries.length > 0 -> this.#readEntries.length >= 0
src/raft/progress.ts:
  - reason: The field is read only after a response has set it.
    3485466d72: false -> true
  - reason: It assigns the value that is already there.
    d0f50b75fe: round <= this.contactRound -> round < this.contactRound
src/raft/quorum.ts:
  - reason: On a tie, the same value is assigned again.
    7c0bf85c46: value > largest -> value >= largest
  - reason: "Only the type checker needs it: a leader has a Progress for every other member."
    879fb3221a: progress === undefined -> false
src/raft/raft.ts:
  - reason: The flag matters only with the quick timeouts, which begin with a leader's message that also clears it.
    82574845f8: false -> true
  - reason: A server starts as a follower; the check is for the type checker.
    7b10eae7ce: core.state.kind !== 'follower' -> false
  - reason: It removes an `unreachable`.
    45fe49ccc1: "default: unreachable(event); -> default:"
    d58c9f8c2c: "default: unreachable(message); -> default:"
  - reason: Other messages have no snapshot, so nothing is discarded; the check is for the type checker.
    70dbf4a7a9: message.kind === 'installSnapshot' -> true
  - reason: The next write covers the log as it is anyway, so extra marks for it only cost memory until then.
    8cb40d4dd7: core.outbox.writes -> true
  - reason: The other states lack the field, which gives the same result; the check is for the type checker.
    f391f330bc: state.kind === 'leader' -> true
    dde3f89922: state.kind === 'leader' -> true
    32d128f94f: state.kind === 'leader' -> true
    7d4673c2a1: state.kind === 'follower' -> true
  - reason: It only skips a fast path.
    30185135cd: "!isFull && !options.isWitness && !contradiction && !admission -> false"
  - reason: Without a sender there is no member either; the check is for the type checker.
    0c4603ba13: sender === undefined -> false
  - reason: It only avoids returning an equal copy.
    8db2b20bdb: member.address === sender.address -> false
src/raft/reads.ts:
  - reason: "A fast path: without reads in the round, the block does nothing."
    134daacb93: reads.inRound.length > 0 -> true
    0e53d9e50f: reads.inRound.length > 0 -> reads.inRound.length >= 0
src/raft/released-entries.ts:
  - reason: It changes only when a cached read that the follower has passed is dropped.
    5225ff239d: fromDisk?.entries !== undefined -> true
    ecffed9367: fromDisk?.entries !== undefined -> false
    344543cda2: fromDisk?.entries !== undefined -> fromDisk?.entries === undefined
  - reason: Without a read, the length is 0, so no offset is within it.
    e50ed8cb84: -1 -> +1
  - reason: "Only the type checker needs it: the earlier condition holds only if there is a read."
    f746c0350f: fromDisk?.entries -> fromDisk.entries
    5260d21cb5: fromDisk?.entries -> fromDisk.entries
    75faaee168: '[] -> ["Stryker was here"]'
  - reason: A read in flight is always for the next entry to apply, because nothing is applied until it ends, and a leader's snapshot leaves no evicted entries to apply.
    4fb2962b6e: fromDisk.from === index -> true
src/raft/remaining-voters.ts:
  - reason: The callers test only for the other two verdicts.
    ac3d5a891e: "{ verdict: 'enough' } -> {}"
    cf80043e91: "{ verdict: 'enough' } -> {}"
  - reason: The property force is either absent or true.
    98b58cc518: "'force' in change && change.force -> 'force' in change || change.force"
  - reason: "Only the type checker needs it: a leader has a Progress for every other member."
    770e526478: progress === undefined -> false
    c485aba81f: progress !== undefined -> true
    2dfd879a86: leader.progress.get(id)?.heardAt -> leader.progress.get(id).heardAt
src/raft/replication.ts:
  - reason: "Only the type checker needs both: `progress` is defined exactly if `parting` is."
    8d3d9e7b74: parting !== undefined && progress !== undefined -> parting !== undefined || progress !== undefined
    55663ddf9c: parting !== undefined -> true
    e94bf50c3c: progress !== undefined -> true
  - reason: The count is then NaN or at most 0, so no entries are repeated either.
    b8ebc13708: usable && progress.probeEnd !== undefined -> true
    efd0a08e9f: usable && progress.probeEnd !== undefined -> usable || progress.probeEnd !== undefined
    93178f178b: progress.probeEnd !== undefined -> true
  - reason: "Only the type checker needs it: the comparison that follows is false for undefined."
    7ccd90d6bc: startedAt !== undefined -> true
  - reason: "It only frees memory: an applied index is never looked up again."
    6ed26c95fb: leads -> false
src/raft/snapshots.ts:
  - reason: "Only the type checker needs it: the last applied entry is in the log or ends the snapshot."
    a39abfa485: term === undefined -> false
  - reason: Compacting again at the same index only ends the optional retention of covered entries sooner.
    417301fbdb: meta.index > log.snapshotIndex -> meta.index >= log.snapshotIndex
  - reason: It assigns the value that is already there.
    49d57d0dda: from < (oldest ?? Number.POSITIVE_INFINITY) -> from <= (oldest ?? Number.POSITIVE_INFINITY)
    6accc65244: deadline > progress.snapshotDeadline -> deadline >= progress.snapshotDeadline
  - reason: "Only the type checker needs it: entries are missing from the log only if there is a snapshot."
    75a38966e7: meta === undefined -> false
src/raft/state-format.ts:
  - reason: The log only tests whether the number exceeds 0 or more, which undefined does not either.
    4129a00f6b: () => 0 -> () => undefined
src/raft/status.ts:
  - reason: "Only the type checker needs it: the other states lack the fields that the following conditions test, so the outcome is the same."
    6e06f70f37: state.kind === 'follower' -> true
  - reason: "Only the type checker needs it: a follower suspects only a leader that it knows."
    61722c3ec5: state.leader?.id -> state.leader.id
src/raft/traced-ports.ts:
  - reason: It only avoids a `space` property whose value is undefined.
    4030fe00dc: store.space === undefined -> false
src/raft/transfer.ts:
  - reason: "Only the type checker needs it: there is a progress exactly if there is a target."
    fa0e426b33: target === undefined -> false
    205d2518aa: target === undefined -> false
    ff86efca63: progress?.match -> progress.match
  - reason: "Only the type checker needs it: the target was a voter at the start, and the membership cannot change during a transfer."
    b2dbfe0668: target?.role !== 'voter' -> false
    29aaf6fc53: target?.role -> target.role
  - reason: "Only the type checker needs it: a leader has a Progress for every other member."
    f383cef14c: leader.progress.get(target.id)?.match -> leader.progress.get(target.id).match
  - reason: "Only the type checker needs it: the departing leader is no voter, and has a Progress for every other member."
    775475fa76: leader.progress.get(id)?.match -> leader.progress.get(id).match

import type { PlantedBug } from './planted-bug.ts';

/** Bugs in Raft and its driver. */
export const raftBugs: Readonly<Record<string, PlantedBug>> = {
  'a server forgets its vote when it restarts': {
    file: 'src/raft/raft.ts',
    patches: [
      {
        find: '      vote,\n      state',
        replace: '      vote: { term: vote.term, votedFor: undefined },\n      state',
      },
    ],
    why: 'the server votes twice in one term',
    violates: ['one vote per term', 'one leader per term'],
  },
  'a server votes for every candidate': {
    file: 'src/raft/election.ts',
    patches: [
      {
        find: '    (votedFor === undefined || votedFor === message.candidate) &&\n',
        replace: '',
      },
    ],
    why: 'one term has two leaders',
    world: 'two servers run for election at once',
    violates: ['one leader per term', 'one vote per term', 'votes are durable before they count'],
  },
  'a server sends its vote before the vote is durable': {
    file: 'src/raft/election.ts',
    patches: [
      {
        find: '!granted) core.outbox.sendDurably(to, result);',
        replace: '!granted) core.outbox.send(to, result);',
      },
    ],
    why: 'a power cut removes a vote that the candidate has counted',
    violates: ['votes are durable before they count'],
  },
  'a candidate counts its own vote before the vote is durable': {
    file: 'src/raft/election.ts',
    patches: [
      {
        find: '    else outbox.sendDurably(server, message);',
        replace: '    else outbox.send(server, message);',
      },
      { find: 'core.durableWrite >= state.voteWrite', replace: 'core.durableWrite >= 0' },
    ],
    why: 'the candidate wins, crashes, forgets its vote and votes for another server',
    violates: ['votes are durable before they count'],
  },
  'an election compares only the lengths of the logs': {
    file: 'src/raft/election.ts',
    patches: [
      {
        find: '  if (candidate.lastTerm !== lastTerm) return candidate.lastTerm > lastTerm;\n',
        replace: '  if (candidate.lastTerm < 0) return lastTerm < 0;\n',
      },
    ],
    why: 'a server that lacks committed entries becomes leader',
    world: 'a deposed leader with the longest log runs for election',
    violates: ['leader completeness'],
  },
  'a follower votes although it has just heard from the leader': {
    file: 'src/raft/election.ts',
    patches: [
      {
        find: 'core.now < after(state.heardAt, state.promiseMs) || core.now < core.formerPromiseUntil',
        replace: 'core.now < state.heardAt',
      },
    ],
    why: 'the old leader still has its lease when the new leader is elected',
    world: 'the last follower of a leader restarts',
    violates: ['no election during a lease'],
  },
  'a server that starts forgets its promise when one other server does not lead': {
    file: 'src/raft/inquiry.ts',
    patches: [{ find: 'polled(core).every(', replace: 'polled(core).some(' }],
    why: 'the leader relies on the promise for its lease',
    world: 'the last follower of a leader restarts',
    violates: ['no election during a lease'],
  },
  'a follower confirms entries before they are durable': {
    file: 'src/raft/following.ts',
    patches: [
      {
        find: "  core.outbox.sendDurably(to, {\n    kind: 'appendEntriesResult'",
        replace: "  core.outbox.send(to, {\n    kind: 'appendEntriesResult'",
      },
    ],
    why: 'the leader counts a copy that a power cut removes',
    violates: ['entries are durable before they are confirmed'],
  },
  'a leader counts its own copy before it is durable': {
    file: 'src/raft/replication.ts',
    patches: [{ find: 'own: log.durableIndex,', replace: 'own: log.lastIndex,' }],
    why: 'an entry is committed although too few disks hold it',
    violates: ['a majority holds each committed entry'],
  },
  'a leader commits an entry of an older term by counting copies': {
    file: 'src/raft/replication.ts',
    patches: [
      {
        find: 'if (reached <= core.commitIndex || log.termAt(reached as Index) !== currentTerm(core)) return;',
        replace: 'if (reached <= core.commitIndex) return;',
      },
    ],
    why: 'a committed entry is overwritten (figure 8 of the Raft paper)',
    violates: ['only entries of the current term commit by counting'],
  },
  'standbys count for the majority': {
    file: 'src/raft/quorum.ts',
    patches: [
      {
        find: "    if (role !== 'voter') continue;\n",
        replace: "    if (role === 'spare') continue;\n",
      },
    ],
    why: 'the next leader may lack a committed entry that only standbys hold',
    world: 'a leader demotes itself during writes',
    violates: ['a majority holds each committed entry'],
  },
  'a follower does not compare the term of the previous entry': {
    file: 'src/raft/following.ts',
    patches: [
      {
        find: 'log.termAt(prevIndex) !== prevTerm',
        replace: 'log.termAt(prevIndex) === undefined',
      },
    ],
    why: "a follower appends entries although its log differs from the leader's",
    world: 'a deposed leader returns after two elections',
    violates: ['log matching', 'committed entries never change'],
  },
  'a follower confirms its whole log': {
    file: 'src/raft/following.ts',
    patches: [
      {
        find: 'const durable = appended ? vouched : (Math.min(vouched, log.durableIndex) as Index);',
        replace: 'const durable = log.lastIndex;',
      },
    ],
    why: 'the leader counts copies of entries that came from a deposed leader',
    violates: [
      'entries are durable before they are confirmed',
      'a majority holds each committed entry',
    ],
  },
  'a follower commits entries that it has not compared with the leader': {
    file: 'src/raft/following.ts',
    patches: [
      {
        find: 'Math.min(message.leaderCommit, vouched)',
        replace: 'Math.min(log.lastIndex, message.leaderCommit + 3)',
      },
    ],
    why: 'the follower applies entries that may still be replaced',
    world: 'a leader loses entries that only one follower has',
    violates: ['committed entries never change'],
  },
  'a repeated message truncates the log': {
    file: 'src/raft/following.ts',
    patches: [
      {
        find: '(entry) => entry.index > core.commitIndex && log.termAt(entry.index) !== entry.term,',
        replace: '(entry) => entry.index > core.commitIndex,',
      },
    ],
    why: 'an old message removes entries that the follower has confirmed since',
    violates: ['committed entries never change'],
  },
  'conflicting entries stay on the disk': {
    file: 'src/raft/following.ts',
    patches: [{ find: '    outbox.truncate(index);\n', replace: '' }],
    why: 'the log on the disk differs from the log in memory',
    world: 'a deposed leader returns after two elections',
    violates: ['log matching', 'the members are those of the log'],
  },
  'a leader answers reads without a check that it still leads': {
    file: 'src/raft/reads.ts',
    patches: [
      {
        find: '    core.now < leader.leaderLeaseUntil ||\n',
        replace: '    core.now > -Infinity ||\n',
      },
    ],
    why: 'a deposed leader answers with old values',
    world: 'a leader hears late that its handover has succeeded',
    violates: ['reads are not stale', 'linearizability'],
  },
  'an old round of heartbeats confirms a new read': {
    file: 'src/raft/reads.ts',
    patches: [
      {
        find: 'majorityRound(core, leader) >= reads.round',
        replace: 'majorityRound(core, leader) >= 1',
      },
    ],
    why: 'the followers may have elected another leader since that round',
    world: 'a leader hears late that its handover has succeeded',
    violates: ['reads are not stale', 'linearizability'],
  },
  "the lease starts when the follower's answer arrives": {
    file: 'src/raft/leader-lease.ts',
    patches: [{ find: 'after(sentAt,', replace: 'after(progress.heardAt,' }],
    why: 'the lease ends too late: it must start when the heartbeat is sent',
    world: 'the last follower of a leader answers late, and is then cut off',
    violates: ['no election during a lease'],
  },
  'the lease is longer than the promise of the followers': {
    file: 'src/raft/leader-lease.ts',
    patches: [
      {
        find: 'promiseMs - (options',
        replace: 'promiseMs * 2 + (options',
      },
    ],
    why: 'another leader is elected while this one still answers reads',
    world: 'the last follower of a leader answers late, and is then cut off',
    violates: ['no election during a lease'],
  },
  'a leader keeps its lease while it transfers the leadership': {
    file: 'src/raft/leader-lease.ts',
    patches: [
      {
        find: '  if (core.appliedIndex < leader.barrierIndex || leader.transfer !== undefined) return false;\n  return leader.inFlightTimeoutNow === undefined;',
        replace: '  return core.appliedIndex >= leader.barrierIndex;',
      },
    ],
    why: 'the new leader is elected without a timeout, while the old one still answers reads',
    world: 'a leader hears late that its handover has succeeded',
    violates: ['no election during a lease', 'reads are not stale'],
  },
  'a snapshot names the wrong term': {
    file: 'src/raft/snapshots.ts',
    patches: [
      {
        find: 'outbox.takeSnapshot({ index: appliedIndex, term, configuration',
        replace:
          'outbox.takeSnapshot({ index: appliedIndex, term: currentTerm(core), configuration',
      },
    ],
    why: 'the log does not match the snapshot that it continues',
    violates: ['snapshots match the log'],
  },
  'a snapshot holds the newest configuration, committed or not': {
    file: 'src/raft/snapshots.ts',
    patches: [
      {
        find: 'log.configurationAt(appliedIndex)',
        replace: 'log.configuration',
      },
    ],
    why: 'a membership change that was never committed survives in the snapshot',
    world: 'the members change during writes',
    violates: ['snapshots match the log', 'the members are those of the log'],
  },
  'a restarted server applies entries that its snapshot holds': {
    file: 'src/raft/raft.ts',
    patches: [
      {
        find: '      appliedIndex: log.snapshotIndex,\n',
        replace: '      appliedIndex: (log.firstIndex - 1) as Index,\n',
      },
    ],
    why: 'the state machine applies these entries twice',
    world: 'power cuts during snapshots',
    violates: ['entries are applied in order'],
  },
  'a membership change does not wait for the previous one': {
    file: 'src/raft/membership.ts',
    patches: [
      { find: "  if (state.change !== undefined) return 'changeInProgress';\n", replace: '' },
    ],
    why: 'two changes at once allow two majorities without a common server',
    world: 'the members change during writes',
    violates: ['one membership change at a time'],
  },
  'a new leader changes the members before its barrier is committed': {
    file: 'src/raft/membership.ts',
    patches: [
      {
        find: '  if (!knowsCommitted(core, leader)) return;\n',
        replace: '  if (!leader.rounds) return;\n',
      },
    ],
    why: 'changes of two leaders are in force at the same time',
    world: 'a leader is asked to change the members as soon as it is elected',
    violates: ['a membership change waits for the barrier'],
  },
  'a configuration stays in force after its entry is truncated': {
    file: 'src/raft/log.ts',
    patches: [
      {
        find: '    this.#configurations = this.#configurations.filter((at) => at.index <= last);\n',
        replace: '',
      },
    ],
    why: 'a server counts votes of servers that are not members',
    world: 'a deposed leader returns after two elections',
    violates: ['the members are those of the log'],
  },
  'entries leave the memory before they are applied': {
    file: 'src/raft/log.ts',
    patches: [
      {
        find: 'const last = Math.min(applied, this.#durableIndex);',
        replace: 'const last = Math.max(applied, this.#durableIndex);',
      },
    ],
    why: 'the state machine cannot get them any more',
    violates: [
      'entries are applied in order',
      'only entries of the current term commit by counting',
    ],
  },
  'a leader sends entries that were read for another place of the log': {
    file: 'src/raft/released-entries.ts',
    patches: [
      {
        find: 'next - fromDisk.from;',
        replace: 'next - next;',
      },
    ],
    why: 'the follower refuses them, and never catches up',
    violates: ['log matching', 'the cluster recovers after the last fault'],
  },
  'a leader does not step down when it is removed': {
    file: 'src/raft/membership.ts',
    patches: [
      {
        find: 'return !isVoter(core) && core.appliedIndex >= core.log.configuration.index;',
        replace: 'return !isVoter(core) && core.appliedIndex < 0;',
      },
    ],
    why: 'a server that is not a member leads the cluster',
    world: 'a leader demotes itself during writes',
    violates: ['a removed leader appends nothing', 'the cluster recovers after the last fault'],
  },
  'messages are sent before the write that they depend on': {
    file: 'src/raft/driver.ts',
    patches: [
      {
        find: '      await store.persist(write);\n',
        replace:
          '      for (const outbound of write.then) transport.send(outbound);\n      await store.persist(write);\n',
      },
      {
        find: '    if (this.#stopped) return;\n    for (const outbound of write.then) transport.send(outbound);\n',
        replace: '    if (this.#stopped) return;\n',
      },
    ],
    why: 'other servers rely on data that a crash may remove',
    violates: [
      'votes are durable before they count',
      'entries are durable before they are confirmed',
    ],
  },
};

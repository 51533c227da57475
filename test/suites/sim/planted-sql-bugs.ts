import type { PlantedBug } from './planted-bug.ts';

/** Bugs in the databases and the gateway. */
export const sqlBugs: Readonly<Record<string, PlantedBug>> = {
  'the gateway answers before the transaction is committed': {
    file: 'src/gateway/requests/execute.ts',
    patches: [
      {
        find: '  if (!conditions.mayRespond && !isEarly()) yield* conditions.untilMet();\n  session.reply',
        replace: '  session.reply',
      },
    ],
    why: 'a client gets a success for a write that is lost when the leader changes',
    world: 'sql',
    violates: ['acknowledged writes are kept', 'linearizability'],
  },
  'the gateway sends rows of a transaction before they are committed': {
    file: 'src/gateway/execution/main-thread.ts',
    patches: [
      {
        find: 'if (!conditions.mayRespond) return {',
        replace: 'if (!conditions.mayRespond && this.#context.isLost()) return {',
      },
    ],
    why: 'a client sees changes that are lost when the leader changes',
    world: 'sql',
    violates: ['linearizability'],
  },
  'the gateway reads without a check that its server still leads': {
    file: 'src/gateway/reads/response-conditions.ts',
    patches: [
      {
        find: '    if (this.proven) return;\n',
        replace: '    if (this.proven || this.#deps !== undefined) return;\n',
      },
    ],
    why: 'a deposed leader answers with old rows',
    world: 'a leader of SQL hears late that its handover has succeeded',
    violates: ['acknowledged writes are kept', 'linearizability'],
  },
  'a check of the leadership also confirms reads that came after it began': {
    file: 'src/gateway/reads/shared-request.ts',
    patches: [
      {
        find: '    this.#next.add(wait);\n',
        replace: '    (this.#asked ?? this.#next).add(wait);\n',
      },
    ],
    why: 'the leader may be deposed after the check began, and then answers with old rows',
    world: 'a leader hears late that its handover has succeeded',
    violates: ['reads are not stale', 'linearizability'],
  },
  'a follower reads without a question to the leader': {
    file: 'src/gateway/reads/follower-proof.ts',
    patches: [
      { find: 'if (maxStalenessMs === 0 || machine', replace: 'if (machine' },
      { find: 'return reads.isNewerThan(maxStalenessMs);', replace: 'return true;' },
    ],
    why: 'a client does not see what was acknowledged to another one',
    world: 'followers serve reads while main threads are busy',
    violates: ['reads are not stale'],
  },
  'a follower shows an entry before the leader does': {
    file: 'src/gateway/reads/follower-proof.ts',
    patches: [{ find: 'return this.#shownIndex <= reads.leaderIndex;', replace: 'return true;' }],
    why: 'the next read, on the leader, finds older data',
    world: 'followers serve reads while main threads are busy',
    violates: ['reads are not stale', 'linearizability'],
  },
  'a follower does not wait until the newest entry is applied': {
    file: 'src/gateway/reads/follower-reads.ts',
    patches: [{ find: 'return consensus.untilApplied(entry);', replace: 'return undefined;' }],
    why: 'a client does not see what was acknowledged to another one',
    world: 'followers serve reads while main threads are busy',
    violates: ['reads are not stale'],
  },
  'the age of old data is counted from the answer of the leader': {
    file: 'src/gateway/reads/follower-reads.ts',
    patches: [{ find: 'this.#currentAt = askedAt;', replace: 'this.#currentAt = clock.now();' }],
    why: 'a client gets data that is older than it accepts',
    world: 'followers serve reads while main threads are busy',
    violates: ['reads are not stale'],
  },
  'the entry of several transactions has only the pages of the last one': {
    file: 'src/replica/outgoing.ts',
    patches: [{ find: 'of this.#transactions) {', replace: 'of this.#transactions.slice(-1)) {' }],
    why: 'the other servers miss rows that clients were told are written',
    world: 'many clients write SQL at once',
    violates: [
      'all servers have the same state',
      'acknowledged writes are kept',
      'linearizability',
    ],
  },
  'a delta is based on the committed version instead of the preceding one': {
    file: 'src/replica/outgoing.ts',
    patches: [
      {
        find: 'deltaCommand(database, before,',
        replace: 'deltaCommand(database, database.committed ?? before,',
      },
    ],
    why: 'the other servers have another base when they reach the entry',
    world: 'many clients write SQL at once',
    violates: ['committed entries can be applied'],
  },
  'a follower expands a delta without the entries that it is merging': {
    file: 'src/replica/remote-entries.ts',
    patches: [{ find: 'merged?.page(number)', replace: 'merged?.page(-number)' }],
    why: 'the base lacks the preceding transactions of the same batch',
    world: 'many clients write SQL at once',
    violates: ['committed entries can be applied'],
  },
  'a change counter of a database is used twice': {
    file: 'src/vfs/versions/change-counter.ts',
    patches: [{ find: '(this.#last + 1) >>> 0', replace: '(this.#last + 1) & 3' }],
    why: 'an SQL connection uses old pages from its cache',
    world: 'many clients write SQL at once',
    violates: ['acknowledged writes are kept', 'linearizability'],
  },
  'a server executes SQL before its snapshot is restored': {
    file: 'src/replica/leadership.ts',
    patches: [{ find: '    if (this.#restoring) return undefined;\n', replace: '' }],
    why: 'a new leader that is still restoring answers from half a database',
    world: 'a server becomes leader while it restores a snapshot',
    violates: ['reads are not stale', 'acknowledged writes are kept', 'linearizability'],
  },
  'a snapshot is restored while the previous one is still being restored': {
    file: 'src/replica/restorer.ts',
    patches: [
      {
        find: 'this.#restores.run(() => this.#restoreNow(snapshot, checkpoint, held))',
        replace: 'this.#restoreNow(snapshot, checkpoint, held)',
      },
    ],
    why: 'two snapshots write to the same databases at once',
    world: 'a server needs a second snapshot while it restores the first',
    isRare: true,
    violates: ['all servers have the same state', 'committed entries can be applied'],
  },
  'a long write does not look whether others have changed what it has read': {
    file: 'src/gateway/execution/long-write.ts',
    patches: [{ find: 'if (changed === 0) return', replace: 'if (changed >= 0) return' }],
    why: 'its pages replace those of the others, and rows are lost',
    world: 'many clients write on SQL threads at once',
    violates: ['acknowledged writes are kept', 'linearizability'],
  },
  'an SQL thread does not repeat the statements of the transaction': {
    file: 'src/sql/thread/running-job.ts',
    patches: [
      {
        find: 'for (const text of transaction) {',
        replace: 'for (const text of transaction.slice(0, 1)) {',
      },
    ],
    why: 'a transaction commits without its first writes',
    world: 'sql',
    violates: ['acknowledged writes are kept', 'linearizability'],
  },
  'a new version changes the page map of the version before': {
    file: 'src/vfs/versions/page-map.ts',
    patches: [
      {
        find: 'if (this.#nodes.births[node] === this.#version) return node;',
        replace: 'if (this.#nodes.births[node] !== undefined) return node;',
      },
    ],
    why: 'clients see what is not committed, and what was dropped comes back',
    world: 'sql',
    violates: ['all servers have the same state', 'linearizability'],
  },
  'a server keeps the parts of a transaction whose leader is lost': {
    file: 'src/replica/applier.ts',
    patches: [{ find: 'this.#deps.catalog.dropParts();', replace: '' }],
    why: 'the next large transaction begins with pages of the lost one',
    world: 'a leader dies between the parts of a transaction',
    violates: ['committed entries can be applied'],
  },
  'a former leader forgets the parts that are committed': {
    file: 'src/replica/own-entries.ts',
    patches: [{ find: 'begun.get(replica) ?? 0', replace: '0 * (begun.get(replica) ?? 0)' }],
    why: 'the next leader commits the rest, and this server has only half of the transaction',
    world: 'a leader is cut off when only the first parts are committed',
    violates: ['committed entries can be applied'],
  },
  'a snapshot is taken between two parts of a transaction': {
    file: 'src/raft/snapshots.ts',
    patches: [{ find: 'taking || !gate.isOpen ||', replace: 'taking ||' }],
    why: 'a server that restores it lacks the first parts',
    world: 'a follower gets snapshots while transactions have parts',
    violates: ['committed entries can be applied'],
  },
};

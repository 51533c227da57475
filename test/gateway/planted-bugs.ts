import type { Plantable } from '../suites/sim/planted-bug.ts';

/** A bug that the simulator rarely or never triggers, and a test that finds it. */
export interface TestedBug extends Plantable {
  /** The path of the test file, relative to `test`. */
  readonly test: string;
  /** The name of the test in that file that must fail when the bug is planted. */
  readonly fails: string;
}

/**
 * Deliberately planted bugs in Raft's reads, in the page map, and in the handoff between the main
 * thread and SQL threads.
 */
export const testedBugs: Readonly<Record<string, TestedBug>> = {
  'pages that only an older version has are used again at once': {
    file: 'src/vfs/versions/database.ts',
    patches: [
      {
        find: 'if (this.#pinned.keep(thing, { birth, death })) return;',
        replace: 'if (thing < 0 && this.#pinned.keep(thing, { birth, death })) return;',
      },
    ],
    why: 'a snapshot or a read that has begun finds pages of later writes',
    test: 'vfs/page-store.test.ts',
    fails: 'random transactions, pins, drops and commits show every version its own pages',
  },
  'nodes that only an older version has are used again at once': {
    file: 'src/vfs/versions/database.ts',
    patches: [
      {
        find: 'if (this.#pinned.keep(thing, { birth, death })) return;',
        replace: 'if (thing > 0 && this.#pinned.keep(thing, { birth, death })) return;',
      },
    ],
    why: 'a read that has begun finds other pages, or none',
    test: 'vfs/page-store.test.ts',
    fails: 'random transactions, pins, drops and commits show every version its own pages',
  },
  'a version is not kept while an SQL thread reads it': {
    file: 'src/sql/thread/thread-job.ts',
    patches: [
      { find: '    database.pin(next);\n', replace: '' },
      { find: '    this.#isPinned = true;\n', replace: '' },
    ],
    why: 'a transaction on the thread finds pages of later writes',
    test: 'gateway/stopped-in-step.test.ts',
    fails: 'BEGIN CONCURRENT keeps its snapshot when a read stops at once',
  },
  'a transfer overtakes what was proposed before it': {
    file: 'src/replica/proposals.ts',
    patches: [
      { find: 'else this.#group.sendNow();', replace: 'else this.#group.sendIfAllowed();' },
    ],
    why: 'a write that was there before the handover is lost with it',
    test: 'replica/group-commit.test.ts',
    fails: 'all transactions leave at once when a handover begins',
  },
  'an SQL thread sends all rows of a read that has moved': {
    file: 'src/gateway/execution/thread-call.ts',
    patches: [{ find: 'job.sent = stopped.sentRows;', replace: ';' }],
    why: 'the client gets the first rows twice',
    test: 'gateway/sql-threads.test.ts',
    fails: 'a read that moves after its first rows continues with the next one',
  },
  'a transaction on an SQL thread writes without regard to others': {
    file: 'src/gateway/writes/write-access.ts',
    patches: [
      {
        find: 'if (version === undefined || version === replica.database.head) return;',
        replace: 'if (version !== replica) return;',
      },
    ],
    why: 'it undoes what others have written since it began',
    test: 'gateway/sql-threads.test.ts',
    fails: 'a transaction on an SQL thread sees one version while others write',
  },
  'temporary tables stay behind when a statement moves': {
    file: 'src/sql/thread/session-state.ts',
    patches: [
      {
        find: 'if (connection !== undefined) finish(to.writeState({ ...connection, settings }));',
        replace: '',
      },
    ],
    why: 'the statement does not find them',
    test: 'gateway/moved-sessions.test.ts',
    fails: 'temporary tables go to the thread with a statement, and come back',
  },
  'a new leader answers reads before its barrier is committed': {
    file: 'src/raft/reads.ts',
    patches: [{ find: ' || !knowsCommitted(core, leader)', replace: '' }],
    why: 'the leader does not know yet what is committed, and answers with old values',
    test: 'raft/interaction.test.ts',
    fails: 'lease.txt',
  },
};

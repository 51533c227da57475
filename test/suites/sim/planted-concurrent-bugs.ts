import type { PlantedBug } from './planted-bug.ts';

const upgrade = 'src/gateway/execution/upgrade.ts';

/**
 * Deliberately planted bugs in concurrent transactions. The invariants that they violate are in
 * `test/suites/serializability/rules.ts`.
 */
export const concurrentBugs: Readonly<Record<string, PlantedBug>> = {
  'a concurrent transaction runs again without its reads': {
    file: upgrade,
    patches: [
      {
        find: 'if (isUnchanged) transaction.replay.dropChecks();',
        replace: "if (open.phase === 'optimistic') transaction.replay.dropChecks();",
      },
    ],
    why: 'write skew: two transactions each change what the other has read',
    world: 'concurrent transactions risk write skew',
    violates: ['concurrent transactions keep their rule'],
  },
  'a deferred transaction writes without validating its reads': {
    file: upgrade,
    patches: [
      {
        find: 'if (isUnchanged) transaction.replay.dropChecks();',
        replace: "if (isUnchanged || open.phase === 'reading') transaction.replay.dropChecks();",
      },
    ],
    why: 'write skew: a plain BEGIN writes although what it has read has changed',
    world: 'concurrent transactions risk write skew',
    violates: ['concurrent transactions keep their rule'],
  },
  'a repeated read may find more rows than before': {
    file: 'src/sql/replay.ts',
    patches: [
      {
        find: 'if (seen.digest !== before.digest || seen.rowCount !== before.rowCount)',
        replace: 'if (seen.digest !== before.digest && seen.rowCount <= before.rowCount)',
      },
    ],
    why: 'phantoms: a transaction commits although a row has appeared in a range that it has read',
    world: 'concurrent transactions risk phantoms',
    violates: ['concurrent transactions keep their rule'],
  },
  "pages from SQLite's cache do not count as touched": {
    file: 'src/vfs/files/main-file.ts',
    patches: [{ find: '    if (touched !== undefined) this.#dropsCache = true;\n', replace: '' }],
    why: 'a transaction commits although a page has changed that an earlier one left in the cache',
    world: 'concurrent transactions risk lost updates',
    violates: ['concurrent transactions keep their rule'],
  },
  'a concurrent transaction runs again without foreign keys': {
    file: 'src/gateway/execution/replay-here.ts',
    patches: [
      {
        find: '      drift = replayStatement(connection, text, format, drift, repeated);\n',
        // The bug: each replayed statement is wrapped in `defer_foreign_keys`. Turning that pragma
        // off again makes SQLite forget the violations that it deferred.
        replace: `        connection.prepare(Buffer.from('PRAGMA defer_foreign_keys = ON')).statement?.finalize();
        drift = replayStatement(connection, text, format, drift, repeated);
        connection.prepare(Buffer.from('PRAGMA defer_foreign_keys = OFF')).statement?.finalize();\n`,
      },
    ],
    why: 'a child is committed whose parent another transaction has deleted',
    world: 'concurrent transactions risk orphans',
    violates: ['concurrent transactions keep their rule'],
  },
  'changed pages of indexes are no conflict': {
    file: 'src/vfs/versions/touched-pages.ts',
    patches: [
      {
        find: 'page !== clockPage &&',
        replace:
          'page !== clockPage && page <= version.pageCount && store.memory.page(slotOf(store.nodes.blocks, version, page))[0] !== 0x0a &&',
      },
      {
        find: 'import type { Version }',
        replace: "import { slotOf } from './page-map.ts';\nimport type { Version }",
      },
    ],
    why: 'two rows get the same value in a unique index, and the index loses an entry',
    world: 'concurrent transactions risk duplicate keys',
    violates: ['concurrent transactions keep their rule'],
  },
  'an error of a repeated statement is no conflict': {
    file: 'src/sql/replay.ts',
    patches: [
      {
        find: "  if (failure !== outcome.failure) throw differs('another error');\n",
        replace: '  if (failure !== undefined) return drift;\n',
      },
    ],
    why: 'a transaction commits without a statement that a constraint now refuses',
    world: 'concurrent transactions risk lost updates',
    violates: ['concurrent transactions keep their rule'],
  },
};

import t from 'tap';
import { observed } from './readers-harness.ts';

/**
 * Statements that frameworks and drivers send on connecting, and statements from users' setup
 * scripts.
 */
const scripts = {
  Django: ['PRAGMA foreign_keys = ON', 'PRAGMA journal_mode=WAL', 'PRAGMA synchronous=NORMAL'],
  Rails: [
    'PRAGMA foreign_keys = ON',
    'PRAGMA journal_mode = wal',
    'PRAGMA synchronous = normal',
    'PRAGMA mmap_size = 134217728',
    'PRAGMA journal_size_limit = 67108864',
    'PRAGMA cache_size = 2000',
  ],
  'go-sqlite3': [
    'PRAGMA busy_timeout = 5000;',
    'PRAGMA journal_mode = WAL;',
    'PRAGMA locking_mode = NORMAL;',
    'PRAGMA recursive_triggers = 1;',
    'PRAGMA secure_delete = DEFAULT;',
    'PRAGMA query_only = 0;',
  ],
  users: [
    'PRAGMA page_size = 8192',
    'PRAGMA auto_vacuum = INCREMENTAL',
    'PRAGMA temp_store = MEMORY',
    'PRAGMA wal_autocheckpoint = 1000',
    'PRAGMA read_uncommitted = true',
    'PRAGMA wal_checkpoint(TRUNCATE)',
    'PRAGMA wal_checkpoint',
    'PRAGMA optimize',
  ],
};

for (const [name, script] of Object.entries(scripts)) {
  t.test(
    `the set-up of ${name} is accepted, and reads still run on a read connection`,
    async (t) => {
      const seen = observed();
      const client = await seen.harness.open();
      t.match(await client.exec(script.join(';')), /^result/, 'as one text');
      for (const sql of script) {
        t.match(await client.exec(sql), /^result/, sql);
        t.notMatch(await client.query(sql), /failure/, sql);
      }
      await client.query('SELECT 1');
      t.equal(seen.ran.at(-1), 'reader 1: SELECT 1');
    },
  );
}

t.test('EXEC still refuses a pragma that only reads', async (t) => {
  const client = await observed().harness.open();
  for (const sql of [
    'PRAGMA journal_mode',
    'PRAGMA busy_timeout',
    'PRAGMA table_info(sqlite_schema)',
  ]) {
    t.match(await client.exec(sql), /^failure 1 rows yielded/, sql);
  }
});

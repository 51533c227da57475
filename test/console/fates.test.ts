import t from 'tap';
import { fatesOf } from '../../packages/console/src/script/fates.ts';

t.test('a write is committed when its outermost transaction is', async (t) => {
  for (const [script, expected] of [
    ['W; SELECT 1; BEGIN; W', 'committed,open'],
    ['BEGIN; W; END; BEGIN; W; ROLLBACK; W', 'committed,rolled back,committed'],
    ['SAVEPOINT a; W; SAVEPOINT b; W; RELEASE b', 'open,open'],
    ['SAVEPOINT a; W; SAVEPOINT b; W; RELEASE A', 'committed,committed'],
    ['SAVEPOINT a; W; SAVEPOINT a; W; ROLLBACK TO a; W; RELEASE a', 'open,rolled back,open'],
    ['BEGIN; W; SAVEPOINT a; W; ROLLBACK TO a; COMMIT', 'committed,rolled back'],
    ['BEGIN; PRAGMA user_version = 6; analyze; ROLLBACK', 'rolled back,rolled back'],
    ['PRAGMA user_version; PRAGMA foreign_keys = 1; REINDEX', 'committed'],
  ]) {
    const statements = script.replaceAll('W', 'DELETE FROM t').split('; ');
    t.equal(fatesOf(statements).filter(Boolean).join(), expected, script);
  }
});

import t from 'tap';
import { request } from '../support/wire.ts';
import { Harness } from './harness.ts';

t.test('writes of a transaction do not wait for the commits on which they build', async (t) => {
  const harness = new Harness();
  const [first, second] = [await harness.open(), await harness.open()];
  await first.exec('CREATE TABLE t(a)');
  const hasResponse = async (...requests: Buffer[]) => {
    second.send(...requests);
    await harness.settle();
    const { length } = second.messages;
    harness.consensus.commit();
    await harness.settle();
    return length > 0;
  };
  const begin = async () => {
    harness.consensus.committing = false;
    first.send(request.execSql('INSERT INTO t VALUES (1)'));
    await harness.settle();
    t.equal(first.messages.length, 0, 'nothing is committed');
    t.match(await second.exec('BEGIN'), /^result/);
    t.match(await second.exec('INSERT INTO t VALUES (2)'), /^result/);
  };
  for (const end of [
    request.execSql('ROLLBACK'),
    request.execSql('COMMIT'),
    request.execSql('COMMIT; BEGIN; INSERT INTO t VALUES (3)'),
    request.querySql('SELECT count(*) FROM t'),
    request.querySql('INSERT INTO t VALUES (3) RETURNING a'),
    request.execSql('INSERT INTO unknown VALUES (3)'),
  ]) {
    await begin();
    t.notOk(await hasResponse(end), 'what ends the transaction or tells of data waits');
    first.messages.length = 0;
    second.messages.length = 0;
    harness.consensus.committing = true;
    await second.exec('ROLLBACK');
  }
});

t.test('a later transaction needs a proof of leadership of its own', async (t) => {
  const harness = new Harness();
  const [first, second] = [await harness.open(), await harness.open()];
  await first.exec('CREATE TABLE t(a)');
  harness.consensus.committing = false;
  first.send(request.execSql('INSERT INTO t VALUES (1)'));
  await harness.settle();
  await second.exec('BEGIN');
  await second.exec('INSERT INTO t VALUES (2)');
  harness.consensus.commit();
  harness.consensus.committing = true;
  t.match(await second.exec('COMMIT'), /^result/);

  t.match(await second.exec('BEGIN'), /^result/);
  harness.consensus.lease = false;
  second.send(request.querySql('SELECT count(*) FROM t'));
  await harness.settle();
  t.equal(second.messages.length, 0, 'the proof for the first transaction is too old');
  harness.consensus.confirm();
  t.equal(await second.rows(), '2');
});

import { connect } from 'node:net';
import { Duplex } from 'node:stream';
import t from 'tap';
import { DatabaseConnection } from '../../src/client/database-connection.ts';
import { Connection } from '../../src/wire/connection.ts';
import { daemonFor } from '../support/daemon.ts';

const { address } = await daemonFor(t, ['--max-message-size', '64KiB']);

/**
 * Dials a socket that emulates the worst case of TLS: the callback of each write is delayed until
 * after the server's response to that write has been delivered.
 */
function dialLate(endpoint) {
  const socket = connect(endpoint).on('error', () => {});
  let isHandshake = true;
  let written: (() => void) | undefined;
  const late = new Duplex({
    read() {},
    write(bytes, _encoding, done) {
      socket.write(bytes);
      if (isHandshake) done();
      else written = done;
      isHandshake = false;
    },
    destroy(error, done) {
      socket.destroy();
      done(error);
    },
  });
  socket.on('connect', () => late.emit('secureConnect'));
  socket.on('data', (bytes) => {
    const done = written;
    written = undefined;
    late.emit('data', bytes);
    done?.();
  });
  return Object.assign(late, { encrypted: true });
}

t.test('a response that overtakes the end of its write leaves a TLS connection open', async (t) => {
  const connection = await Connection.open(address, undefined, dialLate);
  t.teardown(() => connection.close());
  const database = await DatabaseConnection.open(connection, 'app');
  await database.exec('CREATE TEMP TABLE t (v)', []);
  await t.rejects(database.exec('DELETE FROM misspelt', []), /no such table/);
  t.match(await database.exec('INSERT INTO t VALUES (1)', []), { rowsAffected: 1n });
  await t.rejects(database.exec(`-- ${'x'.repeat(70_000)}`, []), /message is too large/);
  t.equal(database.usable, false);
});

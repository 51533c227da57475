import { writeFile } from 'node:fs/promises';
import { request } from 'node:http';
import { join } from 'node:path';
import t from 'tap';
import type { Instant } from '../../../src/base/ids.ts';
import { Lockout } from '../../../src/security/access/lockout.ts';
import { hashPassword } from '../../../src/security/access/password-hash.ts';
import { auditOf } from '../../support/audit.ts';
import { daemonFor, temporaryDirectory } from '../../support/daemon.ts';
import { until } from '../../support/until.ts';

/**
 * Returns a lockout that triggers after more than two wrong passwords, along with its clock and its
 * reports.
 */
function strict() {
  const time = { ms: 0 };
  const reported: string[] = [];
  const lockout = new Lockout({
    clock: { now: () => time.ms as Instant },
    maxWrongPasswords: 2,
    onLocked: (address) => reported.push(address),
  });
  const guess = (address: string, times: number): void => {
    for (let i = 0; i < times; i++) lockout.wrongPassword(address);
  };
  return { guess, lockout, reported, time };
}

t.test('an address is locked out for ten seconds, and reported once', (t) => {
  const { guess, lockout, reported, time } = strict();
  guess('10.0.0.1:4000', 2);
  t.notOk(lockout.isLocked('10.0.0.1'));
  guess('10.0.0.1:4001', 1);
  t.ok(lockout.isLocked('10.0.0.1'));
  t.ok(lockout.isLocked('::ffff:10.0.0.1'), 'as a socket for both versions of IP shows it');
  t.notOk(lockout.isLocked('10.0.0.2'));
  time.ms = 10_001;
  t.notOk(lockout.isLocked('10.0.0.1'));
  guess('10.0.0.1:4002', 3);
  t.ok(lockout.isLocked('10.0.0.1'));
  t.strictSame(reported, ['10.0.0.1:4001']);
  t.end();
});

t.test('a client that sends its old password every second is not locked out', (t) => {
  const { guess, lockout, time } = strict();
  for (; time.ms < 60_000; time.ms += 1000) guess('10.0.0.1:4000', 2);
  t.notOk(lockout.isLocked('10.0.0.1'));
  t.end();
});

t.test('the addresses of clients that have logged in, and of members, stay open', async (t) => {
  const { guess, lockout } = strict();
  lockout.recordLogin('2001:db8:1:2::7:4000');
  guess('2001:db8:1:2::8:4000', 10);
  t.notOk(lockout.isLocked('2001:db8:1:2::8'));
  lockout.exemptMembers(['@socket', 'nowhere.invalid:9001', 'localhost:9002']);
  guess('127.0.0.1:4000', 3);
  await until(() => !lockout.isLocked('127.0.0.1'), 'the member is let in');
});

t.test('a flood of wrong passwords shuts out its own address only', async (t) => {
  const file = join(await temporaryDirectory(t), 'access.yaml');
  const quick = { cost: 5, blockSize: 8, parallelism: 1 };
  await writeFile(file, `grafana: { shop: read, password: "${hashPassword('right', quick)}" }\n`);
  const daemon = await daemonFor(t, ['--access', file]);
  /** Resolves to the response's status, or to the error code. */
  const ask = (localAddress: string, password: string) =>
    new Promise<number | string | undefined>((resolve) => {
      const { port } = daemon;
      const options = { host: '127.0.0.1', port, localAddress, path: '/shop/v2', agent: false };
      request({ ...options, auth: `grafana:${password}` }, (response) => {
        resolve(response.resume().statusCode);
      })
        .on('error', ({ code }: NodeJS.ErrnoException) => resolve(code))
        .end();
    });
  const flood = (from: string) =>
    Promise.all(Array.from({ length: 20 }, (_, i) => ask(from, `wrong ${i}`)));
  t.equal(await ask('127.0.0.3', 'right'), 200);
  await Promise.all([flood('127.0.0.2'), flood('127.0.0.3')]);
  t.equal(await ask('127.0.0.2', 'right'), 'ECONNRESET');
  t.equal(await ask('127.0.0.1', 'right'), 200);
  t.equal(await ask('127.0.0.3', 'right'), 200, 'somebody has logged in from there');
  const lines = auditOf(daemon.log(), 'locked out');
  t.match(lines, [{ client: /^127\.0\.0\.2:/ }]);
  t.equal(lines.length, 1);
});

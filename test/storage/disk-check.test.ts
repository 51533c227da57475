import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { checkDisk } from '../../src/admin/offline/disk-check.ts';
import { dqlited as runCommand } from '../support/command-line.ts';
import { temporaryDirectory } from '../support/daemon.ts';

const directory = await temporaryDirectory(t);

const dqlited = (...args: string[]) => runCommand(args);

t.test('each back end is measured or has an obstacle, and no file is left behind', async (t) => {
  // Drive the clock with uneven steps, so that the latencies vary but never round to zero.
  let nowMs = performance.now();
  let readings = 0;
  t.capture(performance, 'now', () => {
    nowMs += 0.1 * (1 + (readings++ % 7));
    return nowMs;
  });
  const { backends, directIo } = await checkDisk(directory, 0.1);
  t.same(
    backends.map(({ backend }) => backend),
    ['io_uring', 'thread', 'node'],
  );
  t.type(directIo, 'boolean');
  t.equal(backends.at(-1)?.obstacle, undefined, 'node:fs always works');
  for (const { backend, obstacle, appends } of backends) {
    t.equal(appends.length, obstacle === undefined ? 2 : 0, `${backend}: ${obstacle}`);
    for (const { count, p50Us, p99Us, maxUs, histogram } of appends) {
      t.ok(count >= 100 && p50Us > 0 && p50Us <= p99Us && p99Us <= maxUs, backend);
      t.equal(
        histogram.reduce((sum, bucket) => sum + bucket.count, 0),
        count,
        `${backend}: every append is in the histogram`,
      );
    }
  }
  t.same(await readdir(directory), []);
});

t.test('dqlited check disk prints the measured times, as text or as JSON', async (t) => {
  const text = await dqlited('check', 'disk', directory, '--seconds', '1');
  t.match(text, { code: 0, err: '' });
  t.match(
    text.out,
    /direct I\/O[\s\S]*io_uring[\s\S]*transactions a second[\s\S]*BACK END[\s\S]*#/,
  );
  const json = await dqlited('check', 'disk', directory, '--seconds', '1', '--json');
  t.equal(json.code, 0);
  t.match(JSON.parse(json.out), { directory, backends: [{}, {}, { backend: 'node' }] });
  t.same(await readdir(directory), []);
});

t.test(
  'dqlited check disk fails without a stack trace when the directory is missing or read-only',
  async (t) => {
    const absent = await dqlited('check', 'disk', join(directory, 'none'));
    t.match(absent, { code: 2, err: /there is no directory/ });
    const unwritable = await dqlited('check', 'disk', '/proc');
    t.equal(unwritable.code === 0, false);
    t.notMatch(unwritable.err, /\n {4}at /);
    const misused = await dqlited('check', 'disk', directory, '--seconds', '0');
    t.equal(misused.code, 2);
  },
);

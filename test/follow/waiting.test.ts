// Plan: long

// What `dqlited follow` waits for, and when it lets systemd start the readers.
import { existsSync, openSync, readFileSync, writeFileSync, writeSync } from 'node:fs';
import { dirname, join } from 'node:path';
import t, { type Test } from 'tap';
import { blocksOf } from '../suites/docs/page.ts';
import { dqlited } from '../support/command-line.ts';
import { daemonFor, startDaemon, temporaryDirectory } from '../support/daemon.ts';
import { sqlite } from '../support/native-sqlite.ts';
import { lastingPort } from '../support/ports.ts';
import { launchServer } from '../support/server-process.ts';
import { textSetting } from '../support/settings.ts';
import { until } from '../support/until.ts';
import { followCommand } from './following.ts';

const [unit] = blocksOf('docs/guides/follow.md', 'As a service', 'ini');
const [sidecar] = blocksOf('docs/guides/follow.md', 'As a service', 'yaml');

/** Runs the command with the unit's timeout, and with a `systemd-notify` that records its messages. */
function startUnit(t: Test, address: string, path: string) {
  const directory = dirname(path);
  const messages = join(directory, 'messages');
  writeFileSync(messages, '');
  const script = `#!/bin/sh\necho "$@" >>${messages}\n`;
  writeFileSync(join(directory, 'systemd-notify'), script, { mode: 0o755 });
  const { ready, server } = launchServer({
    ...followCommand([address], path, ...(/--timeout \S+/.exec(unit)?.[0].split(' ') ?? [])),
    environment: { NOTIFY_SOCKET: messages, PATH: `${directory}:${textSetting('PATH', '')}` },
  });
  ready.catch(() => {});
  t.teardown(() => server.kill());
  const notified = () => readFileSync(messages, 'utf8');
  const untilSays = (pattern: RegExp) =>
    until(
      () => pattern.test(server.log() + notified()),
      () => `${pattern} in ${server.log()}${notified()}`,
    );
  return { notified, ready, server, untilSays };
}

t.test('the unit holds readers back until there is an intact file', async (t) => {
  t.match(unit, ' --timeout 0');
  t.match(sidecar, "--timeout, '0'");
  const base = await temporaryDirectory(t);
  const [path, port] = [join(base, 'app.db'), await lastingPort()];
  const address = `127.0.0.1:${port}`;

  const first = startUnit(t, address, path);
  await first.untilSays(/waiting: no server is responding/);
  const server = await startDaemon({ directory: join(base, 'data'), port });
  t.teardown(() => server.kill());
  await first.untilSays(/waiting: there is no database app/);
  t.equal(first.notified(), '');
  await dqlited(['sql', 'app', 'CREATE TABLE notes AS SELECT 42', '--servers', address]);
  await first.ready;
  await first.untilSays(/--ready --status=following app/);
  t.equal(sqlite(`file:${path}?mode=ro`, 'SELECT * FROM notes'), '42\n');
  await first.server.stop();
  await server.stop();

  const lagging = startUnit(t, address, path);
  await lagging.untilSays(/--ready --status=catching up/);
  await lagging.server.stop();

  writeSync(openSync(path, 'r+'), '!', 6000);
  const changed = startUnit(t, address, path);
  await changed.untilSays(/changed by another program\nlost contact/);
  t.equal(changed.notified(), '');
});

t.test('the command gives up only after its whole timeout', async (t) => {
  const timeoutMs = 3000;
  const absences = {
    [`127.0.0.1:${await lastingPort()}`]: /dqlited: no server is responding/,
    [(await daemonFor(t)).address]: /dqlited: there is no database app/,
  };
  const waits = Object.entries(absences).map(async ([address, err]) => {
    const path = join(await temporaryDirectory(t), 'app.db');
    const startedAt = performance.now();
    const { args } = followCommand([address], path, '--timeout', String(timeoutMs));
    t.match(await dqlited(args), { code: 1, err });
    t.ok(performance.now() - startedAt >= timeoutMs);
    t.notOk(existsSync(path));
  });
  await Promise.all(waits);
});

// Plan: nightly "boots a Debian machine", downloads

// Two units of a real systemd run one application under `dqlited run --exclusive`.
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { temporaryDirectory } from '../../support/daemon.ts';
import { isolatedNetworks } from '../../support/networks.ts';
import { numberSetting } from '../../support/settings.ts';
import { until } from '../../support/until.ts';
import { applicationsTree } from './applications.ts';
import { buildPackage } from './debian.ts';
import { Machine } from './machine.ts';

/** A round takes about 45 seconds, nearly all of it waiting. */
const rounds = numberSetting('SERVICE_ROUNDS', { short: 3, full: 3, nightly: 20 });

t.setTimeout(3600_000);

const unit = `[Service]
Type=notify
WatchdogSec=10
WorkingDirectory=/srv
Environment=NODE_OPTIONS=--require=/only/for/the/program.cjs
ExecStart=/usr/bin/dqlited run --exclusive --map app.db=app -- python3 slow-service.py %i
ExecReload=/bin/sh -c 'kill -HUP $MAINPID'
KillMode=mixed
Restart=on-failure
`;

/**
 * The commands that end a holder's lease, and how long its program then takes to stop, if it gets to.
 * A handover outlasts both the lease and the watchdog. A restart must not: even without dqlited, a ping
 * that crosses systemd's SIGTERM starts the watchdog again.
 */
const takeovers = [
  { command: () => 'dqlited database release app', stopSeconds: 12 },
  { command: (name: string) => `systemctl restart app@${name}`, stopSeconds: 2 },
  { command: (name: string) => `systemctl kill --kill-who=main -s KILL app@${name}` },
];

const debian = await applicationsTree(['python3']);
const options = { skip: debian.missing ?? false, timeout: 3600_000 };

t.test(`a service survives ${rounds} rounds of reloads and takeovers`, options, async (t) => {
  if (debian.missing !== undefined) return;
  const home = await temporaryDirectory(t);
  const packageFile = (await buildPackage(home)).trim();
  copyFileSync(join(import.meta.dirname, 'slow-service.py'), join(home, 'slow-service.py'));
  writeFileSync(join(home, 'app@.service'), unit);
  writeFileSync(join(home, 'events'), '');
  const [network] = await isolatedNetworks(t, ['10.0.0.1']);
  const mounts = { '/srv': home, '/opt/dqlited.deb': packageFile };
  const machine = await Machine.start(t, debian.path, network, mounts);
  await machine.must(`dpkg --install /opt/dqlited.deb
    dqlited sql app 'CREATE TABLE commits (token)'
    cp app@.service /etc/systemd/system/
    systemctl start app@a
    systemctl start app@b`);

  const linesOf = (name: string) => readFileSync(join(home, name), 'utf8').match(/.+/g) ?? [];
  const events: string[] = [];
  async function expectEvents(...more: string[]): Promise<void> {
    events.push(...more);
    const hasThem = () => linesOf('events').length >= events.length;
    // If they are missing, the assertion shows which.
    await until(hasThem, () => 'events', 3).catch(() => {});
    if (!t.strictSame(linesOf('events').slice(0, events.length), events, more.join(', ')))
      throw new Error(await machine.must('journalctl --lines 60'));
  }

  await expectEvents('a starting', 'a ready');
  let kills = 0;
  for (let round = 0; round < rounds; round++) {
    const [holder, standby] = round % 2 === 0 ? ['a', 'b'] : ['b', 'a'];
    await machine.must('systemctl reload app@a app@b');
    await expectEvents(`${holder} reloaded`);

    const { command, stopSeconds } = takeovers[round % takeovers.length];
    const isClean = stopSeconds !== undefined;
    writeFileSync(join(home, 'seconds-to-stop'), String(stopSeconds));
    await machine.must(command(holder));
    if (!isClean) kills++;
    await expectEvents(...(isClean ? [`${holder} stopped`] : []), `${standby} starting`);
    await machine.must(`systemctl reload app@${standby}`);
    await expectEvents(`${standby} ready`, `${standby} reloaded`);
    t.equal(await machine.must('systemctl is-active app@a app@b'), 'active\nactive\n');
  }

  const acknowledged = linesOf('acknowledged');
  const table = await machine.must(`dqlited sql --format csv app 'SELECT token FROM commits'`);
  const stored = new Set(table.split(/\s+/));
  t.ok(acknowledged.length > rounds);
  t.strictSame(
    acknowledged.filter((token) => !stored.has(token)),
    [],
    'no commit is lost',
  );
  const journal = await machine.must('journalctl --unit "app@*"');
  t.equal(journal.split('Scheduled restart job').length - 1, kills, 'only a kill restarts a unit');
  t.notMatch(journal, /watchdog/i);
  t.comment(`told: ${rounds} rounds, ${acknowledged.length} commits`);
});

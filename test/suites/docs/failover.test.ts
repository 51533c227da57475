// Plan: nightly "boots three Debian machines", downloads

// Follows docs/guides/failover.md on three Debian machines with systemd.
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { temporaryDirectory } from '../../support/daemon.ts';
import { isolatedNetworks } from '../../support/networks.ts';
import { until } from '../../support/until.ts';
import { applicationsTree, redmine, Writer } from '../packaging/applications.ts';
import { buildPackage } from '../packaging/debian.ts';
import { Machine } from '../packaging/machine.ts';
import { blocksOf } from './page.ts';

t.setTimeout(3600_000);

const page = 'docs/guides/failover.md';
const ips = ['10.0.0.1', '10.0.0.2', '10.0.0.3'];
/** The machines have neither sudo nor SSH. Each sees the others' home directories in /homes. */
const profile = `sudo() { "$@"; }; scp() { cp "$1" "/homes/$(echo "$2" | tr : /)" "$3"; }`;

const type = (machine: Machine, block: string) => machine.must(`${profile}\n${block}`);
const save = (machine: Machine, path: string, text: string) =>
  machine.must(`cat > ${path} <<'END'\n${text}END`);
const isActive = async (machine: Machine) =>
  (await machine.must('ss --listening --tcp --numeric')).includes(':3000 ');

async function untilStatus(machine: Machine, wanted: RegExp): Promise<void> {
  let output = '';
  const isShown = async () => {
    ({ output } = await machine.run('dqlited status'));
    return wanted.test(output);
  };
  await until(isShown, () => `${wanted} in ${output}`, 3);
}

const debian = await applicationsTree(redmine.packages);
const options = { skip: debian.missing ?? false, timeout: 3600_000 };

t.test('Redmine fails over as the guide says', options, async (t) => {
  if (debian.missing !== undefined) return;
  const homes = await temporaryDirectory(t);
  const packageFile = (await buildPackage(homes)).trim();
  const networks = await isolatedNetworks(t, ips);
  const machines: Machine[] = [];
  for (const [at, ip] of ips.entries()) {
    mkdirSync(join(homes, ip));
    const mounts = { '/srv': join(homes, ip), '/homes': homes, '/opt/dqlited.deb': packageFile };
    machines.push(await Machine.start(t, debian.path, networks[at], mounts));
    await machines[at].must('dpkg --install /opt/dqlited.deb');
  }
  const [first, second, witness] = machines;
  await first.must(`sqlite3 ${redmine.file} "${redmine.enableApi}"`);

  const invited = await type(
    first,
    blocksOf('docs/operations/deploy.md', 'With the Debian package')[0],
  );
  const joins = invited.match(/^printf .*$/gm) ?? [];
  await type(second, joins[0]);
  await type(witness, joins[1]);
  await untilStatus(first, /all is well/);
  await type(witness, blocksOf(page, '1. Create the cluster')[0]);
  await type(first, blocksOf(page, '2. Import the database')[0]);
  for (const machine of [first, second]) {
    const [application, proxy] = [
      '3. Run the application on both machines',
      '4. Put a proxy in front',
    ];
    const [prepare, start] = blocksOf(page, application);
    await type(machine, prepare);
    await save(
      machine,
      '/etc/systemd/system/redmine.service',
      blocksOf(page, application, 'ini')[0],
    );
    await type(machine, start);
    await save(machine, '/etc/nginx/sites-available/default', blocksOf(page, proxy, 'nginx')[0]);
    await type(machine, blocksOf(page, proxy)[0]);
  }

  let connectionDetails = 0;
  const writer = new Writer((name) =>
    redmine.writer(witness, `http://${ips[connectionDetails]}`)(name),
  );
  /** Writes through each proxy, and returns the index of the machine that runs Redmine. */
  const useSite = async (): Promise<number> => {
    for (connectionDetails of [0, 1]) await writer.write(3);
    const active = await Promise.all([first, second].map(isActive));
    t.not(active[0], active[1], 'exactly one instance is running');
    return active.indexOf(true);
  };

  const former = await useSite();
  const active = 1 - former;
  await untilStatus(first, /^redmine .*process \d+.*process \d+/m);
  t.match(await machines[active].must('journalctl --unit redmine'), /waiting as a standby/);
  await type(first, blocksOf(page, '5. Try it')[0]);
  await until(
    () => isActive(machines[active]),
    () => 'the standby takes over',
    5,
  );
  t.equal(await useSite(), active, 'a release moves the application');

  await machines[active].stop();
  connectionDetails = former;
  await writer.write(3);
  const output = await machines[former].must(`dqlited sql --format csv redmine '${redmine.names}'`);
  t.strictSame(writer.namesIn(output), writer.acknowledged.sort(), 'a power cut loses no write');
});

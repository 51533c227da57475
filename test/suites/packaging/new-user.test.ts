// Plan: nightly "boots Debian machines", downloads

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { temporaryDirectory } from '../../support/daemon.ts';
import { isolatedNetworks } from '../../support/networks.ts';
import { ciOnly } from '../../support/settings.ts';
import { until } from '../../support/until.ts';
import { buildPackage, debianTree } from './debian.ts';
import { command, Machine } from './machine.ts';

const root = join(import.meta.dirname, '../../..');
const page = ['docs/operations/deploy.md', 'docs/operations/members.md']
  .map((path) => readFileSync(join(root, path), 'utf8'))
  .join('');
/** This test downloads Debian and builds the package. */
t.setTimeout(900_000);

const debian = ciOnly.skip ? { missing: ciOnly.skip } : await debianTree();

/**
 * Returns the code block that follows the marker `<!-- begin PLACE -->` in the manual page, with
 * `token` substituted for TOKEN. Drops `sudo`, which the containers do not need.
 */
function commands(place: string, token = ''): string {
  const block = page.split(`<!-- begin ${place} -->`)[1]?.split('```')[1] ?? '';
  return block.replace(/^sh\n/, '').replaceAll('sudo ', '').replace('TOKEN', token).trim();
}

t.test(
  'three machines with the package become a cluster by the commands of docs/operations/deploy.md',
  { skip: debian.missing ?? false },
  async (t) => {
    if (debian.missing !== undefined) return;
    const tree = await installedTree(t, debian.path);
    const networks = await isolatedNetworks(t, ['10.0.0.1', '10.0.0.2', '10.0.0.3']);
    const start = (at: number) => Machine.start(t, tree, networks[at]);
    const machines = await Promise.all([0, 1, 2].map(start));
    const [first, second, third] = machines as [Machine, Machine, Machine];
    const run = async (machine: Machine, lines: string): Promise<string> => {
      const ended = await machine.run(`set -e; ${lines}`);
      t.match(ended, { code: 0 });
      return ended.output;
    };
    // `dqlited cluster invite` prints a token for each machine, and the command to paste there.
    const tokensIn = (output: string): string[] => output.match(/^dqlited-join:.*$/gm) ?? [];
    const pasted = (output: string): string =>
      /^printf .*$/m.exec(output)?.[0].replaceAll('sudo ', '') ?? 'false';

    const invited = await run(first, commands('first machine'));
    t.equal(tokensIn(invited).length, 2);
    await run(second, pasted(invited));
    await run(third, commands('other machine', tokensIn(invited)[1]));
    await run(first, 'dqlited sql app "CREATE TABLE notes AS SELECT 42 AS answer"');
    const rows = 'dqlited sql app "SELECT answer FROM notes" --format csv';
    for (const machine of machines) t.equal(await run(machine, rows), 'answer\n42\n');

    await third.stop();
    const fresh = await start(2);
    await run(fresh, pasted(await run(first, commands('invitation'))));
    await until(
      async () => (await fresh.run('dqlited status')).output.includes('next: nothing: all is well'),
      () => 'the new server has its place',
    );
    t.equal(await run(fresh, rows), 'answer\n42\n');

    const asUser = await fresh.run(`useradd user; su user -c '${rows.replaceAll("'", '')}'`);
    t.match(asUser.output, /only connections with TLS; name your certificate with --tls-dir/);
  },
);

/** Returns a copy of the Debian tree with the package installed. */
async function installedTree(t: Test, debian: string): Promise<string> {
  const tree = await temporaryDirectory(t);
  await command('cp', '--archive', '--one-file-system', '--reflink=auto', `${debian}/.`, tree);
  await buildPackage(join(tree, 'srv'));
  const install = 'apt-get update && apt-get install --yes /srv/dqlited_*.deb';
  await command(
    'systemd-nspawn',
    '--register=no',
    '--keep-unit',
    `--directory=${tree}`,
    'sh',
    '-c',
    install,
  );
  return tree;
}

// Plan: nightly "boots a Debian machine", downloads

import { join } from 'node:path';
import t from 'tap';
import { temporaryDirectory } from '../../support/daemon.ts';
import { ciOnly } from '../../support/settings.ts';
import { buildPackage, debianTree } from './debian.ts';
import { command, Machine } from './machine.ts';

/** This test downloads Debian and builds a 50 MB package twice. */
t.setTimeout(900_000);

const debian = ciOnly.skip ? { missing: ciOnly.skip } : await debianTree();

t.test('the Debian package', { skip: debian.missing ?? false }, async (t) => {
  if (debian.missing !== undefined) return;
  const directory = await temporaryDirectory(t);
  const build = (version: string): Promise<string> =>
    buildPackage(join(directory, 'srv'), '--version', version);
  await build('1.0.0');
  await build('1.0.1');
  // The copy takes no space if the file system supports reflinks.
  await command(
    'cp',
    '--archive',
    '--one-file-system',
    '--reflink=auto',
    `${debian.path}/.`,
    directory,
  );
  const machine = await Machine.start(t, directory);
  const run = async (line: string): Promise<string> => (await machine.run(line)).output.trim();
  const install = (version: string) =>
    machine.run(`apt-get install --yes ./dqlited_${version}_*.deb`);
  const rows = 'dqlited sql app "SELECT * FROM notes" --format csv';

  await t.test('brings a server that runs at once, without Node.js and npm', async (t) => {
    t.equal((await run('apt-get update')).includes('Err:'), false);
    const installed = await install('1.0.0');
    t.match(installed, { code: 0 });
    t.equal(await run('command -v node npm'), '');
    t.match(
      await run('systemctl show dqlited'),
      /^ActiveState=active$[\s\S]*^UnitFileState=enabled$/m,
    );
    t.match(await run('ps -o user= -C node-MainThread || stat -c %U /var/lib/dqlited'), 'dqlited');
    t.equal(await run('dqlited sql app "CREATE TABLE notes (text)"'), '');
    t.equal(await run(`dqlited sql app "INSERT INTO notes VALUES ('kept')"`), '');
  });

  await t.test('runs long statements', async (t) => {
    const numbers = 'WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i+1 FROM n LIMIT 1000000)';
    const query = `${numbers} SELECT count(*) AS n FROM n`;
    t.equal(await run(`dqlited sql app "${query}" --format csv`), 'n\n1000000');
  });

  await t.test('runs a program through its startup hook', async (t) => {
    const open = "new (require('node:sqlite').DatabaseSync)('/tmp/app.db')";
    const script = `${open}.prepare('SELECT text FROM notes').get().text`;
    t.equal(
      await run(`dqlited run --map /tmp/app.db=app -- /usr/lib/dqlited/node -p "${script}"`),
      'kept',
    );
  });

  await t.test('has a manual page and completions', async (t) => {
    t.match(await run('zcat /usr/share/man/man1/dqlited.1.gz'), '.SS cluster list [options]');
    t.match(await run('bash -n /usr/share/bash-completion/completions/dqlited; echo $?'), '0');
    t.match(
      await run('ls /usr/share/zsh/vendor-completions /usr/share/fish/*'),
      /dqlited.fish[\s\S]*_dqlited/,
    );
  });

  await t.test(
    'keeps data and changed settings at an upgrade, and restarts the server',
    async (t) => {
      await run('echo "log-level: warn" >> /etc/dqlited/dqlited.yaml');
      const upgraded = await install('1.0.1');
      t.match(upgraded, { code: 0 });
      t.match(await run('dqlited status'), /version +1\.0\.1/);
      t.equal(await run(rows), 'text\nkept');
      t.match(await run('cat /etc/dqlited/dqlited.yaml'), 'log-level: warn');
    },
  );

  await t.test('leaves the old server running if the new one would not start', async (t) => {
    const pid = 'systemctl show --value --property=MainPID dqlited';
    const before = await run(pid);
    await run('echo "listen: 0.0.0.0:9001" >> /etc/dqlited/dqlited.yaml');
    const refused = await machine.run('dpkg --install dqlited_1.0.1_*.deb 2>&1');
    t.match(refused, { code: 1, output: /--insecure[\s\S]*old server keeps running/ });
    t.equal(await run(pid), before);
    t.equal(await run(rows), 'text\nkept');

    const dropIn = '/run/systemd/system/dqlited.service.d';
    await run(
      `mkdir -p ${dropIn}; printf '[Service]\\nEnvironment=DQLITED_LISTEN=127.0.0.1:9001\\n' > ${dropIn}/local.conf`,
    );
    t.match(await machine.run('dpkg --configure dqlited'), { code: 0 });
    t.not(await run(pid), before);
    t.equal(await run(rows), 'text\nkept');
    await run(`rm -r ${dropIn}; sed -i /^listen:/d /etc/dqlited/dqlited.yaml`);
  });

  await t.test(
    'keeps the data when it is removed, and deletes them when it is purged',
    async (t) => {
      await run('apt-get remove --yes dqlited');
      t.equal(await run('find /usr -name "*dqlited*"'), '');
      t.match(await run('ls /var/lib/dqlited /etc/dqlited'), /dqlited.yaml[\s\S]*metadata1/);
      await install('1.0.1');
      t.equal(await run(rows), 'text\nkept');

      const purged = await machine.run('apt-get purge --yes dqlited');
      t.match(purged, { code: 0 });
      t.equal(
        await run('find / -xdev -name "*dqlited*" -not -path "/srv/*" -not -path "/proc/*"'),
        '',
      );
    },
  );
});

// Plan: nightly "boots a Debian machine", downloads

import { dirname, join } from 'node:path';
import t from 'tap';
import { temporaryDirectory } from '../../support/daemon.ts';
import { ciOnly } from '../../support/settings.ts';
import { until } from '../../support/until.ts';
import { blocksOf } from '../docs/page.ts';
import { buildPackage, debianTree } from './debian.ts';
import { command, Machine } from './machine.ts';

/** This test downloads Debian and builds a 50 MB package twice. */
t.setTimeout(900_000);

const execStart =
  'ExecStart=/usr/bin/dqlited start --config /etc/dqlited/dqlited.yaml --data-dir /var/lib/dqlited';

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
  const pid = 'systemctl show --value --property=MainPID dqlited';
  const write = (path: string, text: string) =>
    machine.must(`mkdir -p ${dirname(path)}; cat >${path} <<'END'\n${text}\nEND`);
  const dropIn = (lines: string) =>
    write('/run/systemd/system/dqlited.service.d/local.conf', `[Service]\n${lines}`);
  /** Runs the last step of an upgrade, without unpacking the package again. */
  const configureAgain = () =>
    machine.run(
      'DPKG_MAINTSCRIPT_PACKAGE=dqlited /var/lib/dpkg/info/dqlited.postinst configure 1.0.0',
    );

  await t.test('brings a server that runs at once, without Node.js and npm', async (t) => {
    t.equal((await run('apt-get update')).includes('Err:'), false);
    const installed = await install('1.0.0');
    t.match(installed, { code: 0 });
    t.equal(await run('command -v node npm'), '');
    t.match(
      await run('dpkg --status dqlited'),
      'libc6 (>= 2.28)',
      'on whatever glibc it was built',
    );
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
    const before = await run(pid);
    await run('echo "listen: 0.0.0.0:9001" >> /etc/dqlited/dqlited.yaml');
    const refused = await machine.run('dpkg --install dqlited_1.0.1_*.deb 2>&1');
    t.match(refused, { code: 1, output: /--insecure[\s\S]*old server keeps running/ });
    t.equal(await run(pid), before);
    t.equal(await run(rows), 'text\nkept');

    t.equal(await run('systemctl list-units --all --plain --no-legend "dqlited-*"'), '');

    await dropIn('Environment=DQLITED_LISTEN=127.0.0.1:9001');
    t.match(await machine.run('dpkg --configure dqlited'), { code: 0 });
    t.not(await run(pid), before);
    t.equal(await run(rows), 'text\nkept');
    await run('sed -i /^listen:/d /etc/dqlited/dqlited.yaml');
  });

  await t.test(
    "checks the settings as systemd reads them, and as the service's user",
    async (t) => {
      const before = await run(pid);
      const refuses = async (reason: string): Promise<void> => {
        const { code, output } = await configureAgain();
        t.equal(code, 1);
        t.match(output, new RegExp(`${reason}.*old server keeps running`, 's'));
        t.equal(await run(pid), before);
      };
      await run(
        `printf '\\0asm\\1\\0\\0\\0' >/opt/old.wasm; install -m 0600 /dev/null /opt/access`,
      );
      await dropIn(`ExecStart=\n${execStart} --engine /opt/old.wasm`);
      await refuses('old.wasm');
      await dropIn('Environment=DQLITED_ACCESS=/opt/access');
      await refuses('EACCES');

      const variables =
        '; a comment\nDQLITED_BACKUP_INTERVAL=2 seconds\nNOTE=a touch /opt/executed\n';
      await write('/opt/variables', variables);
      await dropIn(`EnvironmentFile=/opt/variables
ExecStart=
${execStart} --backup-to /var/lib/dqlited-archive --backup-keep "7 days"
StateDirectory=dqlited-archive
ExecStartPost=+/bin/sh -c 'echo started >>/opt/starts'`);
      t.match(await configureAgain(), { code: 0 });
      t.not(await run(pid), before);
      t.equal(
        await run('cat /opt/starts; ls /opt'),
        'started\naccess\nold.wasm\nstarts\nvariables',
      );
    },
  );

  await t.test("checks the settings with the service's credentials and name", async (t) => {
    const key = '/run/credentials/dqlited.service/backup.key';
    await machine.must(`(umask 077; od -An -N32 -tx1 /dev/urandom | tr -d ' \\n' >/opt/backup.key)
      echo DQLITED_BACKUP_KEY_FILE=${key} >/opt/dqlited.variables`);
    const withKey = (source: string) =>
      dropIn(`LoadCredential=backup.key:${source}
EnvironmentFile=/opt/%N.variables
Environment=DQLITED_BACKUP_TO=/var/lib/dqlited-archive/encrypted
StateDirectory=dqlited-archive`);
    const before = await run(pid);
    await withKey('/opt/backup.key');
    t.match(await configureAgain(), { code: 0 }, 'which the running server does not have yet');
    const restarted = await run(pid);
    t.not(restarted, before);

    await withKey('/opt/variables');
    t.match(await configureAgain(), { code: 1, output: /backup\.key.*old server keeps running/s });
    t.equal(await run(pid), restarted);
    t.equal(await run(`nsenter --target ${restarted} --mount cmp ${key} /opt/backup.key`), '');
    await run('rm /opt/dqlited.variables');
  });

  await t.test('fails to install if the restart fails', async (t) => {
    await dropIn('ExecStartPre=/bin/false');
    t.match(await configureAgain(), { code: 1, output: /the server has not started/ });
    await run('rm -r /run/systemd/system/dqlited.service.d /var/lib/dqlited-archive');
    t.match(await configureAgain(), { code: 0 });
    t.equal(await run(rows), 'text\nkept');
  });

  await t.test("runs the guide's unit for a followed file", async (t) => {
    const [unit] = blocksOf('docs/guides/follow.md', 'As a service', 'ini');
    const local = unit.replace(/--servers \S+ --tls-dir \S+/, '--servers 127.0.0.1:9001');
    await write('/run/systemd/system/app-copy.service', local);
    const state = 'systemctl is-active app-copy';
    await machine.must(`useradd --user-group app
      systemctl stop dqlited
      systemctl start --no-block app-copy`);
    await until(
      async () => (await run('journalctl --unit app-copy')).includes('waiting: '),
      () => 'the unit waits for the cluster',
    );
    t.equal(await run(state), 'activating');
    await machine.must('systemctl start dqlited app-copy');

    const open =
      "new (require('node:sqlite').DatabaseSync)('/var/lib/app-copy/app.db', { readOnly: true })";
    const script = `${open}.prepare('SELECT text FROM notes').get().text`;
    const readAs = (user: string) =>
      run(`runuser -u ${user} -- /usr/lib/dqlited/node -p "${script}"`);
    t.equal(await readAs('app'), 'kept');
    t.match(await readAs('nobody'), 'unable to open database file');

    await machine.must('systemctl stop dqlited; timeout 120 systemctl restart app-copy');
    t.equal(await readAs('app'), 'kept', 'a file that lags holds nobody back');
    await machine.must('systemctl stop app-copy; systemctl start dqlited');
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

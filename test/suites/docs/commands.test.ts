// Plan: long

// Runs the manual's commands as a new user would. test/suites/packaging/new-user.test.ts does the same
// with the Debian package, and test/suites/mixed/migration.test.ts follows docs/operations/migration.md under load.
import t from 'tap';
import { namespacesMissing } from '../../support/namespaces.ts';
import { nightlyOnly } from '../../support/settings.ts';
import { cNodeCommand, cNodeMissing } from '../interop/c-node.ts';
import { allReady, Host } from './host.ts';
import { blocksOf, root } from './page.ts';

t.setTimeout(900_000);
const options = { skip: namespacesMissing() ?? false, timeout: 300_000 };
const nightly = { ...options, skip: nightlyOnly.skip || options.skip };

const sql = (text: string, database = 'app') => `dqlited sql --format csv ${database} "${text}"`;
const firstNote = sql("CREATE TABLE notes (text); INSERT INTO notes VALUES ('kept')");
const notes = (database = 'app') => sql('SELECT text FROM notes', database);
const threeVoters = /( voter [\s\S]*){3}/;

/**
 * The manual shows the commands for 10.0.0.2, so adapt them to make each machine copy its own
 * certificates.
 */
const withOwnDirectory = (block: string, { ip }: Host) =>
  block.replace('dqlited-certs/10.0.0.2', `dqlited-certs/${ip}`);

t.test('the first screen of the README gives a server that responds', options, async (t) => {
  const [host] = await Host.at(t, 1);
  const use = blocksOf('README.md', 'dqlited').find((block) => block.includes('dqlited sql')) ?? '';
  // Run the start script directly rather than through npm, because killing npm would leave the
  // server running.
  const script = await host.type(`node -p "require('${root}/package.json').scripts.start"`);
  await host.type(`ln -s ${root}/bin bin`);
  host.launch(script);
  await host.ready();
  t.match(await host.type(use), /hello/);
});

t.test(
  'a cluster from docs/operations/deploy.md, with backups from docs/operations/backup.md',
  nightly,
  async (t) => {
    const hosts = await Host.at(t, 1, 2, 3);
    const [first, , third] = hosts;
    const [certificates, onEach, check] = blocksOf(
      'docs/operations/deploy.md',
      'Without the package',
    );
    const start = onEach.match(/^dqlited start .*/m)?.[0] ?? '';
    await first.type(certificates);
    for (const host of hosts) {
      host.write(
        'dqlited.yaml',
        blocksOf('docs/operations/backup.md', 'Back up to a directory', 'yaml')[0],
      );
      // Commands use /var/lib/dqlited by default. Name that path explicitly, because `Host` can
      // redirect a path to this host's temporary directory only if it appears in the command text.
      await host.type('export DQLITED_CONFIG=dqlited.yaml DQLITED_DATA_DIR=/var/lib/dqlited');
      await host.type(withOwnDirectory(onEach, host));
    }
    await allReady(hosts);
    t.match(await first.type(check), /voter/);
    await first.type(firstNote);

    await t.test('a server that has lost its disk takes its place again', async (t) => {
      await first.expect('dqlited cluster list', threeVoters);
      await third.kill();
      await third.type(`rm -r /var/lib/dqlited\n${start}`);
      await third.ready();
      await third.expect('dqlited cluster list', threeVoters);
      t.match(await third.type(notes()), /kept/);
    });

    await t.test('the wrong DELETE is undone', async (t) => {
      const archived = 'rm -f now.db; dqlited restore --from /mnt/backup --database app now.db';
      const count = `${archived}; sqlite3 now.db 'SELECT count(*) FROM notes'`;
      await first.expect(count, /^1$/m);
      const moment = await first.restorableMoment();
      await first.type(sql('DELETE FROM notes'));
      await first.expect(count, /^0$/m);
      const sections = ['Restore', 'Check the archive'];
      for (const block of sections.flatMap((section) =>
        blocksOf('docs/operations/backup.md', section),
      )) {
        await first.type(block.replaceAll(/--at "[^"]*"/g, `--at ${moment}`));
      }
      t.match(await first.type("sqlite3 before.db 'SELECT text FROM notes'"), /kept/);
      t.match(await first.type(notes('app_before')), /kept/);
      const listed = await first.type(blocksOf('docs/operations/undo.md', 'Find the commit')[0]);
      const [, id] = listed.match(/^(\S+) .*notes: 1 deleted$/m);
      const [undo] = blocksOf('docs/operations/undo.md', 'Reverse it');
      await first.type(`${undo.trim().replace('48213', id)} --yes`);
      t.match(await first.type(notes()), /kept/);
    });

    await t.test('all servers are lost, and come back from the archive', async (t) => {
      await first.expect('dqlited restore --from /mnt/backup --database app_before last.db', /^/);
      await Promise.all(hosts.map((host) => host.kill()));
      const [block] = blocksOf('docs/operations/backup.md', 'Restore a whole cluster');
      const restore = block.replaceAll('s3://bucket/path', '/mnt/backup');
      for (const host of hosts) {
        await host.type('rm -r /var/lib/dqlited');
        await host.type(host === first ? `${restore}${start}` : start);
      }
      await allReady(hosts);
      await third.expect('dqlited cluster list', threeVoters);
      t.match(await third.type(notes('app_before')), /kept/);
    });
  },
);

t.test('docs/operations/backup.md restores from an encrypted archive', options, async (t) => {
  const [host] = await Host.at(t, 1);
  const [key, start, restore] = blocksOf('docs/operations/backup.md', 'Encryption')[0].split('\n');
  await host.type(`${key}\n${start.replace('…', '')}`);
  await host.ready();
  await host.type(firstNote);
  const toFile = restore.replace('…', '--database app app.db');
  await host.expect(`rm -f app.db; ${toFile}; sqlite3 app.db 'SELECT text FROM notes'`, /kept/);
  await t.rejects(host.type('dqlited restore --from /mnt/backup --database app open.db'), /key/);
});

t.test('three applications by docs/guides/embedding.md are a cluster', nightly, async (t) => {
  const page = 'docs/guides/embedding.md';
  const title = 'Embed a server in your application';
  const hosts = await Host.at(t, 1, 2, 3);
  const program = [...blocksOf(page, title, 'js'), ...blocksOf(page, 'Stop', 'js')].join('');
  await hosts[0].type(blocksOf(page, title)[0]);
  for (const host of hosts) {
    await host.type(`scp -r 10.0.0.1:dqlited-certs/${host.ip} /var/lib/my-app-tls`);
    await host.type(`mkdir node_modules; ln -s ${root} node_modules/dqlited`);
    const own = program.replace("address: '10.0.0.1", `address: '${host.ip}`);
    host.write('app.mjs', `${own}console.log('ready');\n`);
    host.launch('node app.mjs');
  }
  const applications = await allReady(hosts);
  t.match(await hosts[1].type(blocksOf(page, 'Start')[0]), /10\.0\.0\.3:9001[\s\S]*count\(\*\)/);
  t.equal(await applications[0].stop(), 0, 'SIGTERM ends an application');
});

t.test(
  'docs/operations/migration.md joins a C server in a network, and takes over its directory',
  { ...nightly, skip: nightly.skip || (cNodeMissing() ?? false) },
  async (t) => {
    const page = 'docs/operations/migration.md';
    const [old, fresh] = await Host.at(t, 1, 11);
    const { command, args } = cNodeCommand({
      host: old.ip,
      port: 9001,
      directory: '/var/lib/dqlite',
    });
    await old.type('mkdir /var/lib/dqlite');
    old.launch([command, ...args].join(' '));
    await old.ready();

    const [servers, starts] = blocksOf(page, 'Server by server');
    await fresh.type(`${servers}${starts.split('\n')[0]}`);
    await fresh.ready();
    await fresh.expect('dqlited cluster list', /10\.0\.0\.11:9001/);

    await old.kill();
    const inPlace = blocksOf(page, 'In place')[0].match(/^dqlited start .*--id.*/m)?.[0] ?? '';
    await old.type(inPlace.replace('--id 2 --address 10.0.0.2', '--id 1 --address 10.0.0.1'));
    await old.ready();
    await fresh.type(firstNote);
    t.match(await fresh.type(notes()), /kept/);
  },
);

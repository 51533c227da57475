// Plan: long

// Runs the commands of docs/operations/runbooks.md against a cluster that was set up by following
// docs/operations/deploy.md. Rolling upgrades and downgrades are tested in
// test/suites/releases/rolling-upgrade.test.ts, and full disks in
// test/observe/cluster-conditions.test.ts.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import {
  createAuthority,
  publicKeyOf,
  signCertificate,
} from '../../../src/security/certificates/authority.ts';
import { namespacesMissing } from '../../support/namespaces.ts';
import { nightlyOnly } from '../../support/settings.ts';
import { allReady, Host } from './host.ts';
import { blocksOf } from './page.ts';

t.setTimeout(900_000);
const options = { skip: namespacesMissing() ?? false, timeout: 600_000 };

const runbook = (title: string) => blocksOf('docs/operations/runbooks.md', title);
const sql = (text: string, database = 'app') => `dqlited sql --format csv ${database} "${text}"`;
const notes = (database = 'app') => sql('SELECT text FROM notes', database);
const tokensIn = (output: string) => output.match(/^dqlited-join:.*$/gm) ?? [];
const archived = `rm -f now.db; dqlited restore --from /mnt/backup --database app now.db; sqlite3 now.db 'SELECT group_concat(text), count(*) FROM notes'`;

t.test('the runbooks work as they are printed', options, async (t) => {
  const hosts = await Host.at(t, 1, 2, 3);
  const [first, ...others] = hosts;
  const [onFirst, onOthers] = blocksOf('docs/operations/deploy.md', 'With the Debian package');
  for (const host of hosts) {
    await host.type('export DQLITED_DATA_DIR=/var/lib/dqlited\nmkdir /var/lib/dqlited-tls');
    await host.type("echo 'backup: { to: /mnt/backup }' > /etc/dqlited/dqlited.yaml");
  }
  const withTokens = async (output: string, block: string) => {
    const tokens = tokensIn(output);
    await Promise.all(others.map((host, at) => host.type(block.replace('TOKEN', tokens[at]))));
    await allReady(hosts);
  };
  const isWell = () => first.expect('dqlited status', /all is well/);
  await withTokens(await first.type(onFirst), onOthers);
  // Set the server address and TLS directory explicitly. Commands can discover them from the local
  // server, but only if it responds within a second, which a busy machine cannot guarantee.
  for (const host of hosts) {
    await host.type(`export DQLITED_SERVERS=${host.ip}:9001 DQLITED_TLS_DIR=/var/lib/dqlited-tls`);
  }
  await first.type(sql("CREATE TABLE notes (text); INSERT INTO notes VALUES ('kept')"));
  await first.expect(archived, /^kept/);
  const moment = await first.restorableMoment();

  await t.test('the read-only commands', async (t) => {
    await isWell();
    t.match(await first.type(runbook('The disks are full')[0]), /Avail/);
    await first.expect(
      blocksOf('docs/operations/upgrade.md', 'Upgrade the servers')[0],
      /10\.0\.0\.\d:9001/,
    );
  });

  await t.test('the certificates have expired', nightlyOnly, async (t) => {
    const inDirectory = (name: string) =>
      readFileSync(join(first.home, 'dqlited-certs', name), 'utf8');
    const authority = { certificate: inDirectory('ca.crt'), key: inDirectory('ca.key') };
    for (const host of hosts) {
      await host.type('sudo systemctl stop dqlited');
      const key = publicKeyOf(await host.type('cat /var/lib/dqlited-tls/tls.key'));
      const holder = { name: host.ip, hosts: [host.ip], isServer: true };
      host.write('expired.crt', await signCertificate(authority, holder, key, 0.5));
      await host.type('cp expired.crt /var/lib/dqlited-tls/tls.crt');
    }
    const [renewal, byToken] = runbook('The certificates have expired');
    await withTokens(await first.type(renewal), byToken);
    t.match(await others[1].type(notes()), /kept/);
  });

  await t.test('the CA has expired', nightlyOnly, async (t) => {
    const authority = await createAuthority(0.5);
    first.write('dqlited-certs/ca.crt', authority.certificate);
    first.write('dqlited-certs/ca.key', authority.key);
    for (const host of hosts) {
      await host.type('sudo systemctl stop dqlited');
      const key = publicKeyOf(await host.type('cat /var/lib/dqlited-tls/tls.key'));
      const holder = { name: 'server', hosts: [host.ip], isServer: true };
      host.write('tls.crt', await signCertificate(authority, holder, key));
      host.write('ca.crt', authority.certificate);
      await host.type('cp tls.crt ca.crt /var/lib/dqlited-tls/');
    }
    for (const command of ['renew', 'issue shop', 'renew dqlited-certs/ops']) {
      await t.rejects(first.type(`dqlited cert ${command}`), /expired on .*dqlited cert rotate/);
    }
    const [, byToken, replacement] = runbook('The certificates have expired');
    await withTokens(await first.type(replacement), byToken);
    t.match(await others[1].type(notes()), /kept/);
    const trusted = await others[1].type('cat /var/lib/dqlited-tls/ca.crt');
    t.notOk(trusted.includes(authority.certificate), 'the expired CA is gone');
  });

  await t.test('the majority is lost', async (t) => {
    const [look, recover, rejoin] = runbook('The majority is lost');
    await first.type(sql('DELETE FROM notes'));
    await first.expect(archived, /\|0$/m);
    for (const host of others) await host.type('sudo systemctl stop dqlited');
    await first.type(`${look}${recover}`);
    await first.ready();
    await Promise.all(others.map((host) => host.type(rejoin)));
    await allReady(hosts);
    await first.type(sql("INSERT INTO notes VALUES ('later')"));
    await first.expect(archived, /^later\|1$/m);
    await first.type('dqlited backup verify --from /mnt/backup');
    t.match(await first.type('ls /mnt/backup'), /^\w+\n$/, 'all members write the old archive');
  });

  await t.test('a wrong DELETE from before the recovery', nightlyOnly, async (t) => {
    const [commands, inPlace] = runbook('A wrong DELETE').map((block) =>
      block
        .replace(/--at "[^"]*"/, `--at ${moment}`)
        .replaceAll('sudo ', '')
        .trim(),
    );
    const [history, undo] = commands.split('\n');
    const [, id] = (await first.type(history)).match(/^(\S+) .*notes: 1 deleted$/m);
    // The recovery has cut the archive's history, and the later row has taken the deleted row's id.
    const refusal = await first.type(`${undo.replace('48213', id)} --yes --no-strict 2>&1 || true`);
    t.match(refusal, /notes \(rowid = 1\): its id has been reused/);
    const inTerminal = (response: string) =>
      `echo ${response} | script -qec '${inPlace}' /dev/null`;
    t.match(await first.type(`${inTerminal('no')} || true`), /nothing was restored/);
    t.match(await first.type(notes()), /later/);
    await first.type(inTerminal('app'));
    t.match(await first.type(notes()), /kept/);
  });

  await t.test('everything is lost', nightlyOnly, async (t) => {
    await first.expect(archived, /^kept/);
    const [clear, restore, rejoin] = runbook('Everything is lost');
    for (const host of hosts) await host.type(clear);
    await first.type(restore);
    await first.ready();
    await Promise.all(others.map((host) => host.type(rejoin)));
    await allReady(hosts);
    await isWell();
    t.match(await others[1].type(notes()), /kept/);
  });
});

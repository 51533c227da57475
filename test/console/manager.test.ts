// Plan: long

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { BrowserContextOptions } from 'playwright-core';
import t from 'tap';
import { hashPassword } from '../../src/security/access/password-hash.ts';
import { browserProgram } from '../suites/interop/tools.ts';
import { browserFor } from '../support/browser.ts';
import { dqlited } from '../support/command-line.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { TestCluster } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';
import { cells, run } from './console-page.ts';

t.setTimeout(600_000);

t.test(
  'a manager in the console, over TLS',
  { skip: browserProgram().missing ?? false },
  async (t) => {
    const directory = await temporaryDirectory(t);
    const [certs, access] = [join(directory, 'certs'), join(directory, 'access.yaml')];
    await dqlited(['cert', 'init', '--dir', certs, '127.0.0.1']);
    await dqlited(['cert', 'issue', '--dir', certs, 'admin']);
    const hash = hashPassword('let me manage', { cost: 5, blockSize: 8, parallelism: 1 });
    const ann = `ann: { "acme-*": manage, prices: read, password: "${hash}" }`;
    const bob = `bob: { prices: read, password: "${hash}" }`;
    writeFileSync(access, `server: server\nadmin: admin\n${ann}\n${bob}\n`);
    const flags = ['--tls-dir', join(certs, '127.0.0.1'), '--access', access];
    flags.push('--usage-interval', '100ms');
    const cluster = await TestCluster.empty(t, flags);
    const [leader, follower] = [await cluster.add(), await cluster.add()];
    const asAdmin = (...args: string[]) =>
      dqlited([...args, '--servers', leader.address, '--tls-dir', join(certs, 'admin')]);
    for (const name of ['acme-big', 'acme-a', 'prices', 'rival']) {
      const rows = `SELECT zeroblob(${name === 'acme-big' ? 99_000 : 1}) AS v`;
      t.match(await asAdmin('sql', name, `CREATE TABLE t AS ${rows}`), { code: 0 });
    }

    const browser = await browserFor(t);
    const page = await browser.newPage({
      ignoreHTTPSErrors: true,
      httpCredentials: { username: 'ann', password: 'let me manage' },
    });
    page.setDefaultTimeout(90_000);
    page.on('pageerror', (error) => t.fail(error.message));
    const goTo = (path: string) => page.goto(`https://${follower.address}/#/${path}`);
    const click = (name: string) => page.getByRole('button', { name, exact: true }).click();
    const dialog = page.getByRole('dialog');
    const submit = async (opener: string, value: string, action: string) => {
      if (opener !== '') await click(opener);
      await dialog.getByRole('textbox').fill(value);
      await dialog.getByRole('button', { name: action, exact: true }).click();
    };
    async function lists(...expected: string[]) {
      let names: string[] = [];
      const isListed = async () => {
        names = await page
          .getByRole('region', { name: 'Databases' })
          .getByRole('link')
          .allInnerTexts();
        return names.join() === expected.join();
      };
      await until(isListed, () => `the list is ${expected}, not ${names}`);
    }

    await t.test('the list has only her databases, and sorts and searches them', async () => {
      await goTo('databases');
      await lists('acme-big', 'acme-a', 'prices');
      await click('Name');
      await lists('acme-a', 'acme-big', 'prices');
      await page.getByLabel('Search by name').fill('RI');
      await lists('prices');
    });

    await asAdmin('sql', 'acme-a', 'INSERT INTO t VALUES (zeroblob(400000)), (2)');
    await asAdmin('sql', 'acme-a', 'DELETE FROM t RETURNING 1');

    await t.test('a database shows its meter, its limits and the room in use', async (t) => {
      const figure = (name: string) => page.getByText(name, { exact: true }).locator('+ dd');
      await goTo('databases/acme-a');
      const limits = { 'max-size': '80kB', 'max-connections': '20', 'statement-timeout': '5s' };
      for (const [name, value] of Object.entries(limits)) {
        await page.getByTitle(`Change ${name}`).click();
        await submit('', value, 'Save');
        await page.getByRole('row', { name: new RegExp(`^${name} ${value} `) }).waitFor();
      }
      await figure('Rows changed').getByText('5', { exact: true }).waitFor();
      const names = ['Statements', 'Rows returned', 'In use', 'Share of max-size'];
      const shown = await Promise.all(names.map((name) => figure(name).innerText()));
      t.strictSame(shown, ['3', '3', '8.0 kB', '10 % of 80 kB']);
    });

    await t.test('she creates, configures, copies, revokes and drops her own', async (t) => {
      await goTo('databases');
      await submit('New database', 'acme-new', 'Create');
      await page.getByTitle('Change max-size').click();
      await submit('', 'huge', 'Save');
      await dialog.getByRole('alert').getByText('max-size is unlimited or').waitFor();
      await submit('', '1MB', 'Save');
      await page.getByText('Share of max-size').waitFor();
      await page.getByTitle('Change changes').click();
      await dialog.getByLabel('Value').selectOption('on');
      await click('Save');
      await page.getByRole('row', { name: /^changes on / }).waitFor();
      await submit('Copy…', 'acme-copy', 'Copy');
      await page.getByRole('heading', { name: 'acme-copy' }).waitFor();
      await page.getByRole('row', { name: /^max-size 1MB / }).waitFor();
      await click('Revoke tokens…');
      await click('Revoke');
      await page.getByText('The earlier tokens are revoked.').waitFor();
      await submit('Drop…', 'acme-new', 'Drop');
      await dialog.getByText('That is not its name.').waitFor();
      t.match((await asAdmin('database', 'list')).out, 'acme-copy');
      await submit('', 'acme-copy', 'Drop');
      await lists('acme-a', 'acme-big', 'prices', 'acme-new');
    });

    await t.test('she can change no other', async (t) => {
      await submit('New database', 'other', 'Create');
      t.match(await dialog.getByRole('alert').innerText(), /^ann may not/);
      await goTo('databases/prices');
      await page.getByRole('row', { name: /^max-size unlimited/ }).waitFor();
      t.strictSame(await page.locator('main button').allInnerTexts(), ['Connect…']);
      await page.getByRole('link', { name: 't', exact: true }).click();
      await page.getByText('You have read-only access.').waitFor();
      await goTo('databases/rival');
      await page
        .getByRole('alert')
        .getByText(/^ann may not.*rival/)
        .waitFor();
      t.equal(await page.locator('main table, main dl').count(), 0);
      const statusOf = (method: string, path: string) =>
        page.evaluate(`fetch('${path}', { method: '${method}' }).then(({ status }) => status)`);
      for (const name of ['prices', 'rival'])
        t.equal(await statusOf('DELETE', `/v1/namespaces/${name}`), 403);
      t.equal(await statusOf('POST', `/api/peers/${leader.address}/sessions/1/kill`), 403);
    });

    await t.test('a read-only user reads, cannot write, and gets no forbidden panel', async (t) => {
      const reader = await browser.newPage({
        ignoreHTTPSErrors: true,
        httpCredentials: { username: 'bob', password: 'let me manage' },
      });
      t.teardown(() => reader.close());
      reader.setDefaultTimeout(90_000);
      const refused: string[] = [];
      reader.on('response', (one) => void (one.status() === 403 && refused.push(one.url())));
      const visit = async (path: string, shown: string | RegExp) => {
        await reader.goto(`https://${follower.address}/#/${path}`);
        await reader.locator('main').getByText(shown).first().waitFor();
        return reader.locator('main h2').allInnerTexts();
      };
      t.notMatch(String(await visit('', 'Uptime')), 'Recent events');
      t.strictSame(await visit('server', 'Its data is in'), []);
      await visit('members', 'You do not have permission');
      await visit('activity', 'No running statements');
      await visit('databases', 'prices');
      t.strictSame(await reader.locator('main td a').allInnerTexts(), ['prices']);
      await visit('databases/prices', 'max-size');
      await visit('databases/prices/t', /^Live$/);
      await reader.getByText('You have read-only access.').waitFor();
      await reader.getByRole('button', { name: 'View row 1' }).click();
      await reader.getByRole('dialog').waitFor();
      t.strictSame(await reader.locator('dialog button').allInnerTexts(), ['Close']);
      t.strictSame(refused, []);
      await visit('sql/prices', 'Ctrl+Enter');
      await run(
        reader,
        'SELECT hex(v) FROM t; DELETE FROM t',
        /Statement 2 of 2.*bob may only read/,
      );
      t.strictSame(await cells(reader), ['00']);
      t.match((await asAdmin('sql', 'prices', 'SELECT 100 + count(*) FROM t')).out, '101');
    });

    await t.test("of the leader's clients, she sees only those of her databases", async (t) => {
      const endless = 'WITH c(x) AS (SELECT 1 UNION ALL SELECT x FROM c) SELECT count(*) FROM c';
      const queries = ['rival', 'acme-a'].map((name) => asAdmin('sql', name, endless));
      let running: { id: number }[] = [];
      const areRunning = async () => {
        running = JSON.parse((await asAdmin('sessions', '--json')).out).filter(({ sql }) =>
          sql?.includes('UNION'),
        );
        return running.length === 2;
      };
      await until(areRunning, () => 'both queries are running');
      await goTo('activity');
      const sessions = page.getByRole('region', { name: 'Sessions' });
      await sessions.getByText('acme-a').waitFor();
      t.notMatch(await sessions.innerText(), 'rival');
      for (const { id } of running) await asAdmin('kill', String(id));
      await Promise.all(queries);
    });

    await t.test('a wrong password gets no page, and a certificate logs in', async (t) => {
      const origin = `https://${follower.address}`;
      const open = async (options: BrowserContextOptions) => {
        const other = await browser.newPage({ ignoreHTTPSErrors: true, ...options });
        t.teardown(() => other.close());
        other.setDefaultTimeout(90_000);
        return { other, response: await other.goto(`${origin}/#/sql/rival`) };
      };
      const wrong = await open({ httpCredentials: { username: 'ann', password: 'let me in' } });
      t.equal(wrong.response?.status(), 401);
      const [certPath, keyPath] = ['tls.crt', 'tls.key'].map((name) => join(certs, 'admin', name));
      const { other } = await open({ clientCertificates: [{ origin, certPath, keyPath }] });
      await run(other, "UPDATE t SET v = 'by certificate'", '1 row changed. Committed.');
      t.match((await asAdmin('sql', 'rival', 'SELECT v FROM t')).out, 'by certificate');
    });

    await t.test('a witness sends her to another server', async () => {
      const witness = await cluster.add(3, ['--witness']);
      await page.goto(`https://${witness.address}/#/databases`);
      await page.getByText('A witness has no databases.').waitFor();
    });
  },
);

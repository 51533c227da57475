// Plan: long

import t from 'tap';
import { Databases } from '../../src/admin/databases.ts';
import { LeaderAccess } from '../../src/admin/leader-access.ts';
import { connect } from '../../src/client/index.ts';
import { dialWithNode } from '../../src/wire/socket.ts';
import { shopRows, shopSchema } from '../statistics/explain/shop.ts';
import { browserProgram } from '../suites/interop/tools.ts';
import { browserFor } from '../support/browser.ts';
import { suspend } from '../support/suspend.ts';
import { TestCluster } from '../support/test-cluster.ts';

t.setTimeout(600_000);

t.test('statements in the console', { skip: browserProgram().missing ?? false }, async (t) => {
  // With this latency, the leader keeps leading while its followers are suspended.
  const cluster = await TestCluster.of(t, 3, [
    '--explain-timeout',
    '5m',
    '--network-latency',
    '4s',
  ]);
  const leader = await cluster.leader();
  const [follower = leader, other = leader] = cluster.nodes.filter((node) => node !== leader);
  const database = await connect({ servers: cluster.addresses, database: 'shop' });
  t.teardown(() => database.close());
  await database.exec(`BEGIN; ${shopSchema}${shopRows} CREATE TABLE "<b>" (a); COMMIT;`);
  const browser = await browserFor(t);
  const page = await browser.newPage();
  page.setDefaultTimeout(90_000);
  page.on('pageerror', (error) => t.fail(error.message));
  page.on('console', (message) => {
    if (message.type() === 'error') t.fail(message.text());
  });
  const table = page.getByRole('region', { name: 'Statements' });
  const firstRow = (text: string) => table.locator('tbody tr:first-child', { hasText: text });
  const dialog = page.getByRole('dialog');
  const reset = async (): Promise<void> => {
    await page.getByRole('button', { name: 'Reset' }).click();
    await dialog.getByRole('button', { name: 'Reset' }).click();
    await page.getByText('No statements have run yet.').waitFor();
  };
  const scan = 'SELECT * FROM orders WHERE coupon = ?';

  await t.test("a follower's table has the leader's statements, and sorts them", async (t) => {
    await page.goto(`http://${follower.address}/#/activity`);
    await reset();
    for (let i = 0; i < 3; i++) await database.query(scan, ['x1']);
    for (let i = 0; i < 7; i++) await database.query(`SELECT * FROM orders WHERE id = ${i}`);
    await database.query('SELECT a FROM "<b>"');
    await table.getByRole('button', { name: 'Calls' }).click();
    await firstRow('WHERE id = ?').getByRole('cell', { name: '7', exact: true }).waitFor();
    await table.getByRole('button', { name: 'Scanned' }).click();
    await firstRow(scan).getByRole('cell', { name: '5,997' }).waitFor();
    t.match(await table.locator('th[aria-sort=descending]').innerText(), /^Scanned/);
    await table.getByText('SELECT a FROM "<b>"').waitFor();
  });

  await t.test('a click shows the plan, and an index that removes the scan', async (t) => {
    await firstRow(scan).click();
    await dialog.getByText('SCAN orders').waitFor();
    const index = await dialog.getByText(/^CREATE INDEX/).innerText();
    t.equal(index, 'CREATE INDEX idx_orders_coupon ON orders (coupon);');
    await page.keyboard.press('Escape');
    await database.exec(index);
    await page.keyboard.press('Enter');
    await dialog.getByText('No index is suggested').waitFor();
    await page.keyboard.press('Escape');
  });

  await t.test('the table and the details fit on a phone', async (t) => {
    await page.setViewportSize({ width: 360, height: 740 });
    await firstRow(scan).click();
    await dialog.getByText('No index is suggested').waitFor();
    t.ok(Number(await page.evaluate('document.documentElement.scrollWidth')) <= 360);
    await page.keyboard.press('Escape');
    await page.setViewportSize({ width: 1280, height: 720 });
  });

  await t.test("the console's own queries are not counted", async (t) => {
    await page.evaluate("location.hash = '#/databases/shop'");
    await page.getByRole('cell', { name: '4,000' }).waitFor();
    const response = await fetch(`http://${follower.address}/api/statements`);
    const { statements } = (await response.json()) as { statements: { sql: string }[] };
    t.equal(statements.length, 4, 'three queries and CREATE INDEX', { statements });
  });

  await t.test('events are sentences, and an outlier is off the latency scale', async (t) => {
    await page.route('**/api/history', async (route) => {
      const calm = { perSecond: 9, medianMs: 1, p99Ms: 2 };
      const phases = { waiting: 0, running: 1, replicating: 0, sending: 0 };
      const json = Array.from({ length: 100 }, (_, i) => ({
        at: Date.now() - (100 - i) * 1000,
        rates: {
          busy: 0,
          phases,
          reads: calm,
          writes: { ...calm, p99Ms: i === 50 ? 90_000 : 2 },
        },
      }));
      await route.fulfill({ json });
    });
    await page.goto(`http://${leader.address}/`);
    await page.getByText(/^off the scale: 90 s at \d/).waitFor();
    const events = page.locator('.events li span');
    await events
      .getByText(/^Server \d became a voter/)
      .first()
      .waitFor();
    for (const text of await events.allInnerTexts()) {
      t.match(text, /^[A-Z].*\.$/);
      t.notMatch(text, /undefined|NaN/);
    }
  });

  await t.test('Activity shows that an import blocks a write', async (t) => {
    const { address } = leader;
    const send = (method: string, path: string, body?: BodyInit) =>
      fetch(`http://${address}${path}`, { method, body });
    await send('POST', '/app', 'CREATE TABLE t (v)');
    const file = Buffer.from(await (await send('GET', '/v1/namespaces/app/file')).arrayBuffer());
    const watcher = await browser.newPage();
    t.teardown(() => watcher.close());
    watcher.setDefaultTimeout(90_000);
    await watcher.goto(`http://${address}/#/activity`);
    const rows = watcher.getByRole('region', { name: 'Sessions' }).getByRole('row');
    const importing = rows.filter({ hasText: 'import of a file' });
    async function* pages() {
      yield file.subarray(0, 4096);
      await importing.waitFor();
      // A read renews the leader's lease, without which the import would not get as far as its commit.
      await database.query('SELECT count(*) FROM sqlite_schema');
      for (const node of [follower, other]) suspend(node.process.processId);
      yield file.subarray(4096);
    }
    const access = new LeaderAccess([address], dialWithNode, AbortSignal.timeout(120_000), 60_000);
    const content = { pageCount: file.length / 4096, pages };
    const imported = new Databases(access).load('app', content, 'anything');
    await importing.getByText('waiting for the commit').waitFor();
    const written = send('POST', '/app', 'INSERT INTO t VALUES (1)');
    const id = await importing.getByRole('cell').first().innerText();
    const writing = rows.filter({ hasText: 'INSERT INTO t' });
    await writing.getByText(`blocked by the import of connection ${id}`).waitFor();
    await importing.getByText('blocks 1 connection').waitFor();
    for (const node of [follower, other]) process.kill(node.process.processId, 'SIGCONT');
    await imported;
    t.equal((await written).status, 200);
  });

  await t.test('it says which member did not respond', async () => {
    await other.process.kill();
    await page.evaluate("location.hash = '#/activity'");
    await page.getByText(`The statements that ran on ${other.address} are missing`).waitFor();
  });
});

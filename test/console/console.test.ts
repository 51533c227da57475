// Plan: long

import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import type { Browser, BrowserContextOptions, Page } from 'playwright-core';
import t, { type Test } from 'tap';
import { connect } from '../../src/client/index.ts';
import { browserProgram } from '../suites/interop/tools.ts';
import { browserFor } from '../support/browser.ts';
import { dqlited } from '../support/command-line.ts';
import { sampleOf } from '../support/settings.ts';
import { type Node, TestCluster } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';
import { cells, click, goTo, type } from './console-page.ts';

t.setTimeout(600_000);

const tool = browserProgram();
const pages = [
  '',
  'databases',
  'databases/shop',
  'databases/shop/orders',
  `databases/shop/${'long_name_'.repeat(10)}`,
  'sql/shop',
  'activity',
  'members',
  'server',
];

/**
 * Opens a server's console. The page must not throw an error or violate its content security
 * policy.
 */
async function open(
  t: Test,
  browser: Browser,
  address: string,
  options: BrowserContextOptions = {},
): Promise<Page> {
  const context = await browser.newContext(options);
  t.teardown(() => context.close());
  context.setDefaultTimeout(90_000);
  const page = await context.newPage();
  page.on('pageerror', (error) => t.fail(error.message));
  page.on('console', (message) => {
    if (message.type() === 'error') t.fail(message.text());
  });
  await page.goto(`http://${address}/`);
  return page;
}

t.test('the console in a browser', { skip: tool.missing ?? false }, async (t) => {
  const extension = join(import.meta.dirname, '../../examples/unicode/unicode.mjs');
  const cluster = await TestCluster.of(t, 3, ['--extension', extension]);
  const leader = await cluster.leader();
  const database = await connect({ servers: cluster.addresses, database: 'shop' });
  t.teardown(() => database.close());
  await database.exec('CREATE TABLE orders (id INTEGER PRIMARY KEY, total REAL)');
  for (const total of [30, 4, 100]) {
    await database.exec('INSERT INTO orders (total) VALUES (?)', [total]);
  }
  const browser = await browserFor(t);

  await t.test('it shows the cluster, and what fails', async (t) => {
    const page = await open(t, browser, leader.address);
    await page.getByRole('heading', { name: 'Healthy' }).waitFor();
    await page.getByRole('img', { name: `3 servers, server ${leader.id} is the leader` }).waitFor();
    await page.getByText('The cluster can tolerate 1 more failure').waitFor();
  });

  await t.test('a server that follows shows the same', async (t) => {
    const follower = cluster.nodes.find((node) => node !== leader) ?? leader;
    const page = await open(t, browser, follower.address);
    await page.getByRole('heading', { name: 'Healthy' }).waitFor();
    await page.getByText('The cluster can tolerate 1 more failure').waitFor();
    await goTo(page, 'members');
    for (const { id } of cluster.nodes) {
      await page.getByRole('row', { name: new RegExp(`^${id} .* healthy 0 `) }).waitFor();
    }
  });

  await t.test("it lists the server's extensions", async (t) => {
    const page = await open(t, browser, leader.address);
    await goTo(page, 'server');
    const name = /^unicode\.mjs \w{12} lower\(\), upper\(\), COLLATE unicode, /;
    await page.getByRole('row', { name }).waitFor();
  });

  await t.test('every page fits on a phone, in light and in dark', async (t) => {
    const phone = { viewport: { width: 360, height: 740 }, isMobile: true };
    for (const colorScheme of sampleOf('COLOR_SCHEMES', ['light', 'dark'] as const, 1)) {
      const page = await open(t, browser, leader.address, { ...phone, colorScheme });
      for (const name of pages) {
        await goTo(page, name);
        await page.locator('main h1').first().waitFor();
        const width = await page.evaluate('document.documentElement.scrollWidth');
        t.ok(Number(width) <= 360, `${name || 'overview'} is ${width} wide`);
      }
    }
  });

  await t.test('SQL: completion, sorted results, errors, with the keyboard alone', async (t) => {
    const page = await open(t, browser, leader.address);
    await goTo(page, 'databases/shop');
    await page.getByRole('cell', { name: '3', exact: true }).waitFor();
    await goTo(page, 'sql/shop');
    await page.getByRole('textbox', { name: 'SQL' }).waitFor();
    await page.keyboard.type('SELECT total FROM ord');
    // The editor loads the schema in the background, and uses it only from the next keystroke on.
    const completion = page.locator('.cm-completionLabel', { hasText: 'orders' });
    await until(
      async () => {
        for (const key of ['Escape', 'Backspace', 'd']) await page.keyboard.press(key);
        return completion.waitFor({ timeout: 2000 }).then(
          () => true,
          () => false,
        );
      },
      () => 'the editor suggests the table',
    );
    await page.keyboard.press('Escape');
    await page.keyboard.type('ers');
    await page.keyboard.press('Escape');
    await page.keyboard.press('Control+Enter');
    await page.locator('.result td').first().waitFor();
    t.same(await cells(page), ['30.0', '4.0', '100.0']);
    await page.getByRole('button', { name: 'total' }).press('Enter');
    await until(
      async () => (await cells(page)).join() === '4.0,30.0,100.0',
      () => 'the rows are sorted',
    );
    const download = page.waitForEvent('download');
    await page.getByRole('button', { name: 'CSV' }).click();
    t.equal(readFileSync(await (await download).path(), 'utf8'), 'total\n4.0\n30.0\n100.0\n');
    await page.getByRole('textbox', { name: 'SQL' }).press('Control+a');
    await page.keyboard.type('SELECT 1; SELECT missing');
    await page.keyboard.press('Control+Enter');
    await page.getByText('no such column: missing').waitFor();
  });

  await t.test('it ends a statement, and changes a setting', async (t) => {
    const page = await open(t, browser, leader.address);
    const endless = database
      .query('WITH c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c) SELECT max(x) FROM c')
      .all();
    const failure = t.rejects(endless, { message: /interrupted/ });
    await goTo(page, 'activity');
    await page
      .getByRole('row', { name: /SELECT max/ })
      .getByRole('button', { name: 'End' })
      .click();
    await page.getByRole('button', { name: 'Interrupt' }).click();
    await failure;
    await page.getByText('No running statements').waitFor();

    await goTo(page, 'server');
    await page.getByTitle('Change slow-statement').click();
    const field = page.getByRole('textbox', { name: 'Value' });
    await field.fill('250 ms');
    // The page re-renders every second, so wait through two updates to check that they keep the
    // typed value.
    await page.waitForTimeout(2500);
    t.equal(await field.inputValue(), '250 ms', 'what is typed stays');
    await field.press('Enter');
    await page
      .getByRole('cell', { name: /slow-statement was changed|a setting was changed/ })
      .waitFor();
  });

  await t.test('another server becomes the leader by a click', async (t) => {
    const page = await open(t, browser, leader.address);
    const next = cluster.nodes.find(({ id }) => id !== leader.id);
    await goTo(page, 'members');
    const row = page.getByRole('row', { name: new RegExp(`^${next?.id} `) });
    await row.getByRole('button', { name: 'Make leader' }).click();
    await page.getByRole('dialog').getByRole('button', { name: 'Make leader' }).click();
    await until(
      async () => (await cluster.leader()).id === next?.id,
      () => 'the chosen server leads',
    );
    await goTo(page, '');
    await page.getByText("Open the leader's console").waitFor();
  });

  await t.test('the leader changes during scripts, and then the quorum is lost', async (t) => {
    const first = await cluster.leader();
    const [second, own] = cluster.nodes.filter((node) => node !== first);
    const page = await browser.newPage();
    page.setDefaultTimeout(90_000);
    page.on('pageerror', (error) => t.fail(error.message));
    await database.exec('CREATE TABLE steps (v)');
    const stored = () => database.query('SELECT group_concat(v) FROM steps').value();
    const start = async (script: string[]) => {
      await type(page, script.join(';\n'));
      await click(page, 'Run');
    };
    const statementOn = async (node: Node, text: string) =>
      (await cluster.status(node)).statements.find(({ sql }) => sql?.includes(text));
    const received = (node: Node, text: string) =>
      until(
        async () => (await statementOn(node, text)) !== undefined,
        () => `${node.address} has received ${text}`,
      );
    const said = () => page.getByText(/^Line \d+:/).allInnerTexts();
    await page.goto(`http://${own.address}/#/sql/shop`);

    const holder = await database.reserve();
    t.teardown(() => holder.release());
    await holder.exec('BEGIN IMMEDIATE');
    const inserts = ["INSERT INTO steps VALUES ('a')", "INSERT INTO steps VALUES ('b')"];
    await start(['PRAGMA busy_timeout = 90000', ...inserts, 'PRAGMA busy_timeout']);
    await received(first, "'a'");
    const transfer = await dqlited(['cluster', 'transfer', second.address, '-s', first.address]);
    t.match(transfer, { code: 0 });
    await page.getByText('Line 3:').waitFor();
    t.strictSame(
      await said(),
      [2, 3].map((line) => `Line ${line}: 1 row changed. Committed.`),
    );
    t.strictSame(
      await cells(page),
      ['90000', '90000'],
      'a transfer keeps the connection as it was',
    );
    t.equal(await stored(), 'a,b');

    const endless = 'SELECT count(*) FROM generate_series(1, 1e18)';
    const insert = (value: string) => `INSERT INTO steps VALUES (${value})`;
    const script = [insert("'c'"), 'BEGIN', insert("'d'"), insert(`(${endless})`), 'COMMIT'];
    await start(script);
    await received(second, endless);
    await cluster.kill([second]);
    // The console's server repeats the open transaction on each new leader.
    await until(
      async () => {
        for (const node of cluster.running) {
          const id = (await statementOn(node, endless))?.id;
          if (id !== undefined)
            await fetch(`http://${node.address}/api/sessions/${id}/kill`, { method: 'POST' });
        }
        return page.getByRole('alert').isVisible();
      },
      () => 'the repeated statement is interrupted',
    );
    t.match(
      await page.getByRole('alert').innerText(),
      /^Statement 4 of 5, line 4: (.*: )?interrupted\. .*was rolled back/,
    );
    t.strictSame(await said(), [
      'Line 1: 1 row changed. Committed.',
      'Line 2: Began a transaction.',
      'Line 3: 1 row changed. Rolled back.',
    ]);
    t.equal(await stored(), 'a,b,c');

    await goTo(page, 'members');
    await page
      .getByRole('row', { name: new RegExp(`^${first.id} `) })
      .getByText('Remove')
      .click();
    await click(page, 'Remove server');
    const refusal = await page.getByRole('dialog').getByRole('alert').innerText();
    t.match(refusal, new RegExp(`start server ${second.id} at ${second.address} first$`));
    await click(page, 'Cancel');

    await goTo(page, 'databases/shop');
    await page.getByRole('row', { name: /^steps 3 / }).waitFor();
    await cluster.kill([first]);
    await page.getByRole('alert').getByText('No leader.').waitFor();
    const other = await browser.newPage();
    other.setDefaultTimeout(90_000);
    await other.goto(page.url());
    await other.getByRole('alert').getByText('No leader.').waitFor();
    await cluster.start(first);
    await database.exec(insert("'e'"));
    for (const one of [page, other]) {
      await one.getByRole('row', { name: /^steps 4 / }).waitFor();
      await one.getByRole('row', { name: /^max-size unlimited/ }).waitFor();
      t.strictSame(await one.getByRole('alert').allInnerTexts(), []);
    }
  });
});

t.test('the console is at most 300 kB large', (t) => {
  const dist = join(import.meta.dirname, '../../packages/console/dist');
  t.ok(readdirSync(dist).includes('LICENSES'));
  const sizes = readdirSync(dist).map((name) => statSync(join(dist, name)).size);
  t.ok(sizes.length > 2);
  t.ok(sizes.reduce((sum, size) => sum + size, 0) < 300_000);
  t.end();
});

// Plan: long

import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import type { Browser, BrowserContextOptions, Page } from 'playwright-core';
import t, { type Test } from 'tap';
import { connect } from '../../packages/client/src/index.ts';
import { browserProgram } from '../suites/interop/tools.ts';
import { browserFor } from '../support/browser.ts';
import { nightlyOnly, sampleOf } from '../support/settings.ts';
import { TestCluster } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';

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

const goTo = (page: Page, name: string): Promise<unknown> =>
  page.evaluate(`location.hash = '#/${name}'`);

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

  await t.test("it lists the server's extensions", nightlyOnly, async (t) => {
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
    const cells = page.locator('.result td');
    await cells.first().waitFor();
    t.same(await cells.allTextContents(), ['30.0', '4.0', '100.0']);
    await page.getByRole('button', { name: 'total' }).press('Enter');
    await until(
      async () => (await cells.allTextContents()).join() === '4.0,30.0,100.0',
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

  await t.test('another server becomes the leader by a click', nightlyOnly, async (t) => {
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
});

t.test('the console is at most 300 kB large', (t) => {
  const dist = join(import.meta.dirname, '../../packages/console/dist');
  t.ok(readdirSync(dist).includes('LICENSES'));
  const sizes = readdirSync(dist).map((name) => statSync(join(dist, name)).size);
  t.ok(sizes.length > 2);
  t.ok(sizes.reduce((sum, size) => sum + size, 0) < 300_000);
  t.end();
});

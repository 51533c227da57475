// Plan: long

import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { type AddressInfo, createConnection, createServer } from 'node:net';
import { join } from 'node:path';
import type { BrowserContextOptions, Page } from 'playwright-core';
import t, { type Test } from 'tap';
import { browserProgram } from '../suites/interop/tools.ts';
import { browserFor } from '../support/browser.ts';
import { dqlited } from '../support/command-line.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { databaseFor } from '../support/database.ts';
import { isNightly, nightlyOnly } from '../support/settings.ts';
import { suspend } from '../support/suspend.ts';
import { TestCluster } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';
import { cells, click, download, editor, goTo, run, type } from './console-page.ts';

t.setTimeout(900_000);

const endless = (name: string): string =>
  `WITH c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c) SELECT max(x) AS ${name} FROM c`;

/** Holds the page's first INSERT until `open` is called: on its way there, or on its way back. */
async function gate(page: Page, holds: 'request' | 'response') {
  let [open, arrive] = [(): void => {}, (): void => {}];
  const opened = new Promise<void>((resolve) => (open = resolve));
  const reached = new Promise<void>((resolve) => (arrive = resolve));
  await page.route('**/pipeline', async (route) => {
    if (!route.request().postData()?.includes('INSERT')) return route.continue();
    if (holds === 'response') await route.fetch();
    arrive();
    await opened;
    await (holds === 'request' ? route.continue() : route.abort());
  });
  return { open, reached };
}

/** Starts a proxy that closes the connection instead of passing on the first INSERT's response. */
async function losingProxy(t: Test, port: number): Promise<string> {
  let hasLost = false;
  const proxy = createServer((browser) => {
    const server = createConnection(port, '127.0.0.1');
    browser.on('data', (bytes) => {
      if (hasLost || !bytes.includes('INSERT')) return;
      hasLost = true;
      server.unpipe(browser).once('data', () => browser.destroy());
      server.resume();
    });
    browser.pipe(server).pipe(browser);
    browser.on('error', () => {}).on('close', () => server.destroy());
    server.on('error', () => browser.destroy());
  });
  await once(proxy.listen(0, '127.0.0.1').unref(), 'listening');
  t.teardown(() => void proxy.close());
  return `127.0.0.1:${(proxy.address() as AddressInfo).port}`;
}

t.test(
  'the console does what was asked',
  { skip: browserProgram().missing ?? false },
  async (t) => {
    // Only tests of the nightly run need a cluster.
    const cluster = await TestCluster.of(t, isNightly ? 3 : 1);
    const leader = await cluster.leader();
    const followers = cluster.nodes.filter((node) => node !== leader);
    const database = await databaseFor(t, cluster.addresses, 'shop');
    await database.exec('CREATE TABLE t (v)');
    const stored = () => database.query('SELECT group_concat(v) FROM t').value();
    const ask = async (path: string, method = 'GET', body?: string) =>
      (await fetch(`http://${leader.address}${path}`, { method, body })).json();
    const browser = await browserFor(t);
    t.beforeEach(async (child) => {
      child.setTimeout(300_000);
      await database.exec('DELETE FROM t; INSERT INTO t VALUES (1)');
    });

    async function open(
      t: Test,
      path: string,
      address = leader.address,
      options: BrowserContextOptions = {},
    ) {
      const context = await browser.newContext(options);
      t.teardown(() => context.close());
      context.setDefaultTimeout(90_000);
      context.on('weberror', (error) => t.fail(error.error().message));
      const page = await context.newPage();
      await page.goto(`http://${address}/#/${path}`);
      return page;
    }

    /** Starts a statement that never ends, and returns its session on the leader. */
    async function startEndless(t: Test, name: string) {
      const ended = database
        .query(endless(name))
        .all()
        .catch((error) => error);
      let session: { id: number } | undefined;
      const isListed = async () => {
        session = (await ask('/api/sessions')).find(({ sql }) => sql?.includes(name));
        return session !== undefined;
      };
      await until(isListed, () => `${name} is running`);
      const kill = () => ask(`/api/sessions/${session?.id}/kill`, 'POST');
      t.teardown(kill);
      return { id: session?.id, ended, kill };
    }

    await t.test('Run and Explain take only the selection', async (t) => {
      const page = await open(t, 'sql/shop');
      await type(page, "DELETE FROM t;\nSELECT 'chosen'");
      await page.keyboard.press('Shift+Home');
      await click(page, /^Run/);
      await page.getByRole('cell', { name: 'chosen' }).waitFor();
      t.equal(await stored(), '1');
      await click(page, 'Explain');
      await page.getByRole('cell', { name: 'SCAN CONSTANT ROW' }).waitFor();
      t.equal(await page.locator('.result').count(), 1);
    });

    await t.test(
      'a script continues on another page, and a reload asks first',
      nightlyOnly,
      async (t) => {
        const page = await open(t, 'sql/shop');
        const held = await gate(page, 'request');
        await type(page, "INSERT INTO t VALUES (2); INSERT INTO t VALUES (3); SELECT 'last'");
        await click(page, 'Run');
        await held.reached;
        await page.getByRole('link', { name: 'Activity' }).click();
        await page.getByRole('heading', { name: 'Running now' }).waitFor();
        const unload = "!dispatchEvent(new Event('beforeunload', { cancelable: true }))";
        t.ok(await page.evaluate(unload));
        held.open();
        await until(
          async () => (await stored()) === '1,2,3',
          () => 'the script writes both rows',
        );
        await page.getByRole('link', { name: 'SQL' }).click();
        await page.getByRole('cell', { name: 'last' }).waitFor();
        t.notOk(await page.evaluate(unload));
      },
    );

    await t.test('a second click on Run asks before it writes again', async (t) => {
      const page = await open(t, 'sql/shop');
      await page.clock.setFixedTime(Date.now());
      await run(page, 'INSERT INTO t VALUES (2)', '1 row changed');
      await click(page, 'Run');
      const isAsked = () => page.getByRole('dialog').isVisible();
      await until(async () => (await isAsked()) || (await stored()) !== '1,2', 'it reacts');
      t.equal(await stored(), '1,2');
      await click(page, 'Run again');
      await until(async () => (await stored()) === '1,2,2', 'the script runs again');
    });

    await t.test(
      'a double click does not stop, and a stopped write has an unknown outcome',
      async (t) => {
        const page = await open(t, 'sql/shop');
        const held = await gate(page, 'response');
        t.teardown(held.open);
        await type(page, 'INSERT INTO t VALUES (2)');
        await click(page, 'Run');
        await held.reached;
        await page.mouse.down();
        await page.mouse.up();
        t.ok(await page.getByRole('button', { name: 'Stop' }).isVisible());
        await click(page, 'Stop');
        t.match(await page.getByRole('alert').innerText(), 'The outcome is unknown');
        await click(page, 'Run');
        await page.getByRole('dialog').getByText('may or may not have been committed').waitFor();
        t.equal(await stored(), '1,2');
      },
    );

    await t.test('after a lost response, neither the browser nor Add writes again', async (t) => {
      const page = await open(t, 'databases/shop/t', await losingProxy(t, leader.process.port));
      await click(page, 'Add row');
      await page.getByRole('dialog').getByLabel('v', { exact: true }).fill('2');
      await click(page, 'Add');
      await page.getByRole('alert').or(page.getByText('Added a row')).waitFor();
      t.equal(await stored(), '1,2');
      t.match(await page.getByRole('alert').innerText(), 'outcome is unknown');
      t.ok(await page.getByRole('button', { name: 'Add', exact: true }).isDisabled());
      await click(page, 'Add again');
      await page.getByText('Added a row').waitFor();
      t.equal(await stored(), '1,2,2', 'but a button of its own does');
    });

    await t.test(
      'a failed script shows its earlier results, and what was committed',
      nightlyOnly,
      async (t) => {
        const page = await open(t, 'sql/shop');
        const script =
          "INSERT INTO t VALUES (2);\nSELECT 'seen'; BEGIN;\nDELETE FROM t;\nSELECT nope";
        await run(page, script, 'no such column: nope');
        t.strictSame(await cells(page), ['seen']);
        t.strictSame(await page.getByText(/changed\./).allInnerTexts(), [
          'Line 1: 1 row changed. Committed.',
          'Line 3: 2 rows changed. Rolled back.',
        ]);
        t.equal(await stored(), '1,2');
      },
    );

    await t.test("End spares the connection's next statement", nightlyOnly, async (t) => {
      const page = await open(t, 'activity');
      const first = await startEndless(t, 'earlier');
      await page
        .getByRole('row', { name: /earlier/ })
        .getByRole('button', { name: 'End' })
        .click();
      await first.kill();
      await first.ended;
      const second = await startEndless(t, 'later');
      t.equal(second.id, first.id);
      const answered = page.waitForResponse(/\/kill/);
      await click(page, 'Interrupt');
      await answered;
      t.strictSame(await second.kill(), { ended: 'statement' }, 'it was still running');
      await page.getByText('That statement has ended.').waitFor();
      t.match(await page.getByRole('dialog').innerText(), 'AS earlier');
    });

    await t.test(
      "a follower's Activity shows and ends a query on the leader",
      nightlyOnly,
      async (t) => {
        const { ended } = await startEndless(t, 'elsewhere');
        const page = await open(t, 'activity', followers[0].address);
        const row = page
          .getByRole('region', { name: 'Sessions' })
          .getByRole('row', { name: /elsewhere/ });
        t.match(await row.innerText(), leader.address);
        await row.getByRole('button', { name: 'End' }).click();
        await click(page, 'Interrupt');
        t.match(await ended, { message: /interrupted/ });
        const stranger = `/api/peers/${leader.address}/sessions/1/kill`;
        t.match(await ask(stranger, 'POST'), { code: 'NOT_FOUND' }, 'only other members are asked');
      },
    );

    await t.test('a new result has the order of its query', nightlyOnly, async (t) => {
      const page = await open(t, 'sql/shop');
      await run(page, 'SELECT 2 AS n UNION ALL SELECT 1', '2 rows');
      await click(page, 'n');
      await run(page, 'SELECT value AS n FROM generate_series(1, 3) ORDER BY n DESC', '3 rows');
      t.strictSame(await cells(page), ['3', '2', '1']);
      t.match(await download(page, 'CSV for programs'), /3\s+2\s+1/);
    });

    await t.test('values are sorted, shown and downloaded exactly', async (t) => {
      const page = await open(t, 'sql/shop');
      const query =
        "SELECT column1 AS n FROM (VALUES (-0.0), (1.0), (9007199254740992), (9007199254740993), (9e999), ('a'), (x'00ff'))";
      await run(page, `${query} ORDER BY n DESC`, '7 rows');
      await click(page, 'n');
      const big = ['9007199254740992', '9007199254740993'];
      t.strictSame(await cells(page), ['-0.0', '1.0', ...big, 'Inf', 'a', "x'00ff'"]);
      for (const [format, title] of [
        ['json', 'JSON'],
        ['csv', 'CSV for programs'],
      ]) {
        const url = `http://${leader.address}/shop?format=${format}`;
        const response = await fetch(url, { method: 'POST', body: query });
        t.equal(await download(page, title), await response.text());
      }
    });

    await t.test('a CSV file imports exactly', nightlyOnly, async (t) => {
      const page = await open(t, 'sql/shop');
      await run(page, "SELECT '01234' AS zip, '+49 170' AS phone, 5 AS n", '1 row');
      const file = join(await temporaryDirectory(t), 'people.csv');
      writeFileSync(file, await download(page, 'CSV for programs'));
      const imported = await dqlited([
        'import',
        'shop',
        file,
        '--table',
        'people',
        '-s',
        leader.address,
      ]);
      t.match(imported, { code: 0 });
      t.same(await database.query('SELECT * FROM people').all(), [
        { zip: '01234', phone: '+49 170', n: 5 },
      ]);
    });

    await t.test(
      "a table's SQL button leaves the draft alone, and runs no edited text",
      nightlyOnly,
      async (t) => {
        const page = await open(t, 'sql/shop');
        await type(page, 'SELECT draft');
        await goTo(page, 'databases/shop/t');
        // A click would miss the link if a notice about the cluster moved it at that moment.
        await page.locator('main').getByRole('link', { name: 'SQL' }).press('Enter');
        await page.waitForURL(/#\/sql\/shop\/t$/);
        await page.locator('.result').waitFor();
        await type(page, 'DELETE FROM t');
        await page.reload();
        t.equal(await editor(page).innerText(), 'DELETE FROM t');
        t.equal(await page.locator('.sql > [aria-live]').innerText(), '');
        await goTo(page, 'sql/shop');
        await editor(page).getByText('draft').waitFor();
        t.equal(await stored(), '1');
      },
    );

    await t.test('Back asks before it discards an edited row', nightlyOnly, async (t) => {
      const page = await open(t, 'databases/shop');
      await page.getByRole('link', { name: 't', exact: true }).click();
      await click(page, 'Edit row 1');
      const field = page.getByRole('dialog').getByLabel('v', { exact: true });
      await field.fill('7');
      const goBack = async (answer: 'accept' | 'dismiss') => {
        const asked = page.waitForEvent('dialog');
        await page.evaluate('setTimeout(() => history.back())');
        await (await asked)[answer]();
      };
      await goBack('dismiss');
      t.equal(await field.inputValue(), '7');
      t.equal(await page.evaluate('location.hash'), '#/databases/shop/t');
      await goBack('accept');
      await page.getByRole('region', { name: 'Tables' }).waitFor();
    });

    await t.test("a database's page follows its tables and its drop", nightlyOnly, async (t) => {
      await ask('/brief', 'POST', 'CREATE TABLE first (v)');
      const page = await open(t, 'databases/brief', followers[0].address);
      await page.getByRole('link', { name: 'first' }).waitFor();
      await ask('/brief', 'POST', 'CREATE TABLE second (v); INSERT INTO second VALUES (1), (2)');
      await page.getByRole('row', { name: /^second 2 / }).waitFor();
      await ask('/v1/namespaces/brief', 'DELETE');
      await page.getByText('This database has been dropped.').waitFor();
    });

    await t.test('seven table pages work at once', nightlyOnly, async (t) => {
      const pages = [await open(t, 'databases/shop/t')];
      while (pages.length < 7) {
        await pages.at(-1)?.getByText('Live', { exact: true }).waitFor();
        pages.push(await pages[0].context().newPage());
        await pages.at(-1)?.goto(pages[0].url());
      }
      await database.exec("UPDATE t SET v = 'news'");
      for (const page of pages) await page.locator('.grid').getByText('news').waitFor();
      await click(pages[0], 'Edit row 1');
      t.equal(await pages[0].getByLabel('v', { exact: true }).inputValue(), 'news');
    });

    await t.test(
      "the grid's queries are not among the user's statements",
      nightlyOnly,
      async (t) => {
        const page = await open(t, 'databases/shop/t');
        await click(page, 'Edit row 1');
        await page.getByRole('dialog').waitFor();
        const { statements } = await ask('/api/statements?limit=1000');
        t.ok(statements.length > 0);
        t.strictSame(
          statements.map(({ sql }) => sql).filter((sql) => /^SELECT.*typeof/i.test(sql)),
          [],
        );
      },
    );

    await t.test('a filter on an unknown column is an error', nightlyOnly, async (t) => {
      const page = await open(t, 'databases/shop/t?where=nope&is=%3D&value=1');
      await page.getByText('t has no column nope.').waitFor();
      t.equal(await page.locator('.grid').count(), 0);
    });

    await t.test('permissions return after a failed request', nightlyOnly, async (t) => {
      const page = await open(t, 'databases');
      await page.getByRole('button', { name: 'Import…' }).waitFor();
      await page.route('**/api/me', (route) => route.abort(), { times: 1 });
      await page.reload();
      await click(page, 'Import…');
    });

    await t.test("an import's error names its file", nightlyOnly, async (t) => {
      const page = await open(t, 'databases');
      await click(page, 'Import…');
      const buffer = Buffer.alloc(5000, 'x');
      await page
        .getByLabel('File', { exact: true })
        .setInputFiles({ name: 'a.db', mimeType: 'text/plain', buffer });
      await click(page, 'Import');
      t.match(await page.getByRole('alert').innerText(), /^a\.db is not an SQLite database/);
    });

    await t.test("the header's SQL link remembers the database", nightlyOnly, async (t) => {
      await ask('/zoo', 'POST', 'CREATE TABLE t (v)');
      const page = await open(t, 'databases/zoo');
      await page.getByRole('region', { name: 'Tables' }).waitFor();
      await page.getByRole('link', { name: 'Members' }).click();
      await page.getByRole('link', { name: 'SQL', exact: true }).click();
      t.equal(await page.getByRole('combobox', { name: 'Database' }).inputValue(), 'zoo');
    });

    await t.test('a long name fits on a phone', nightlyOnly, async (t) => {
      const name = 'tenant_'.repeat(14);
      await ask(`/${name}`, 'POST', 'CREATE TABLE t (v)');
      const phone = { viewport: { width: 360, height: 740 }, isMobile: true };
      const page = await open(t, '', leader.address, phone);
      for (const [path, region] of [
        ['databases', 'Databases'],
        [`databases/${name}`, 'Tables'],
        ['activity', 'Statements'],
      ]) {
        await goTo(page, path);
        await page.getByRole('region', { name: region }).waitFor();
        t.equal(await page.evaluate('document.documentElement.scrollWidth'), 360, path);
      }
      await page.getByRole('link', { name: 'SQL' }).click();
      await editor(page).waitFor();
      t.equal(await page.evaluate('document.documentElement.scrollWidth'), 360);
    });

    await t.test(
      'the list pages, and a new order starts on the first page',
      nightlyOnly,
      async (t) => {
        const names = Array.from({ length: 52 }, (_, i) => `paged${10 + i}`);
        await Promise.all(names.map((name) => ask(`/${name}`, 'POST', 'CREATE TABLE t (v)')));
        const page = await open(t, 'databases?search=paged&sort=name', followers[0].address);
        const links = page.getByRole('region', { name: 'Databases' }).getByRole('link');
        await click(page, 'Next');
        await links.getByText('paged61').waitFor();
        t.strictSame(await links.allInnerTexts(), names.slice(50));
        await click(page, 'Previous');
        await links.getByText('paged10').waitFor();
        t.strictSame(await links.allInnerTexts(), names.slice(0, 50));
        await click(page, 'Next');
        await ask('/paged61', 'POST', 'INSERT INTO t VALUES (zeroblob(99000))');
        await click(page, 'Size');
        await links.first().getByText('paged61').waitFor();
        await page.getByText('Page 1 of 2').waitFor();
        await click(page, 'Name');
        await links.first().getByText('paged10').waitFor();
        await click(page, 'Next');
        await links.first().getByText('paged60').waitFor();
        await page.getByRole('link', { name: 'Databases' }).click();
        await links.first().getByText('paged61').waitFor();
        await page.getByText('Page 1 of 2').waitFor();
        t.equal(await page.getByRole('alert').count(), 0, "so does the header's link");
      },
    );

    await t.test('a page of the list starts at its top, and an emptied one is left', async (t) => {
      const names = Array.from({ length: 51 }, (_, i) => `n137_${10 + i}`);
      await Promise.all(names.map((name) => ask(`/v1/namespaces/${name}/create`, 'POST')));
      const short = { viewport: { width: 1000, height: 200 } };
      const page = await open(t, 'databases?sort=name', leader.address, short);
      await page.getByLabel('Search by name').fill('137 ');
      await page.getByRole('heading', { name: 'Databases 51' }).waitFor();
      await click(page, 'Next');
      await page.getByRole('link', { name: 'n137_60' }).waitFor();
      t.equal(await page.evaluate('scrollY'), 0);
      await ask('/v1/namespaces/n137_10', 'DELETE');
      await page.getByRole('heading', { name: 'Databases 50' }).waitFor();
      t.equal(await page.getByText('Page 2 of 2').count(), 1);
      await ask('/v1/namespaces/n137_60', 'DELETE');
      await page.getByRole('link', { name: 'n137_59' }).waitFor();
    });

    await t.test(
      'after the leader hangs, each overview gives one account',
      nightlyOnly,
      async (t) => {
        const pages: Page[] = [];
        for (const { address } of followers) {
          const page = await open(t, '', address);
          await page.getByRole('heading', { name: 'Healthy' }).waitFor();
          await page.evaluate(`window.accounts = new Set();
        const panel = document.querySelector('.cluster');
        new MutationObserver(() => accounts.add(panel.textContent))
          .observe(panel, { subtree: true, childList: true, characterData: true })`);
          pages.push(page);
        }
        suspend(leader.process.processId);
        for (const page of pages) {
          await page.getByRole('heading', { name: 'No fault tolerance' }).waitFor();
          await page.getByText('One failure from a stop').waitFor();
          const accounts: string[] = await page.evaluate('[...accounts]');
          t.strictSame(
            accounts.filter((one) => /tolerate 1.*(no_spare_voter|no_leader)/.test(one)),
            [],
          );
        }
        await goTo(pages[0], 'members');
        const row = pages[0].getByRole('row', { name: new RegExp(`^${leader.id} `) });
        t.ok(await row.getByRole('button', { name: 'Make leader' }).isDisabled());
        await leader.process.kill();
      },
    );
  },
);

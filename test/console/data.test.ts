// Plan: long

import { readFileSync } from 'node:fs';
import t from 'tap';
import { connect } from '../../src/client/index.ts';
import { Cluster } from '../../src/wire/queries/cluster.ts';
import { Application } from '../run/application.ts';
import { browserProgram } from '../suites/interop/tools.ts';
import { browserFor } from '../support/browser.ts';
import { Listed, untilThreeVoters } from '../support/listed.ts';

t.setTimeout(600_000);

t.test(
  'the console on a cluster of --cluster',
  { skip: browserProgram().missing ?? false },
  async (t) => {
    const servers = await Listed.of(t, 3);
    await servers.startAll();
    await untilThreeVoters(servers);
    const leader = await new Cluster(servers.addresses).leader(AbortSignal.timeout(60_000));
    const follower = servers.addresses.find((address) => address !== leader);
    const database = await connect({ servers: servers.addresses, database: 'shop' });
    t.teardown(() => database.close());
    await database.exec('CREATE TABLE orders (end); INSERT INTO orders VALUES (1), (2), (3)');
    const orders = () => database.query('SELECT group_concat(end) FROM orders').value();

    const browser = await browserFor(t);
    const page = await browser.newPage({ viewport: { width: 1280, height: 800 } });
    page.setDefaultTimeout(90_000);
    page.on('pageerror', (error) => t.fail(error.message));

    /** Runs a script in the editor, and waits until the page shows `outcome`. */
    async function run(script, outcome) {
      await page.getByRole('textbox', { name: 'SQL' }).press('Control+a');
      await page.keyboard.insertText(script);
      await page.getByRole('button', { name: 'Run' }).click();
      await page.locator('[aria-live]').getByText(outcome).first().waitFor();
    }

    async function download(name) {
      const started = page.waitForEvent('download');
      await page.getByRole('button', { name }).click();
      return readFileSync(await (await started).path(), 'utf8');
    }

    await t.test('servers are named by their addresses, which fit into their boxes', async (t) => {
      await page.goto(`http://${follower}/`);
      await page.getByRole('img', { name: `3 servers, server ${leader} is the leader` }).waitFor();
      t.strictSame(
        (await page.locator('.server .name').allTextContents()).sort(),
        servers.addresses.sort(),
      );
      const tooWide = await page.$$eval(
        '.server text',
        (texts) =>
          texts.filter(
            (text) =>
              text.getBoundingClientRect().right >
              text.parentNode.querySelector('rect').getBoundingClientRect().right,
          ).length,
      );
      t.equal(tooWide, 0);
    });

    await t.test("a follower shows the leader's count of writes", async (t) => {
      await page.goto(`http://${follower}/#/databases`);
      const cells = page.getByRole('row', { name: /^shop/ }).getByRole('cell');
      t.ok(Number(await cells.nth(4).innerText()) > 0);
    });

    await t.test('a script stops at its first error, and is rolled back', async (t) => {
      await page.goto(`http://${follower}/#/sql/shop`);
      await run(
        'BEGIN; DELETE FROM orders WHERE end = 1;\nINSERT INTO archiv VALUES (1); DELETE FROM orders; COMMIT',
        /line 2: no such table: archiv.*rolled back/,
      );
      await run('SELECT nope; DELETE FROM orders', /line 1: no such column: nope/);
      await run('SAVEPOINT a; DELETE FROM orders', /COMMIT is missing/);
      t.equal(await orders(), '1,2,3');
    });

    await t.test('a trigger is one statement', async (t) => {
      await run(
        "CREATE TRIGGER r AFTER INSERT ON orders BEGIN UPDATE orders SET end=7; END; INSERT INTO orders VALUES (4); SELECT 'made'",
        'made',
      );
      t.equal(await orders(), '7,7,7,7');
    });

    await t.test('a JSON download has every column', async (t) => {
      await run(`SELECT '=1+1' AS a, -1 AS a, '@b;c' AS "+c", -1.5 AS "1"`, '=1+1');
      t.equal(
        (await download('JSON')).replaceAll(/\s/g, ''),
        '[{"a:1":"=1+1","a":-1,"+c":"@b;c","1":-1.5}]',
      );
    });

    await t.test('a follower shows the holder of a lease and its standby', async (t) => {
      const flags = ['--exclusive', '--lease', '1h'];
      const holder = await Application.start(t, servers.addresses, { flags });
      const standby = await Application.launch(t, servers.addresses, { flags });
      await page.goto(`http://${follower}/#/databases`);
      const leases = page.getByRole('region', { name: 'Leases' });
      await leases.getByText(`(process ${standby.runner.pid})`).waitFor();
      const cells = await leases.getByRole('cell').allTextContents();
      t.match(cells, ['app', `${holder.runner.pid})`, /active|silent/, `${standby.runner.pid})`]);
    });
  },
);

// Plan: long

import { join } from 'node:path';
import t from 'tap';
import { connect } from '../../src/client/index.ts';
import { browserProgram } from '../suites/interop/tools.ts';
import { browserFor } from '../support/browser.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { contentOfFile, sqlite } from '../support/native-sqlite.ts';
import { TestCluster } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';

t.setTimeout(900_000);

const odd = `a/b?c#d "e" <img src=x> %20`;
const quoted = `"${odd.replaceAll('"', '""')}"`;

t.test(
  'tables and databases in the console',
  { skip: browserProgram().missing ?? false },
  async (t) => {
    const cluster = await TestCluster.of(t, 3);
    const leader = await cluster.leader();
    const follower = cluster.nodes.find((node) => node !== leader) ?? leader;
    const database = await connect({ servers: cluster.addresses, database: 'shop' });
    t.teardown(() => database.close());
    await database.exec(`
    CREATE TABLE orders (id INTEGER PRIMARY KEY, item TEXT NOT NULL DEFAULT 'none', n, twice AS (n * 2));
    INSERT INTO orders SELECT value, 'item ' || value, nullif(value % 7, 0) FROM generate_series(1, 120);
    CREATE VIEW few AS SELECT item FROM orders WHERE id < 3;
    CREATE TABLE ${quoted} (k, ${quoted} COLLATE NOCASE, v, w, PRIMARY KEY (${quoted}, k)) WITHOUT ROWID;
    INSERT INTO ${quoted} VALUES
      (9007199254740993, CAST(x'ff00' AS TEXT), 1.0, 'a' || char(13, 10) || 'b'),
      (9007199254740992, CAST(x'ff00' AS TEXT), 'NULL', zeroblob(300000)),
      (0.1, x'00', NULL, -9e999)`);
    const inSql = (sql) => database.query(sql).value();

    const browser = await browserFor(t);
    const context = await browser.newContext({
      permissions: ['clipboard-read', 'clipboard-write'],
    });
    const page = await context.newPage();
    page.setDefaultTimeout(90_000);
    page.on('pageerror', (error) => t.fail(error.message));
    const goTo = (...parts) =>
      page.goto(`http://${follower.address}/#/${parts.map(encodeURIComponent).join('/')}`);
    const click = (name) => page.getByRole('button', { name, exact: true }).click();
    const field = (name) => page.getByRole('dialog').getByLabel(name, { exact: true });
    const finish = async (action) => {
      await page.getByRole('dialog').getByRole('button', { name: action, exact: true }).click();
      await page.locator('dialog').first().waitFor({ state: 'detached' });
    };

    /** Waits until the grid begins with these rows. */
    async function shows(...expected) {
      let rows = [];
      await until(
        async () => {
          rows = await page.$$eval('.grid tbody tr', (all) =>
            all.map((row) =>
              [...row.querySelectorAll('.value')].map((one) => one.textContent).join('|'),
            ),
          );
          return expected.every((row, at) => row === rows[at]);
        },
        () => `the grid begins with ${expected}, and not with ${rows.slice(0, 4)}`,
      );
    }

    await t.test('pages, sorting and filters, which a reload keeps', async () => {
      await goTo('databases', 'shop');
      await page.getByRole('link', { name: 'orders' }).click();
      await page.getByText('1–50 of 120').waitFor();
      await page
        .getByRole('complementary', { name: 'Schema' })
        .getByText("default 'none'")
        .first()
        .waitFor();
      await click('Next');
      await shows('51|item 51|2|4');
      await page.getByTitle('n', { exact: true }).click();
      await shows('7|item 7|NULL|NULL');
      await page.getByTitle('n', { exact: true }).click();
      await shows('118|item 118|6|12');
      await click('Add filter');
      await page.getByLabel('Column', { exact: true }).selectOption('n');
      await page.getByLabel('Condition').selectOption('≤');
      await page.getByLabel('Value').fill('2');
      await page.getByLabel('Search all columns').fill('ITEM 11');
      await shows('114|item 114|2|4', '113|item 113|1|2');
      await page.reload();
      await page.getByText('1–2 of 2').waitFor();
    });

    await t.test('the grid follows rows and columns', async () => {
      await goTo('databases', 'shop', 'orders');
      await shows('1|item 1|1|2');
      await database.exec(
        "UPDATE orders SET item = 'new' WHERE id = 1; DELETE FROM orders WHERE id = 2",
      );
      await shows('1|new|1|2', '3|item 3|3|6');
      await database.exec('ALTER TABLE orders ADD COLUMN extra DEFAULT 9');
      await shows('1|new|1|2|9');
      await database.exec('ALTER TABLE orders DROP COLUMN extra');
      await shows('1|new|1|2');
    });

    await t.test('rows are added, refused and deleted', async (t) => {
      await click('Add row');
      await field('id').fill('-9223372036854775808');
      await field('n').fill('2.0');
      await finish('Add');
      await shows('-9223372036854775808|none|2.0|4.0');
      await click('Edit row 1');
      await field('id').fill('9223372036854775808');
      await page.getByText('This is not a 64-bit integer.').waitFor();
      await field('id').fill('1');
      await click('Save');
      await page.getByText('UNIQUE constraint failed').waitFor();
      await click('Delete');
      await finish('Delete row');
      await shows('1|new|1|2');
      t.equal(await inSql('SELECT count(*) FROM orders'), 119);
    });

    await t.test('an edit does not overwrite what somebody else has written', async (t) => {
      await click('Edit row 1');
      await field('item').fill('mine');
      await database.exec("UPDATE orders SET item = 'theirs', n = 5 WHERE id = 1");
      await click('Save');
      await page.getByText('Someone else changed this row').waitFor();
      await page.getByText('Now in the database: theirs').waitFor();
      t.equal(await inSql('SELECT item FROM orders WHERE id = 1'), 'theirs');
      await finish('Overwrite');
      await shows('1|mine|5|10');
      await click('Edit row 1');
      await field('item').waitFor();
      await database.exec('UPDATE orders SET n = 5.0 WHERE id = 1');
      await click('Delete');
      await click('Delete row');
      await page.getByText('Someone else changed this row').waitFor();
      t.equal(await inSql('SELECT count(*) FROM orders WHERE id = 1'), 1);
      await page.reload();
    });

    await t.test('a change at the end of a large value is noticed too', async (t) => {
      const large = (end: string) => `printf('%.*c', 300000, 'x') || '${end}'`;
      await database.exec(
        `CREATE TABLE large (body TEXT, n INTEGER); INSERT INTO large VALUES (${large('a')}, 1)`,
      );
      await goTo('databases', 'shop', 'large');
      await click('Edit row 1');
      await field('n').fill('2');
      await database.exec(`UPDATE large SET body = ${large('b')}`);
      await click('Save');
      await page.getByText('Someone else changed this row').waitFor();
      t.equal(await inSql('SELECT n FROM large'), 1);
      await finish('Overwrite');
      t.equal(await inSql('SELECT substr(body, -1) || n FROM large'), 'b2');
      await database.exec('DROP TABLE large');
    });

    await t.test('values, keys and names stay exact', async (t) => {
      await goTo('databases', 'shop', odd);
      await shows(
        `9007199254740992|\ufffd␀|NULL|x'${'0'.repeat(24)}…' 293 kB`,
        '9007199254740993|\ufffd␀|1.0|a↵b',
        "0.1|x'00'|NULL|-Inf",
      );
      await click('Edit row 1');
      t.notOk(await field('w').isEditable());
      t.notOk(await field(odd).isEditable(), 'editing would replace the invalid bytes');
      await field('Type of v').selectOption('null');
      await finish('Save');
      await click('Edit row 2');
      await field('v').fill('2');
      await field('w').fill('a\nc');
      await finish('Save');
      await click('Edit row 3');
      await field('Type of v').selectOption('blob');
      await field('v').fill('00 FF');
      await field(odd).fill('');
      await finish('Save');
      const row = `k || ' ' || hex(${quoted}) || ' ' || quote(v) || ' ' || iif(length(w) > 9, length(w), hex(w))`;
      t.equal(
        await inSql(`SELECT group_concat(${row}, ', ') FROM ${quoted}`),
        "9007199254740992 FF00 NULL 300000, 9007199254740993 FF00 2.0 610D0A63, 0.1  X'00FF' 2D496E66",
      );
    });

    await t.test('Add and Edit refuse the same input, unless its type is chosen', async (t) => {
      await database.exec(`CREATE TABLE prices (price REAL, amount INT, total DECIMAL(9, 2));
        INSERT INTO prices VALUES (2.5, 1, 3), (NULL, NULL, NULL)`);
      await goTo('databases', 'shop', 'prices');
      await shows('2.5|1|3');
      for (const [opener, action] of [
        ['Add row', 'Add'],
        ['Edit row 1', 'Save'],
        ['Edit row 2', 'Save'],
      ]) {
        await click(opener);
        for (const column of ['price', 'amount', 'total']) {
          await field(column).fill('1,5');
          await click(action);
          await page.getByRole('alert').getByText(`${column}: This is not a`).waitFor();
          await field(column).fill(column === 'total' ? '1.5' : '7');
        }
        await finish(action);
      }
      await shows('7.0|7|1.5', '7.0|7|1.5', '7.0|7|1.5');
      await click('Add row');
      await field('Type of price').selectOption('text');
      await field('price').fill('1,5');
      await finish('Add');
      t.equal(await inSql('SELECT price FROM prices WHERE rowid = 4'), '1,5');
    });

    await t.test('Escape asks before it discards edits', async (t) => {
      const question = page.getByRole('dialog', { name: 'Discard your changes?' });
      await click('Edit row 1');
      await field('price').press('Escape');
      await page.locator('dialog').waitFor({ state: 'detached' });
      await click('Edit row 1');
      await field('price').fill('8');
      // Press Escape repeatedly. Each press must only show or hide the "Discard your changes?"
      // prompt, although by default a browser would close the edit dialog on a repeated Escape.
      for (const state of ['visible', 'detached', 'visible', 'detached', 'visible'] as const) {
        await page.keyboard.press('Escape');
        await question.waitFor({ state });
      }
      await click('Keep editing');
      await question.waitFor({ state: 'detached' });
      t.equal(await field('price').inputValue(), '8');
      await field('price').press('Escape');
      await finish('Discard');
      t.equal(await inSql('SELECT price FROM prices WHERE rowid = 1'), 7);
    });

    await t.test('Add and Edit say when a column would change the typed digits', async (t) => {
      await database.exec(`CREATE TABLE codes (untyped, code STRING, id UUID);
        CREATE TABLE anything (v ANY) STRICT`);
      await goTo('databases', 'shop', 'codes');
      const warnings = () => page.getByRole('dialog').getByRole('status').allTextContents();
      const long = '0.12345678901234567890123';
      await click('Add row');
      await field('untyped').fill(long);
      await field('code').fill('007');
      await field('id').fill('12345678901234567890123');
      t.match(await warnings(), [/stored as 7, because/, /stored as 1\.2345678901234568e\+22,/]);
      await finish('Add');
      t.equal(await inSql("SELECT untyped || ' ' || code FROM codes"), `${long} 7`);
      await click('Edit row 1');
      await field('code').fill('008');
      t.strictSame(await warnings(), ['This will be stored as 8.']);
      await finish('Save');

      await goTo('databases', 'shop', 'anything');
      await page.getByText('There are no rows yet.').waitFor();
      await click('Add row');
      await field('v').fill('007');
      t.strictSame(await warnings(), []);
      await finish('Add');
      t.equal(await inSql('SELECT v FROM anything'), '007');
    });

    await t.test('editing text preserves its line endings', async (t) => {
      await database.exec(`CREATE TABLE lines (body TEXT);
        INSERT INTO lines VALUES ('a' || char(13, 10) || 'b' || char(10) || 'c' || char(13) || 'd')`);
      await goTo('databases', 'shop', 'lines');
      await page.getByText('1–1 of 1', { exact: true }).waitFor();
      await click('Edit row 1');
      await page.getByText('This text has mixed line endings.').waitFor();
      for (const key of ['Control+End', 'z', 'Control+Home', 'x', 'Enter', 'y'])
        await field('body').press(key);
      await finish('Save');
      t.equal(await inSql('SELECT body FROM lines'), 'x\nya\r\nb\nc\rdz');
    });

    await t.test('search ignores case in any alphabet, and has no wildcards', async () => {
      await database.exec(`CREATE TABLE words (word);
        INSERT INTO words VALUES ('Äpfel'), ('МОСКВА'), ('οδός'), ('İstanbul'), ('a*[b]?'), ('axb'),
          ('x' || char(0) || 'Tail'), (1234), (NULL)`);
      await goTo('databases', 'shop', 'words');
      for (const [search, found] of [
        ['äPF', 'Äpfel'],
        ['москва', 'МОСКВА'],
        ['ΟΔΌΣ', 'οδός'],
        ['istanbul', 'İstanbul'],
        ['A*', 'a*[b]?'],
        ['tail', 'x␀Tail'],
        ['[B]?', 'a*[b]?'],
        ['23', '1234'],
        ['İS', 'İstanbul'],
      ]) {
        await page.getByLabel('Search all columns').fill(search);
        await shows(found);
        await page.getByText('1–1 of 1', { exact: true }).waitFor();
      }
    });

    await t.test(
      'a big table has an exact count and a last page, and confirms a new row',
      async (t) => {
        await database.exec(`CREATE TABLE big (id INTEGER PRIMARY KEY, n);
        INSERT INTO big SELECT value, -value FROM generate_series(1, 12345)`);
        await goTo('databases', 'shop', 'big');
        await page.getByText('1–50 of 12,345').waitFor();
        await click('Add row');
        await field('n').fill('5');
        await finish('Add');
        await page.getByText('Added a row with id 12346.').waitFor();
        await page.getByText('1–50 of 12,346').waitFor();
        await click('Open it');
        t.equal(await field('n').inputValue(), '5');
        await finish('Cancel');
        await click('Last');
        await page.getByText('12,301–12,346 of 12,346').waitFor();
        await page.getByTitle('n', { exact: true }).click();
        await shows('12345|-12345');
        await click('Last');
        await shows('45|-45', '44|-44');
        await page.getByLabel('Page number').fill('3');
        await page.keyboard.press('Enter');
        await shows('12245|-12245');
      },
    );

    await t.test('a new row is confirmed by its key, and an ignored one is not', async () => {
      await database.exec(`CREATE TABLE pairs (a TEXT, b INT DEFAULT 2,
        PRIMARY KEY (b, a) ON CONFLICT IGNORE) WITHOUT ROWID`);
      await goTo('databases', 'shop', 'pairs');
      await page.getByText('There are no rows yet.').waitFor();
      for (const outcome of ['Added a row with a x, b 2.', 'ignored this change']) {
        await click('Add row');
        await field('a').fill('x');
        await click('Add');
        await page.getByText(outcome).waitFor();
      }
      await finish('Cancel');
    });

    await t.test('shadow tables are folded under their virtual table', async (t) => {
      await database.exec(`CREATE VIRTUAL TABLE my_docs USING fts5(body);
        CREATE TABLE my_docs_archive (body);
        CREATE VIEW broken AS SELECT * FROM missing`);
      await goTo('databases', 'shop');
      const names = () => page.getByRole('link', { name: /^my_docs/ }).allTextContents();
      await page.getByRole('link', { name: 'broken' }).waitFor();
      t.strictSame(await names(), ['my_docs', 'my_docs_archive']);
      await click('5 shadow tables');
      await page.getByRole('link', { name: 'my_docs_data' }).waitFor();
      const suffixes = ['', '_config', '_content', '_data', '_docsize', '_idx', '_archive'];
      t.strictSame(
        await names(),
        suffixes.map((suffix) => `my_docs${suffix}`),
      );
      await page.getByRole('link', { name: 'my_docs', exact: true }).click();
      await click('Add row');
      await field('body').fill('hello');
      await finish('Add');
      await page.getByText('Added a row with rowid 1.').waitFor();
      await click('Open it');
      t.equal(await field('body').inputValue(), 'hello');
      await finish('Cancel');
    });

    await t.test('a view, and a viewer who may only read, get no editor', async (t) => {
      await goTo('databases', 'shop', 'few');
      await page.getByText('Views are read-only.').waitFor();
      const json = { name: 'reader', mayChange: false, mayCreate: false, mayWrite: false };
      await page.route('**/api/me?*', (route) => route.fulfill({ json }));
      await goTo('databases', 'shop', 'orders');
      await page.getByText('You have read-only access.').waitFor();
      await click('View row 1');
      t.notOk(await field('item').isEditable());
      t.equal(await page.getByRole('button', { name: /^(Add row|Save|Delete)$/ }).count(), 0);
      await finish('Close');
      await page.unroute('**/api/me?*');
    });

    await t.test('a database is created, imported and downloaded, and its URLs work', async (t) => {
      const file = join(await temporaryDirectory(t), 'my notes.sqlite');
      sqlite(file, "CREATE TABLE notes (text); INSERT INTO notes VALUES ('imported')");
      await goTo('databases');
      await click('New database');
      await field('Name').fill('shop');
      await click('Create');
      await page.getByText('the database "shop" already exists').waitFor();
      await field('Name').fill('empty');
      await finish('Create');
      await page.getByText('This database has no tables').waitFor();
      await click('Import…');
      await field('File').setInputFiles(file);
      await page.getByLabel('name to confirm').fill('empty');
      await finish('Replace');
      await page.getByRole('link', { name: 'notes' }).waitFor();

      await goTo('databases');
      await click('Import…');
      await field('File').setInputFiles(file);
      await finish('Import');
      await page.getByRole('heading', { name: 'my notes' }).waitFor();
      const download = page.waitForEvent('download');
      await page.getByRole('link', { name: 'Download', exact: true }).click();
      t.equal(contentOfFile(await (await download).path()), contentOfFile(file));

      await click('Connect…');
      // A button says "Copied" for only two seconds, so record the labels as they change.
      await page.evaluate(`window.labels = [];
        new MutationObserver((changes) => labels.push(...changes.map(({ target }) => target.ariaLabel)))
          .observe(document.body, { subtree: true, attributeFilter: ['aria-label'] })`);
      const copied = async (client) => {
        await click(`Copy: ${client}`);
        await until(
          async () => (await page.evaluate('window.labels')).includes(`Copied: ${client}`),
          () => `the button for ${client} says "Copied"`,
        );
        return page.evaluate('navigator.clipboard.readText()');
      };
      const imported = await connect(await copied('@dqlited/client'));
      t.teardown(() => imported.close());
      t.equal(await imported.query('SELECT text FROM notes').value(), 'imported');
      const request = { method: 'POST', body: 'SELECT text FROM notes' };
      const response = await fetch(await copied('libSQL, Drizzle, Prisma'), request);
      t.strictSame(await response.json(), [{ text: 'imported' }]);
      await finish('Close');
    });

    await t.test('the grid says when it is not current, and recovers by itself', async () => {
      await goTo('databases', 'shop', 'orders');
      await shows('1|mine|5.0|10.0');
      await follower.process.kill();
      await page.getByText('Not current').waitFor();
      await database.exec('DELETE FROM orders WHERE id = 1');
      await cluster.start(follower);
      await shows('3|item 3|3|6');
      await page.getByText('Live', { exact: true }).waitFor();
    });

    await t.test('missing heartbeats end "Live", and the next one restores it', async (t) => {
      // Open a page whose clock the test controls, and whose live-query stream the test can silence
      // by setting `window.isMuted`.
      const driven = await browser.newPage();
      t.teardown(() => driven.close());
      driven.setDefaultTimeout(90_000);
      await driven.clock.install();
      await driven.addInitScript(`const realFetch = fetch;
        window.fetch = async (path, init) => {
          const response = await realFetch(path, init);
          if (!path.includes('/live?') || !response.ok) return response;
          const transform = (chunk, out) => window.isMuted || out.enqueue(chunk);
          return new Response(response.body.pipeThrough(new TransformStream({ transform })), response);
        };`);
      await driven.goto(`http://${leader.address}/#/databases/shop/orders`);
      await driven.getByText('Live', { exact: true }).waitFor();
      await driven.evaluate('window.isMuted = true');
      await driven.clock.runFor(2500);
      await driven.getByText('The server has stopped confirming these rows.').waitFor();
      t.equal(await driven.locator('.table-page .state').innerText(), 'Not current');
      await driven.evaluate('window.isMuted = false');
      await driven.getByText('Live', { exact: true }).waitFor();
    });

    await t.test(
      'lost servers are listed as conditions, and nothing is live without a leader',
      async (t) => {
        const [first, second] = cluster.nodes.filter((node) => node !== follower);
        const conditions = page.getByRole('list', { name: 'Conditions' });
        await goTo('');
        await first.process.kill();
        await conditions.getByText('warning · no_spare_voter').waitFor();
        await conditions.getByText(`Next step: ${first.address} is not responding`).waitFor();
        await goTo('databases', 'shop', 'orders');
        await page.getByText('Live', { exact: true }).waitFor();
        await second.process.kill();
        // Read both status labels in one call, so that they come from the same rendering of the
        // page.
        let labels: string[] = [];
        await until(
          async () => {
            labels = await page.locator('.state').allTextContents();
            return labels[0] === 'No leader';
          },
          () => `the header says "No leader", not "${labels[0]}"`,
        );
        t.equal(labels[1], 'Not current');
        await goTo('');
        await conditions.getByText('critical · no_leader').waitFor();

        const url = `http://${follower.address}/v1/namespaces/late/create`;
        const creation = fetch(url, { method: 'POST' });
        await goTo('databases');
        await page.getByRole('alert').getByText('No leader.').waitFor();
        t.match(await (await creation).json(), { code: 'NO_LEADER' });
      },
    );
  },
);

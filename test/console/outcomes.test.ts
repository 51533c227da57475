// Plan: long

import { readFileSync } from 'node:fs';
import { strFromU8, unzipSync } from 'fflate';
import t from 'tap';
import { Databases } from '../../src/admin/databases.ts';
import { LeaderAccess } from '../../src/admin/leader-access.ts';
import { connect } from '../../src/client/index.ts';
import { dialWithNode } from '../../src/wire/socket.ts';
import { browserProgram } from '../suites/interop/tools.ts';
import { browserFor } from '../support/browser.ts';
import { dqlited } from '../support/command-line.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { isNightly } from '../support/settings.ts';
import { TestCluster } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';
import { cells, click, downloadedFile, editor, goTo, run, type } from './console-page.ts';

t.setTimeout(900_000);

/** Returns the cells of a workbook's sheet: a string for text, and a number otherwise. */
function cellsOfWorkbook(path: string): (string | number)[] {
  const files = unzipSync(readFileSync(path));
  const matches = (name: string, pattern: RegExp) => [...strFromU8(files[name]).matchAll(pattern)];
  const texts = matches('xl/sharedStrings.xml', /<t[^>]*>([^<]*)/g).map(([, text]) => text);
  return matches('xl/worksheets/sheet1.xml', /<c ([^>]*)><v>([^<]*)/g).map(
    ([, attributes, value]) =>
      attributes.includes('t="s"') ? texts[Number(value)] : Number(value),
  );
}

t.test('what the console reports', { skip: browserProgram().missing ?? false }, async (t) => {
  const archive = await temporaryDirectory(t);
  const cluster = await TestCluster.of(t, 3, ['--backup-to', archive]);
  const leader = await cluster.leader();
  const [follower = leader] = cluster.nodes.filter((node) => node !== leader);
  const database = await connect({ servers: cluster.addresses, database: 'shop' });
  t.teardown(() => database.close());
  await database.exec('CREATE TABLE items (id INTEGER PRIMARY KEY, v)');
  const stored = () => database.query('SELECT group_concat(v) FROM items').value();
  const ask = async (path: string, method = 'GET', body?: string) =>
    (await fetch(`http://${follower.address}${path}`, { method, body })).json();
  const set = (name: string, value: string) =>
    ask('/v1/namespaces/shop/settings', 'POST', JSON.stringify({ [name]: value }));
  const browser = await browserFor(t);
  const page = await browser.newPage();
  page.setDefaultTimeout(90_000);
  page.on('pageerror', (error) => t.fail(error.message));
  await page.goto(`http://${follower.address}/`);
  const dialog = page.getByRole('dialog');
  const alert = (text: string | RegExp) =>
    page.getByRole('alert').getByText(text).first().waitFor();
  t.beforeEach(async (child) => {
    child.setTimeout(300_000);
    await database.exec("DELETE FROM items; INSERT INTO items VALUES (1, 'old')");
    await goTo(page, 'members');
    await page.getByRole('heading', { name: 'Members' }).waitFor();
    await goTo(page, 'sql/shop');
  });

  await t.test('typing gives the text that was typed, and Tab completes', async (t) => {
    const offers = page.locator('.cm-completionLabel');
    const text = () => editor(page).innerText();
    await editor(page).pressSequentially('SELECT ind');
    await offers.getByText('INDEX', { exact: true }).waitFor();
    t.strictSame(
      (await offers.allInnerTexts()).filter((word) => word === 'INDICATOR'),
      [],
    );
    await page.keyboard.type('\n(\n1\n) FR');
    await offers.getByText('FROM', { exact: true }).waitFor();
    await page.keyboard.press('Tab');
    t.equal(await text(), 'SELECT ind\n(\n1\n) FROM');
  });

  await t.test('Enter adds a line break and nothing else', async (t) => {
    await type(page, "  INSERT INTO items VALUES (2, 'a  b");
    for (const key of ['ArrowLeft', 'ArrowLeft', 'Enter', 'End', 'Shift+Enter'])
      await page.keyboard.press(key);
    await page.keyboard.type("c')");
    await click(page, 'Run');
    await page.getByText('1 row changed. Committed.').waitFor();
    t.equal(await stored(), 'old,a \n b\nc');
  });

  await t.test('no list of completions opens on a finished word', async (t) => {
    await database.exec('CREATE TABLE tab (id, name, desc_text)');
    t.teardown(() => database.exec('DROP TABLE tab'));
    const typing = await browser.newPage();
    t.teardown(() => typing.close());
    typing.setDefaultTimeout(90_000);
    await typing.clock.install();
    await typing.goto(`http://${follower.address}/#/sql/shop`);
    const offersFor = async (word: string) => {
      await type(typing, 'SELECT id, ');
      for (const letter of word) {
        await typing.keyboard.type(letter);
        // The list opens after a delay.
        await typing.clock.runFor(300);
      }
      return typing.locator('.cm-completionLabel').allInnerTexts();
    };
    await until(
      async () => (await offersFor('ta')).includes('tab'),
      () => 'the editor knows the tables',
    );
    for (const word of ['name', 'tab', 'AS', 'tab.id', 'größe'])
      t.strictSame(await offersFor(word), [], word);
    t.strictSame(await offersFor('tab.desc_'), ['desc_text'], 'but it opens again after one');
    await offersFor('name');
    for (const key of ['ArrowDown', 'End', 'Enter']) await typing.keyboard.press(key);
    t.strictSame(await typing.locator('.cm-line').allTextContents(), ['SELECT id, name', '']);
  });

  await t.test('the page tells what triggers changed, and why there is no plan', async (t) => {
    await database.exec(`CREATE VIEW twice AS SELECT v FROM items; CREATE TABLE source (v);
      CREATE TRIGGER doubled INSTEAD OF INSERT ON twice BEGIN
        INSERT INTO items (v) VALUES (new.v), (new.v);
      END;
      CREATE TRIGGER copied AFTER INSERT ON source BEGIN INSERT INTO twice VALUES (new.v); END`);
    await run(
      page,
      "INSERT INTO twice VALUES ('a')",
      '2 rows changed indirectly, such as by triggers.',
    );
    await run(page, "INSERT INTO source VALUES ('b')", '1 row changed, and 2 more indirectly.');
    await database.exec('DROP TABLE source; DROP VIEW twice');
    await type(page, 'DELETE FROM items; INSERT INTO items VALUES (9, 9)');
    await click(page, 'Explain');
    await page.getByText(/^Line 1: .*delete all rows at once.*was not run/).waitFor();
    await page.getByText(/^Line 1: .*searches no table/).waitFor();
    t.equal(await page.locator('.result').count(), 0);
    t.equal(await stored(), 'old,a,a,b,b');
  });

  await t.test("a long script's results come in pages", async (t) => {
    const count = isNightly ? 20_000 : 1000;
    const updates = 'UPDATE items SET v = v + 1;\n'.repeat(count - 3);
    await run(page, `BEGIN;\n${updates}COMMIT;\nSELECT v FROM items`, 'Began a transaction.');
    t.equal(await page.getByText(/^Line \d+:/).count(), 100);
    await click(page, 'Last');
    await page.getByText(`Line ${count - 1}: Committed the transaction.`).waitFor();
    t.strictSame(await cells(page), [String(count - 3)]);
    await type(page, 'SELECT 1');
  });

  await t.test("a double click on a dialog's button only closes the dialog", async (t) => {
    await database.exec(`INSERT INTO items SELECT value, printf('%.*c', 150, 'x') FROM generate_series(2, 50);
      ALTER TABLE items ADD w AS (v); ALTER TABLE items ADD x AS (v)`);
    t.teardown(() => database.exec('ALTER TABLE items DROP w; ALTER TABLE items DROP x'));
    await goTo(page, 'databases/shop/items');
    await click(page, 'Schema');
    for (const steps of [['Cancel'], ['Delete', 'Delete row']]) {
      await click(page, 'Edit row 1');
      for (const step of steps) await click(page, step);
      await page.locator('dialog').first().waitFor({ state: 'detached' });
      t.equal(await page.locator('.cell:hover').count(), 1, 'a row is under the pointer');
      await page.evaluate(
        "window.reads = 0; window.realFetch ??= fetch; fetch = (path, init) => (reads += path.endsWith('/pipeline'), realFetch(path, init)); 0",
      );
      await page.mouse.down({ clickCount: 2 });
      await page.mouse.up({ clickCount: 2 });
      t.equal(await page.evaluate('reads'), 0, 'and it is not opened');
    }
    await page.locator('.cell').first().dblclick();
    await click(page, 'Cancel');
    t.equal(await database.query('SELECT count(*) FROM items').value(), 49);
  });

  await t.test('spaces around a value are ignored, and a correction ends its error', async (t) => {
    t.teardown(() => set('max-size', 'default'));
    await database.exec("INSERT INTO items VALUES (137, 'sought')");
    await goTo(page, 'databases/shop/items');
    await page.getByLabel('Search all columns').fill('137 ');
    await page.getByText('1–1 of 1').waitFor();
    await goTo(page, 'databases/shop');
    await page.getByTitle('Change max-size').click();
    await dialog.getByLabel('Value').fill('huge');
    await click(page, 'Save');
    await alert('max-size is unlimited or');
    await dialog.getByLabel('Value').fill(' 1.5GB ');
    await dialog.getByRole('alert').waitFor({ state: 'detached' });
    await click(page, 'Save');
    await page.getByText(/ % of 1.5 GB/).waitFor();
  });

  await t.test('the filter of Statements still names its database after a drop', async (t) => {
    await ask('/brief', 'POST', 'CREATE TABLE t (v)');
    await goTo(page, 'activity');
    const filter = page.getByRole('combobox', { name: 'Database' });
    await filter.selectOption('brief');
    await ask('/v1/namespaces/brief', 'DELETE');
    await ask('/v1/namespaces/later/create', 'POST');
    await filter.getByText('later').waitFor({ state: 'attached' });
    t.equal(await filter.inputValue(), 'brief');
  });

  await t.test('a text that is too large to store replaces the selection', async (t) => {
    await type(page, 'DELETE FROM items');
    await page.keyboard.press('Control+a');
    await editor(page).evaluate((element) => {
      const clipboardData = new DataTransfer();
      clipboardData.setData(
        'text/plain',
        `${`/*${'x'.repeat(996)}*/\n`.repeat(6000)}SELECT 'pasted'`,
      );
      element.dispatchEvent(new ClipboardEvent('paste', { clipboardData }));
    });
    await click(page, /^Run/);
    await page.getByRole('cell', { name: 'pasted' }).waitFor();
    await page.getByText('a reload will discard it').waitFor();
    t.equal(await stored(), 'old');
    await page.reload();
    t.notMatch(await editor(page).innerText(), 'DELETE');
  });

  await t.test('Run again repeats an Explain as an Explain', async (t) => {
    await type(page, 'PRAGMA foreign_keys = ON; DELETE FROM items WHERE id = 1');
    await page.route('**/pipeline', (route) =>
      route.request().postData()?.includes('EXPLAIN') ? route.abort() : route.continue(),
    );
    await click(page, 'Explain');
    await alert('outcome is unknown');
    await page.unrouteAll();
    await click(page, 'Explain');
    await click(page, 'Run again');
    await page.getByRole('cell', { name: /^SEARCH items/ }).waitFor();
    t.equal(await stored(), 'old');
  });

  await t.test("a selection's lines are numbered as in the editor", async (t) => {
    await type(page, "SELECT 1;\nSELECT 2;\nUPDATE items SET v = 'new';\nSELECT 4;\nSELECT nope");
    for (const key of ['Shift+ArrowUp', 'Shift+ArrowUp', 'Shift+Home'])
      await page.keyboard.press(key);
    await click(page, 'Run selection');
    await alert('Statement 3 of 3, line 5: no such column: nope');
    await page.getByText('Line 3: 1 row changed. Committed.').waitFor();
    t.equal(await page.locator('.cm-lineNumbers > :last-child').innerText(), '5');
  });

  await t.test('the page tells what lasted', async (t) => {
    await run(page, 'PRAGMA foreign_keys=OFF', /PRAGMA foreign_keys.*lasted only for this run/);
    await run(page, 'CREATE TEMP TABLE brief (v)', 'the temporary tables lasted only for this run');
    const insert = "INTO items VALUES (2, 'a'), (3, 'b'), (1, 'c')";
    await run(page, `SELECT 1; INSERT ${insert}`, 'UNIQUE constraint failed: items.id. The script');
    await run(
      page,
      `BEGIN; INSERT OR FAIL ${insert}`,
      'items.id. The script stopped there, and its',
    );
    t.equal(await stored(), 'old');
    await run(page, `INSERT OR FAIL ${insert}`, 'was committed: 2 rows, not counting');
    t.equal(await stored(), 'old,a,b');
    await run(
      page,
      'DELETE FROM items WHERE id > 1; SELECT nope',
      'nope. The script stopped there.',
    );
    const script = [
      ['BEGIN', 'Began a transaction.'],
      ['DELETE FROM items', '1 row changed. Rolled back.'],
      ['ROLLBACK', 'Rolled back the transaction.'],
      ['SAVEPOINT a', 'Began a transaction.'],
      ["INSERT INTO items VALUES (2, 'kept')", '1 row changed.'],
      ['PRAGMA foreign_keys = OFF', 'This has no effect inside a transaction.'],
      ['SAVEPOINT b', 'Done.'],
      ['DELETE FROM items', '2 rows changed. Rolled back.'],
      ['ROLLBACK TO b', 'Done.'],
      ['RELEASE a', 'Committed the transaction.'],
      ['PRAGMA user_version = 3', 'Committed.'],
      ['BEGIN', 'Began a transaction.'],
      ['UPDATE items SET v = 0', '2 rows changed. Rolled back.'],
    ];
    const failing = "INSERT OR ROLLBACK INTO items VALUES (1, 'c')";
    await run(page, [...script.map(([sql]) => sql), failing].join(';\n'), 'Statement 14 of 14');
    t.strictSame(
      await page.getByText(/^Line \d+:/).allInnerTexts(),
      script.map(([, said], at) => `Line ${at + 1}: ${said}`),
    );
    t.equal(await stored(), 'old,kept');
  });

  await t.test('the page tells what a failed statement has kept through triggers', async (t) => {
    await database.exec(`CREATE TABLE guarded (v); CREATE VIEW entry AS SELECT id FROM items;
      CREATE TRIGGER guard BEFORE INSERT ON guarded BEGIN
        INSERT INTO items (v) VALUES (new.v);
        SELECT iif(new.v = 'kept', RAISE(FAIL, 'failed'), RAISE(ABORT, 'aborted'));
      END;
      CREATE TRIGGER enter INSTEAD OF INSERT ON entry BEGIN
        INSERT INTO items VALUES (new.id, 'entered');
      END`);
    const kept = 'Whatever SQLite kept of this statement was committed: 0 rows, not counting';
    await run(page, "INSERT INTO guarded VALUES ('lost')", /aborted\.$/);
    await run(page, "BEGIN; INSERT INTO guarded VALUES ('kept')", 'failed. The script stopped');
    t.equal(await stored(), 'old');
    await run(page, "INSERT INTO guarded VALUES ('kept')", `failed. ${kept}`);
    await run(page, 'INSERT OR FAIL INTO entry VALUES (7), (1)', `items.id. ${kept}`);
    t.equal(await stored(), 'old,kept,entered');
    await database.exec('DROP TABLE guarded; DROP VIEW entry');
  });

  await t.test('a failed statement that SQLite undoes commits nothing', async (t) => {
    // The server remembers an earlier PRAGMA foreign_keys=OFF for DROP TABLE.
    await run(page, 'PRAGMA foreign_keys=ON', 'Done.');
    for (const timing of ['', 'DEFERRABLE INITIALLY DEFERRED']) {
      await database.exec(`CREATE TABLE parent (id INTEGER PRIMARY KEY, v);
        CREATE TABLE child (id REFERENCES parent ${timing});
        INSERT INTO parent VALUES (1, 1), (2, NULL); INSERT INTO child VALUES (1)`);
      const failing = [
        'DROP TABLE parent',
        'DELETE FROM parent',
        'ALTER TABLE parent ALTER COLUMN v TO v NOT NULL',
        ...(timing === '' ? [] : ['INSERT INTO child VALUES (9) RETURNING id']),
      ];
      for (const sql of failing) {
        await run(page, `SELECT 1;\n${sql}`, /Statement 2 of 2.*The script stopped there/);
        t.equal(await page.getByText(/committed/i).count(), 0, `${sql} ${timing}`);
        await run(page, 'SELECT 1000 + count(*) FROM parent, child', '1002');
      }
      await database.exec('DROP TABLE child; DROP TABLE parent');
    }
  });

  await t.test('an error names its own line, and an Explain commits nothing', async (t) => {
    await run(page, "SELECT 1;\nSELECT 'ééé',\nv,\nnope\nFROM items", 'line 4: no such column');
    await run(page, 'SELECT 1;\nEXPLAIN QUERY PLAN PRAGMA user_version = 5;\nSELECT 9', '9');
    await page.getByRole('cell', { name: '9' }).waitFor();
    t.equal(await page.getByText('Committed.').count(), 0);
  });

  await t.test('in the first download, text is text', async (t) => {
    const texts = ['=1+1', '10:30 AM', '1-Mar', '007', 'constructor', ''];
    const values = [
      ...texts.map((text) => `'${text}'`),
      "char(1) || '_x0041_'",
      '-5',
      '1.5',
      '9007199254740993',
    ];
    // The sheet is large enough to be compressed in a worker.
    const many = 'SELECT value FROM generate_series(1, 5000)';
    await run(
      page,
      `SELECT column1 AS "=v" FROM (VALUES (${values.join('), (')})) UNION ALL ${many}`,
      '5,010 rows',
    );
    const first = await page.locator('.result .buttons button').first().innerText();
    const sheet = cellsOfWorkbook(await downloadedFile(page, first));
    t.strictSame(sheet.slice(0, 11), [
      '=v',
      ...texts,
      '_x0001__x005F_x0041_',
      -5,
      1.5,
      '9007199254740993',
    ]);
    t.equal(sheet.at(-1), 5000);
    await run(page, "SELECT printf('%.*c', 40000, 'x') AS long", '1 row');
    await click(page, first);
    await alert('at most 32,767 characters');
  });

  await t.test('the flags that the page names read a download back', async (t) => {
    const query =
      "SELECT 'Ann' AS a, x'00ff' AS b UNION ALL SELECT '', x'01' UNION ALL SELECT NULL, NULL";
    await run(page, query, '3 rows');
    for (const [title, table, shown, flags] of [
      ['CSV for programs', 'from_csv', "--null ''", ['--null', '']],
      ['JSON', 'from_json', '--blobs base64', ['--blobs', 'base64']],
    ] as const) {
      const file = await downloadedFile(page, title);
      await page.getByText(shown).waitFor();
      await dqlited(['import', 'shop', file, '--table', table, ...flags, '-s', leader.address]);
      const rows = `SELECT group_concat(quote(a) || quote(b), ' ') FROM ${table}`;
      t.equal(await database.query(rows).value(), "'Ann'X'00FF' ''X'01' NULLNULL");
    }
  });

  await t.test("only Overwrite replaces another client's change", async (t) => {
    await goTo(page, 'databases/shop/items');
    await click(page, 'Edit row 1');
    const field = dialog.getByLabel('v', { exact: true });
    await field.fill('mine');
    await database.exec("UPDATE items SET v = 'theirs'");
    await page.getByRole('button', { name: 'Save' }).dblclick();
    await dialog.getByText('Now in the database: theirs').waitFor();
    await database.exec("UPDATE items SET v = 'newer'");
    await field.press('Enter');
    await dialog.getByText('Now in the database: newer').waitFor();
    await click(page, 'Delete');
    await database.exec("UPDATE items SET v = 'newest'");
    for (let i = 0; i < 2; i++) {
      await click(page, 'Delete row');
      await alert('Cancel to see the new values');
    }
    await dialog.last().getByRole('button', { name: 'Cancel' }).click();
    t.equal(await stored(), 'newest');
    await click(page, 'Overwrite');
    await dialog.waitFor({ state: 'detached' });
    t.equal(await stored(), 'mine');
  });

  await t.test('Activity shows the import of a file', async (t) => {
    const response = await fetch(`http://${leader.address}/v1/namespaces/shop/file`);
    const file = Buffer.from(await response.arrayBuffer());
    await goTo(page, 'activity');
    const row = page.getByRole('row', { name: /imported import of a file/ });
    async function* pages() {
      yield file.subarray(0, 4096);
      yield file.subarray(4096, 8192);
      await row.waitFor();
      yield file.subarray(8192);
    }
    const signal = AbortSignal.timeout(120_000);
    const databases = new Databases(
      new LeaderAccess([leader.address], dialWithNode, signal, 60_000),
    );
    await databases.load('imported', { pageCount: file.length / 4096, pages }, 'nothing');
    await row.waitFor({ state: 'detached' });
    t.pass();
  });

  await t.test('a size is shown in the unit of max-size', async (t) => {
    await ask('/imported', 'POST', 'CREATE TABLE big AS SELECT zeroblob(1000000)');
    await ask('/v1/namespaces/imported/settings', 'POST', '{"max-size":"1MB"}');
    const { sizeBytes } = await ask('/v1/namespaces/imported/stats');
    await goTo(page, 'databases/imported');
    await page.getByText(/ % of 1.0 MB/).waitFor();
    t.match(await page.locator('.usage').innerText(), new RegExp(`Size\\s+${sizeBytes / 1024} kB`));
  });

  await t.test('a replacement, a new member and a timeout are confirmed', async (t) => {
    await goTo(page, 'databases/shop');
    await click(page, 'Import…');
    const empty = { name: 'a.db', mimeType: 'application/vnd.sqlite3', buffer: Buffer.alloc(0) };
    await dialog.getByLabel('File', { exact: true }).setInputFiles(empty);
    await dialog.getByLabel('name to confirm').fill('shops');
    await click(page, 'Replace');
    await alert('That is not its name.');
    await click(page, 'Cancel');

    await goTo(page, 'members');
    await page.getByLabel('ID', { exact: true }).fill('9');
    await page.getByLabel('Address').fill('nonsense');
    await click(page, 'Add…');
    await click(page, 'Add server');
    await alert('a host and a port');
    await click(page, 'Cancel');
    t.equal((await cluster.status(leader)).servers.length, 3);

    await goTo(page, 'server');
    await page.getByTitle('Change busy-timeout').getByText('5000 ms').click();
    await dialog.getByLabel('Value').fill('7');
    await click(page, 'Save');
    await alert('Add a unit');
    await dialog.getByLabel('Value').fill('7 s');
    await click(page, 'Save');
    await page.getByTitle('Change busy-timeout').getByText('7000 ms').waitFor();
  });

  await t.test('a taken name and a suspension are explained', async (t) => {
    t.teardown(() => set('access', 'default'));
    await set('access', 'read-only');
    await run(
      page,
      'DELETE FROM items',
      'the access setting is read-only, so clients may only read',
    );
    await goTo(page, 'databases');
    await click(page, 'New database');
    await dialog.getByLabel('Name').fill('shop');
    await click(page, 'Create');
    await alert('choose another name');
    await click(page, 'Cancel');
    await set('access', 'none');
    await goTo(page, 'databases/shop');
    const started = page.waitForEvent('download');
    await page.getByRole('link', { name: 'Download as SQL' }).click();
    t.match(readFileSync(await (await started).path(), 'utf8'), /'old'.*COMMIT/s);
    t.match(
      await ask('/shop', 'POST', 'DELETE FROM items'),
      { message: /suspended/ },
      "the dump's session serves nobody else",
    );
  });

  await t.test('after a failover during a write, the page tells what is known', async (t) => {
    const insert = 'INSERT INTO items (v)';
    const endless = 'SELECT count(*) FROM generate_series(1, 1e18)';
    await type(
      page,
      `${insert} VALUES ('before');\n${insert} ${endless};\n${insert} VALUES ('after')`,
    );
    await click(page, 'Run');
    await until(
      async () =>
        (await cluster.status(leader)).statements.some(({ sql }) => sql?.includes(endless)),
      () => 'the second write is running',
    );
    await cluster.kill([leader]);
    await alert(/line 2: the leader was lost.*may or may not have happened/);
    await page.getByText('Line 1: 1 row changed. Committed.').waitFor();
    await click(page, 'Run');
    await dialog.getByText('may or may not have been committed').waitFor();
    await click(page, 'Cancel');
    await run(page, `${insert} VALUES ('next')`, /^1 row changed. Committed./);
    t.equal(await stored(), 'old,before,next');
    await cluster.start(leader);
  });

  await t.test('a dead server links to the others, and Save works when it returns', async (t) => {
    await goTo(page, 'databases/shop/items');
    await click(page, 'Edit row 1');
    await dialog.getByLabel('v', { exact: true }).fill('saved');
    await cluster.kill([follower]);
    await click(page, 'Save');
    await alert('outcome is unknown');
    const links = page.locator('main > .notice a');
    await links.first().waitFor();
    const others = cluster.addresses.filter((address) => address !== follower.address);
    t.strictSame((await links.allInnerTexts()).sort(), others.sort());
    await cluster.start(follower);
    await click(page, 'Save');
    await dialog.waitFor({ state: 'detached' });
    t.equal(await stored(), 'saved');
  });

  await t.test('Backups does not say that a dead server is writing', async (t) => {
    await goTo(page, 'backups');
    const sentence = await page.getByText(/\d is writing it/).innerText();
    const writer = cluster.at(/(\S+) is writing it/.exec(sentence)?.[1] ?? '');
    // Without a quorum, no other server takes over.
    const [survivor, other] = cluster.nodes.filter((node) => node !== writer);
    await page.goto(`http://${survivor.address}/#/backups`);
    await page.getByText(`${writer.address} is writing it`).waitFor();
    await cluster.kill([writer, other]);
    const isDead = page.getByText(`Its last writer was ${writer.address} (not`);
    await isDead.or(page.getByText('No server is writing it')).waitFor();
    t.pass();
  });
});

// Plan: long

import t from 'tap';
import { codeBlocksOf } from '../suites/docs/page.ts';
import { dqlited } from '../support/command-line.ts';
import { siteFor } from './site.ts';

t.setTimeout(600_000);

const site = await siteFor(t);

const examplesOf = (heading) =>
  codeBlocksOf('docs/operations/undo.md').filter(({ section }) => section === heading);

/** Removes what differs between runs: ids, times, the archive's path and the server's address. */
const normalized = (output) =>
  output
    .replace(/\d{4}-\S+Z/g, 'TIME')
    .replace(/(^|commit |undid |dqlited: |undo \w+ )\d+\b/gm, '$1ID')
    .replaceAll(site.from[1], '/mnt/backup')
    .replace(/ --servers \S+/g, '')
    .replace(/, which also lacks \S+ of the same millisecond/, '');

/** Runs a section's commands, and compares their output with the block that follows them. */
async function follow(t, heading, idOf) {
  let output = '';
  for (const { code: text, language } of examplesOf(heading)) {
    if (language === 'text') t.equal(normalized(output), normalized(text));
    output = '';
    for (const line of language === 'sh' ? text.trim().split('\n') : []) {
      const typed = line.includes('48213') ? line.replace('48213', await idOf()) : line;
      const [, command, ...words] = typed
        .replace('/mnt/backup', site.from[1])
        .replace('--since 2h', '--since 2h --min-rows 3')
        .match(/"[^"]*"|\S+/g)
        .map((word) => word.replaceAll('"', ''));
      if (command === 'history') await site.period(async () => {});
      const more = { history: [], sql: site.servers, undo: [...site.servers, '--yes'] }[command];
      const { err, out } = await dqlited([command, ...words, ...more]);
      output += out + err;
    }
  }
}

t.test('a commit is found and reversed as the page shows', async (t) => {
  const rows = ['buy tea', 'call the bank', 'water the plants'];
  await site.sql(
    'app',
    'CREATE TABLE notes (id INTEGER PRIMARY KEY, text TEXT)',
    ...rows.map((text) => `INSERT INTO notes (text) VALUES ('${text}')`),
  );
  const { id } = (await site.commits('app', 'DELETE FROM notes')).at(-1);
  await follow(t, 'Find the commit', () => id);
  await follow(t, 'Follow one row', () => id);
  await follow(t, 'Reverse it', () => id);
});

t.test('conflicts are resolved as the page shows', async (t) => {
  let id: string | undefined;
  const isMistake = ({ tables }) => tables.users?.deleted > 0;
  await follow(t, 'Resolve conflicts', async () => {
    id ??= (await site.history('shop')).find(isMistake).id;
    return id;
  });
});

t.test('a dropped column is refused as the page shows', async (t) => {
  await site.sql('app', 'CREATE TABLE users (id INTEGER PRIMARY KEY, email TEXT)');
  const { id } = (await site.commits('app', 'ALTER TABLE users DROP COLUMN email')).at(-1);
  const [{ code: refusal }] = examplesOf('Repair a table from a copy');
  t.equal(normalized((await site.undo('app', id, '--yes')).err), normalized(refusal));
});

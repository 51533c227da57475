import { seededRandom } from '../../src/base/random.ts';
import type { PastHistory } from './past-histories.ts';

const words = ['red', 'green', 'blue', 'fox', 'owl', 'running'];

/**
 * The ways to maintain an index that stores its text. `text` and `filter` are the values and the
 * condition for a row, and `updates` names one of the `updaters` below.
 */
const styles = {
  verbatim: {},
  inPlace: { updates: 'inPlace' },
  perColumn: { updates: 'perColumn' },
  filtered: { isFiltered: true },
  edges: { isFiltered: true, updates: 'edges' },
  field: { isFiltered: true, text: (row) => [`${row}.title`, `${row}.body ->> 'text'`] },
  merged: { updates: 'inPlace', text: (row) => [`${row}.title || ' ' || ${row}.body`, 'NULL'] },
  generated: { isFiltered: true, text: (row) => [`${row}.heading`, `${row}.body`] },
  reread: { isFiltered: true, rereads: true },
  // FTS5 numbers the documents, and a column holds the row's id.
  keyed: { key: 'post', isFiltered: true },
  keyedInPlace: { key: 'post', updates: 'inPlace' },
  keyedEdges: { key: 'post', isFiltered: true, updates: 'edges' },
  versioned: { isFiltered: true, updates: 'versioned' },
  textOnly: { isFiltered: true, updates: 'textOnly' },
  neverRemoved: { isFiltered: true, updates: 'neverRemoved' },
  neverAdded: { isFiltered: true, updates: 'neverAdded' },
};

/**
 * Generates a history in which triggers maintain an index with its own text, and the rows of the mistake
 * are edited afterwards, in other columns.
 */
export function ownTextHistoryOf(seed: number): PastHistory {
  const { int } = seededRandom(seed);
  const pick = (items) => items[int(0, items.length - 1)];
  const style = Object.keys(styles)[seed % Object.keys(styles).length];
  const {
    isFiltered,
    key = 'rowid',
    rereads,
    text = (row) => [`${row}.title`, `${row}.body`],
    updates = 'replacing',
  } = styles[style];

  const into = `INSERT INTO search (${key}, title, body)`;
  const document = `new.id, ${text('new')}`;
  const add = rereads
    ? `${into} SELECT id, title, body FROM visible WHERE id = new.id;`
    : `${into} ${isFiltered ? `SELECT ${document} WHERE new.published` : `VALUES (${document})`};`;
  const remove = `DELETE FROM search WHERE ${key} = old.id;`;
  const set = (assignments) => `UPDATE search SET ${assignments} WHERE ${key} = new.id;`;
  const setAll = set(`title = ${text('new')[0]}, body = ${text('new')[1]}`);
  const onShow = ['OF published', 'WHEN new.published AND NOT old.published', add];
  const onHide = ['OF published', 'WHEN old.published AND NOT new.published', remove];
  const onEdit = ['OF title, body', '', setAll];
  const updaters = {
    replacing: [[pick(['', 'OF title, body, published']), '', remove + add]],
    inPlace: [[pick(['', 'OF title, body']), '', setAll]],
    perColumn: ['title', 'body'].map((name) => [`OF ${name}`, '', set(`${name} = new.${name}`)]),
    edges: [onShow, onHide, onEdit],
    versioned: [
      ['', 'WHEN old.published <> new.published OR old.version <> new.version', remove + add],
    ],
    textOnly: [['OF title, body', '', remove + add]],
    neverRemoved: [[onShow[0], onShow[1], remove + add], onEdit],
    neverAdded: [onHide, onEdit],
  };
  const updating = updaters[updates].map(
    ([columns, condition, body], at) =>
      `CREATE TRIGGER edited_${at} AFTER UPDATE ${columns} ON posts ${condition} BEGIN ${body} END;`,
  );

  const phrase = () => `'${pick(words)} ${pick(words)}'`;
  const values = {
    title: () => (int(0, 5) === 0 ? 'NULL' : phrase()),
    body: () => `json_object('text', ${phrase()}, 'note', ${phrase()})`,
    published: () => pick([0, 0, 1, 'NOT published']),
    views: () => int(0, 99),
  };
  const insert = (id) =>
    `INSERT INTO posts VALUES (${id}, 0, ${values.title()}, ${values.body()}, ${pick([0, 1, 1])}, 0);`;
  const stamp = (column) =>
    updates === 'versioned' && ['title', 'body'].includes(column)
      ? `, version = ${int(1, 1e9)}`
      : '';
  const update = (column, where) =>
    `UPDATE posts SET ${column} = ${values[column]()}${stamp(column)} WHERE ${where};`;
  const some = () => pick([`id = ${int(1, 6)}`, `id < 20 AND id % 2 = ${int(0, 1)}`, 'id < 20']);
  const setup = `BEGIN;
    CREATE TABLE posts (id INTEGER PRIMARY KEY, version, title, body, published, views, heading AS (upper(title)));
    CREATE VIEW visible AS SELECT * FROM posts WHERE published;
    CREATE VIRTUAL TABLE search USING fts5 (title, body ${key === 'post' ? ', post UNINDEXED' : ''} ${pick(['', '', ', detail = column', ', columnsize = 0'])});
    CREATE TRIGGER added AFTER INSERT ON posts BEGIN ${add} END;
    CREATE TRIGGER removed AFTER DELETE ON posts BEGIN ${remove} END;
    ${updating.join(' ')}
    ${[1, 2, 3, 4, 5, 6, 20, 21].map(insert).join(' ')}
    COMMIT`;

  const column = pick(['published', 'published', ...Object.keys(values)]);
  const kind = pick(['delete', 'insert', ...Array(6).fill('update')]);
  const mistake = {
    delete: `DELETE FROM posts WHERE ${some()};`,
    insert: insert(10),
    update: update(column, some()),
  }[kind];
  const isFree = (name) => name !== column && !(stamp(name) && stamp(column));
  const other = () => pick(Object.keys(values).filter(isFree));
  const edits = Array.from({ length: kind === 'update' ? int(0, 3) : 0 }, () =>
    update(other(), some()),
  );
  const unrelated = [insert(30), 'DELETE FROM posts WHERE id = 20', update(other(), 'id = 21')];
  return {
    seed,
    style,
    key,
    mustSucceed: ['verbatim', 'inPlace', 'perColumn'].includes(style),
    earlier: [setup],
    mistake: [mistake],
    later: [...edits, ...unrelated.filter(() => int(0, 2) === 0)],
  };
}

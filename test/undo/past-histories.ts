import { seededRandom } from '../../src/base/random.ts';
import type { History } from './histories.ts';

/** A history of a database with old orphans, and with a full-text index of some style. */
export interface PastHistory extends History {
  readonly style: string;
  /** Whether plain triggers keep the index equal to its table, so that the undo must not refuse. */
  readonly mustSucceed: boolean;
  /** The column of the index that identifies a document, if not the rowid. */
  readonly key?: string;
}

const words = ['red', 'green', 'blue', 'fox', 'owl', 'running'];

const columns = (row) => `${row}.title, ${row}.body`;

/** The ways to maintain the index. `text` and `filter` are the values and the condition for a row. */
const styles = {
  verbatim: {},
  filtered: { filter: (row) => `${row}.published` },
  field: { text: (row) => `${row}.title, ${row}.body ->> 'text'` },
  both: {
    text: (row) => `replace(${row}.title, 'fox', 'dog'), ${row}.body ->> 'text'`,
    filter: (row) => `${row}.published AND ${row}.title NOT LIKE '%owl%'`,
  },
  swapped: { text: (row) => `${row}.body, ${row}.title` },
  // The index has a column's default where the row has NULL.
  defaulted: { text: (row) => `coalesce(${row}.title, 'owl'), ${row}.body` },
  view: { content: 'visible', filter: (row) => `${row}.published` },
  // The older rows were never indexed.
  incomplete: { isLate: true },
  // The delete trigger forgets the filter, and so makes FTS5 miscount its documents.
  careless: { filter: (row) => (row === 'new' ? 'new.published' : '1') },
  // The triggers are missing during the mistake, as in a migration.
  bypassed: { isBypassed: true },
  bypassedField: { isBypassed: true, text: (row) => `${row}.title, ${row}.body ->> 'text'` },
  // The statements write to the index themselves.
  manual: { isManual: true },
  manualField: { isManual: true, text: (row) => `${row}.title, ${row}.body ->> 'text'` },
};

/**
 * Generates the history with this seed. The later steps never depend on the mistake, so the undo must
 * give the history without it. They write to rows from 20 on, or to a column that the mistake left.
 */
export function pastHistoryOf(seed: number): PastHistory {
  const { int } = seededRandom(seed);
  const pick = (items) => items[int(0, items.length - 1)];
  const style = Object.keys(styles)[seed % Object.keys(styles).length];
  const { content = 'posts', filter, isBypassed, isLate, isManual, text = columns } = styles[style];
  const phrase = () => `'${pick(words)} ${pick(words)}'`;
  const values = {
    title: () => (int(0, 5) === 0 ? 'NULL' : phrase()),
    body: () => `json_object('text', ${phrase()}, 'note', ${phrase()})`,
    published: () => pick([0, 1, 1]),
    views: () => int(0, 99),
    slug: () => `id + ${100 * int(1, 9)}`,
  };
  const source = (row, from = '') =>
    filter || from
      ? `SELECT {} ${row}.id, ${text(row)} ${from || `WHERE ${filter(row)}`}`
      : `VALUES ({} ${row}.id, ${text(row)})`;
  const add = (row, from) =>
    `INSERT INTO search (rowid, title, body) ${source(row, from).replace('{}', '')}`;
  const remove = (row, from) =>
    `INSERT INTO search (search, rowid, title, body) ${source(row, from).replace('{}', "'delete',")}`;
  const audit = pick(['', 'UPDATE totals SET count = count + 1 WHERE old.id < 20;']);
  const triggers = `
    CREATE TRIGGER added AFTER INSERT ON posts BEGIN ${add('new')}; END;
    CREATE TRIGGER removed ${pick(['AFTER', 'BEFORE'])} DELETE ON posts BEGIN ${audit} ${remove('old')}; END;
    CREATE TRIGGER edited AFTER UPDATE ${pick(['', 'OF id, title, body, published'])} ON posts BEGIN ${remove('old')}; ${add('new')}; END;`;
  const byHand = (write, where) =>
    isManual ? `${write('p', `FROM posts p WHERE ${where}`)};` : '';
  const insertPost = (id) =>
    `INSERT INTO posts VALUES (${id}, ${values.title()}, ${values.body()}, ${values.published()}, 0, ${id}); ${byHand(add, `id = ${id}`)}`;
  const deletePosts = (where) => `${byHand(remove, where)} DELETE FROM posts WHERE ${where};`;
  const updatePosts = (column, where) =>
    `${byHand(remove, where)} UPDATE posts SET ${column} = ${values[column]()} WHERE ${where}; ${byHand(add, where)}`;
  const some = () => pick([`id = ${int(1, 6)}`, `id < 20 AND id % 2 = ${int(0, 1)}`, 'id < 20']);

  const options = pick([
    '',
    '',
    ", tokenize = 'porter'",
    ', detail = column',
    ", prefix = '2'",
    ', columnsize = 0',
  ]);
  const action = () => pick(['ON DELETE CASCADE', 'ON DELETE SET NULL ON UPDATE CASCADE', '']);
  const list = (ids, row) => ids.map((id) => `(${row(id)})`).join();
  const ids = [1, 2, 3, 4, 5, 6];
  const hasOthers = int(0, 2) > 0;
  const setup = `BEGIN;
    CREATE TABLE totals (count); INSERT INTO totals VALUES (0);
    CREATE TABLE posts (id INTEGER PRIMARY KEY, title, body, published, views, slug UNIQUE);
    CREATE VIEW visible AS SELECT * FROM posts WHERE published;
    CREATE VIRTUAL TABLE search USING fts5 (title, body, content = ${content}, content_rowid = id${options});
    ${isLate ? insertPost(7) : ''} ${isManual ? '' : triggers}
    ${[...ids, ...(hasOthers ? [20, 21] : [])].map(insertPost).join(' ')}
    CREATE TABLE users (id INTEGER PRIMARY KEY, name TEXT COLLATE NOCASE UNIQUE);
    CREATE TABLE orders (id INTEGER PRIMARY KEY, user ${pick(['', 'TEXT', 'INT'])} REFERENCES users ${action()}, note);
    CREATE TABLE badges (id INT, kind, owner REFERENCES users (name) ${action()}, PRIMARY KEY (id, kind)) ${pick(['', 'WITHOUT ROWID'])};
    CREATE TABLE replies (id INTEGER PRIMARY KEY, parent REFERENCES replies ${action()});
    CREATE TABLE strays (id INT, parent REFERENCES dropped_long_ago);
    INSERT INTO users VALUES ${list([...ids, 20], (id) => `${id}, 'user${id}'`)};
    INSERT INTO orders VALUES ${list(ids, (id) => `${id}, ${int(1, 6)}, NULL`)};
    INSERT INTO badges VALUES ${list(ids, (id) => `${id}, 'a', '${pick(['user', 'USER'])}${int(1, 6)}'`)};
    INSERT INTO replies VALUES ${list(ids, (id) => `${id}, ${id - 1}`)};
    INSERT INTO strays VALUES ${list(ids, (id) => `${id}, ${id}`)};
    DELETE FROM users WHERE id IN (2, 3);
    COMMIT`;

  const column = pick(Object.keys(values));
  const textMistakes = {
    delete: () => deletePosts(some()),
    update: () => updatePosts(column, some()),
    insert: () => insertPost(int(10, 14)),
    renumber: () =>
      `${byHand(remove, 'id = 2')} UPDATE posts SET id = 15 WHERE id = 2; ${byHand(add, 'id = 15')}`,
    drop: () => 'DROP TABLE search;',
  };
  const kind = pick([
    'delete',
    'delete',
    'delete',
    'update',
    'update',
    'update',
    'update',
    ...Object.keys(textMistakes),
  ]);
  const keyMistake = () =>
    pick([
      `DELETE FROM ${pick(['orders', 'badges', 'replies', 'users'])} WHERE ${some()}`,
      `DELETE FROM orders WHERE id < 20; DELETE FROM badges; DELETE FROM users WHERE ${some()}`,
      `UPDATE orders SET user = ${pick(['1', 'NULL'])} WHERE ${some()}`,
      `UPDATE badges SET owner = 'user1' WHERE ${some()}`,
      // These parents adopt the orphans.
      "INSERT INTO users VALUES (2, 'User2')",
      "UPDATE users SET id = 3, name = 'user3' WHERE id = 4",
      `DROP TABLE ${pick(['strays', 'badges'])}`,
    ]);
  const bypassing = (sql) =>
    `DROP TRIGGER added; DROP TRIGGER removed; DROP TRIGGER edited; ${sql} ${triggers}`;
  const textMistake = textMistakes[kind]();
  const steps = [isBypassed ? bypassing(textMistake) : textMistake, `${keyMistake()};`];
  const other = pick(Object.keys(values).filter((name) => name !== column));
  const later = [
    insertPost(30),
    ...(hasOthers
      ? [deletePosts('id = 20'), updatePosts(pick(Object.keys(values)), 'id = 21')]
      : []),
    ...(kind === 'update' && !isBypassed
      ? [updatePosts(other, some()), updatePosts(other, some())]
      : []),
    "INSERT INTO search (search) VALUES ('optimize');",
  ].filter(() => kind !== 'drop' && int(0, 1) === 0);
  const transaction = (sql) => `BEGIN; ${sql} COMMIT`;
  return {
    seed,
    style,
    mustSucceed: style === 'verbatim',
    earlier: ['PRAGMA foreign_keys = OFF', setup],
    mistake: [
      `PRAGMA foreign_keys = ${pick(['ON', 'ON', 'OFF'])}`,
      ...(int(0, 1) === 0 ? steps : [steps.join(' ')]).map(transaction),
    ],
    later: [
      'PRAGMA foreign_keys = ON',
      ...later.map(transaction),
      ...(int(0, 1) === 0 ? ["INSERT INTO orders VALUES (30, 20, 'later')"] : []),
    ],
  };
}

/** A database that needs `sqlite-full` and application.mjs, and generated statements for it. */
import type { Random } from '../../../src/base/random.ts';

const words = ['Äpfel', 'birch', 'Cedar', 'dogwood', 'elm', 'fir', 'Ölbaum', 'pine'];
const dimensions = 16;

export const schema = [
  'CREATE TABLE notes (id INTEGER PRIMARY KEY, title TEXT NOT NULL COLLATE by_length, body TEXT)',
  'CREATE INDEX by_title ON notes (title)',
  'CREATE INDEX by_slug ON notes (slug(title))',
  'CREATE INDEX by_lower ON notes (lower(title))',
  'CREATE VIRTUAL TABLE search USING fts4(title, body, content=notes, tokenize=unicode61)',
  'CREATE TRIGGER bu BEFORE UPDATE ON notes BEGIN DELETE FROM search WHERE docid = old.id; END',
  'CREATE TRIGGER bd BEFORE DELETE ON notes BEGIN DELETE FROM search WHERE docid = old.id; END',
  ...['INSERT', 'UPDATE'].map(
    (event) =>
      `CREATE TRIGGER after_${event} AFTER ${event} ON notes BEGIN INSERT INTO search (docid, title, body) VALUES (new.id, new.title, new.body); END`,
  ),
  'CREATE VIRTUAL TABLE old USING fts3(text)',
  `CREATE VIRTUAL TABLE vectors USING vec0(v float[${dimensions}], kind text, +note text, chunk_size=8)`,
  'CREATE VIRTUAL TABLE areas USING geopoly(name)',
];

/** Queries that cover all the contents. */
export const checks = [
  'SELECT id, title, body FROM notes ORDER BY title, id',
  'SELECT id, slug(title) FROM notes ORDER BY slug(title), id',
  'SELECT id FROM notes ORDER BY lower(title), id',
  ...words.map((word) => `SELECT docid, offsets(search) FROM search WHERE search MATCH '${word}'`),
  'SELECT docid, text FROM old',
  'SELECT rowid, vec_to_json(v), kind, note FROM vectors ORDER BY rowid',
  'SELECT rowid, geopoly_json(_shape), name FROM areas ORDER BY rowid',
  'PRAGMA integrity_check',
];

const pick = <Item>(random: Random, items: readonly Item[]): Item =>
  items[random.int(0, items.length - 1)];
const phrase = (random: Random, count: number): string =>
  `'${Array.from({ length: count }, () => pick(random, words)).join(' ')}'`;
/** Whole numbers make distances exact, and large ones make ties unlikely. */
const vector = (random: Random): string =>
  `'[${Array.from({ length: dimensions }, () => random.int(0, 999))}]'`;
const square = (random: Random): string =>
  `geopoly_xform('[[0,0],[9,0],[9,9],[0,9],[0,0]]', 1, 0, 0, 1, ${random.int(0, 30)}, ${random.int(0, 30)})`;

/** Returns statements that add the rows with this id, if it is new. */
export function insertsOf(random: Random, id: number): string[] {
  return [
    `INSERT INTO notes VALUES (${id}, ${phrase(random, 2)}, ${phrase(random, 6)})`,
    `INSERT INTO old (docid, text) VALUES (${id}, ${phrase(random, 4)})`,
    `INSERT INTO vectors (rowid, v, kind, note) VALUES (${id}, ${vector(random)}, ${phrase(random, random.int(1, 3))}, 'n')`,
    `INSERT INTO areas (rowid, _shape, name) VALUES (${id}, ${square(random)}, ${phrase(random, 1)})`,
  ];
}

/** Returns a write to the rows with one id. It may violate a constraint, or change nothing. */
export function writeOf(random: Random, id = random.int(1, 12)): string {
  return pick(random, [
    ...insertsOf(random, id),
    ...insertsOf(random, id),
    `UPDATE notes SET title = ${phrase(random, 2)} WHERE id = ${id}`,
    `UPDATE old SET text = ${phrase(random, 3)} WHERE docid = ${id}`,
    `UPDATE vectors SET v = ${vector(random)}, note = 'changed' WHERE rowid = ${id}`,
    `UPDATE areas SET _shape = ${square(random)} WHERE rowid = ${id}`,
    `DELETE FROM ${pick(random, ['notes', 'old', 'vectors', 'areas'])} WHERE rowid = ${id}`,
    `DELETE FROM ${pick(random, ['notes', 'old', 'vectors', 'areas'])} WHERE rowid = ${id}`,
    `INSERT INTO search (search) VALUES ('${pick(random, ['optimize', 'rebuild', 'merge=2,2', 'automerge=2'])}')`,
  ]);
}

export function readOf(random: Random): string {
  const word = pick(random, words);
  return pick(random, [
    `SELECT docid, snippet(search), hex(matchinfo(search, 'pcnalx')) FROM search WHERE search MATCH '${word} OR (elm fir)'`,
    `SELECT docid FROM old WHERE text MATCH '${word.slice(0, 2)}*'`,
    `SELECT rowid, CAST(distance * 1000 AS INTEGER) FROM vectors WHERE v MATCH ${vector(random)} AND k = 3`,
    `SELECT rowid FROM vectors WHERE v MATCH ${vector(random)} AND k = 2 AND kind > '${word}'`,
    `SELECT rowid FROM areas WHERE geopoly_overlap(_shape, ${square(random)}) ORDER BY rowid`,
    `SELECT id FROM notes WHERE slug(title) = slug(${phrase(random, 2)}) ORDER BY id`,
    `SELECT id FROM notes WHERE title > ${phrase(random, 2)} ORDER BY title, id`,
  ]);
}

import { seededRandom } from '../../src/base/random.ts';
import type { PastHistory } from './past-histories.ts';

/** The options of each kind of index. */
const kinds = {
  external: ', content = posts, content_rowid = id',
  view: ', content = all_posts, content_rowid = id',
  contentless: ", content = ''",
  ordinary: '',
  /** SQLite chooses the documents' ids, and a column has those of the rows. */
  keyed: ', post UNINDEXED',
};

/** What an index holds for a row, and for which rows. */
const rules = {
  verbatim: { text: (row) => `${row}.title, ${row}.body` },
  filtered: { text: (row) => `${row}.title, ${row}.body`, filter: (row) => `${row}.published` },
  field: { text: (row) => `${row}.title, ${row}.body ->> 'text'` },
};

/** What happens to the index and its triggers after the mistake. */
const events = ['created', 'refilled', 'recreated', 'retriggered', 'untriggered', 'kept'];

const words = ['red', 'green', 'blue', 'fox', 'owl', 'running'];

/**
 * Generates a history in which the index or its triggers change after the mistake. Without triggers,
 * the application only ever fills the whole index. Rows 20 and 21 outlive the mistake, and show
 * which rule has filled the index.
 */
export function reindexedHistoryOf(seed: number): PastHistory {
  const kindNames = ['external', 'external', 'view', 'contentless', 'ordinary'];
  return historyOf(seed, events[seed % events.length], kindNames);
}

/**
 * Generates a history in which an index misses the mistake, and then gets its first triggers and
 * further writes. Every other index is also filled again.
 */
export function lateTriggersHistoryOf(seed: number): PastHistory {
  const event = seed % 2 === 0 ? 'triggered' : 'retriggered';
  return historyOf(seed, event, ['contentless', 'ordinary', 'keyed'], true);
}

function historyOf(seed, event, kindNames, hasLateTriggers = false): PastHistory {
  const { int } = seededRandom(seed);
  const pick = (items) => items[int(0, items.length - 1)];
  const kind = pick(kindNames);
  const hasContent = kind === 'external' || kind === 'view';
  const hasOwnText = kind === 'ordinary' || kind === 'keyed';
  const key = kind === 'keyed' ? 'post' : 'rowid';
  const anyRule = () => pick(['verbatim', ...Object.keys(rules)]);
  const oldRule = anyRule();
  const rule = ['recreated', 'retriggered'].includes(event) ? anyRule() : oldRule;
  // Without triggers or content, nothing would tie the index to the table.
  const hadTriggers =
    !hasLateTriggers &&
    (event === 'untriggered' || (event === 'refilled' && !hasContent) || int(0, 1) === 0);
  const hasTriggers =
    {
      created: !hasContent || int(0, 1) === 0,
      recreated: !hasContent || int(0, 1) === 0,
      retriggered: true,
      triggered: true,
      untriggered: false,
    }[event] ?? hadTriggers;
  // As in any table, the restored rows of an index with its own text miss a later migration.
  const keepsText = kind === 'ordinary' && event === 'retriggered' && hadTriggers;
  const isRefilled =
    event === 'untriggered'
      ? hasContent && int(0, 1) === 0
      : !['kept', 'triggered'].includes(event) && !keepsText;
  const wasFilled = hadTriggers || event === 'triggered' || int(0, 3) > 0;

  const select = (name, row, from = '', command = '') => {
    const { filter, text } = rules[name];
    const values = `${command}${row}.id, ${text(row)}`;
    return filter || from
      ? `SELECT ${values} ${from} WHERE ${filter?.(row) ?? 1}`
      : `VALUES (${values})`;
  };
  const add = (...source) => `INSERT INTO search (${key}, title, body) ${select(...source)};`;
  const remove = (name) =>
    hasOwnText
      ? `DELETE FROM search WHERE ${key} = old.id;`
      : `INSERT INTO search (search, rowid, title, body) ${select(name, 'old', '', "'delete', ")};`;
  const triggers = (name) => `
    CREATE TRIGGER added AFTER INSERT ON posts BEGIN ${add(name, 'new')} END;
    CREATE TRIGGER removed AFTER DELETE ON posts BEGIN ${remove(name)} END;
    CREATE TRIGGER edited AFTER UPDATE ON posts BEGIN ${remove(name)} ${add(name, 'new')} END;`;
  const untrigger = ['added', 'removed', 'edited'].map((name) => `DROP TRIGGER IF EXISTS ${name};`);
  const create = (more = '') =>
    `CREATE VIRTUAL TABLE search USING fts5 (title, body${kinds[kind]}${more});`;
  const clear = hasOwnText
    ? 'DELETE FROM search;'
    : "INSERT INTO search (search) VALUES ('delete-all');";
  const fill = (name) =>
    hasContent && name === 'verbatim'
      ? "INSERT INTO search (search) VALUES ('rebuild');"
      : `${clear} ${add(name, 'p', 'FROM posts p')}`;

  const phrase = () => `'${pick(words)} ${pick(words)}'`;
  const body = () => `json_object('text', ${phrase()}, 'note', ${phrase()})`;
  const insert = (id, published = int(0, 1)) =>
    `INSERT INTO posts VALUES (${id}, ${phrase()}, ${body()}, ${published}, 0, ${id});`;
  const single = int(1, 6);
  const some = pick([`id = ${single}`, `id < 20 AND id % 2 = ${int(0, 1)}`, 'id < 20']);
  // If the mistake missed the index, nothing would show that it has not been refilled since.
  const mustBeIndexed = (id) => keepsText && [1, 2, single].includes(id);
  const setup = [
    'CREATE TABLE posts (id INTEGER PRIMARY KEY, title, body, published, views, slug UNIQUE);',
    'CREATE VIEW all_posts AS SELECT * FROM posts;',
    ...[1, 2, 3, 4, 5, 6].map((id) => insert(id, int(0, 1) || Number(mustBeIndexed(id)))),
    insert(20, 0),
    insert(21, 1),
    event !== 'created' && [create(), wasFilled && fill(oldRule), hadTriggers && triggers(oldRule)],
  ];
  const mistakes = {
    delete: `DELETE FROM posts WHERE ${some};`,
    update: `UPDATE posts SET ${pick([`title = ${phrase()}`, `body = ${body()}`, 'published = 1 - published'])} WHERE ${some};`,
    reinsert: `UPDATE posts SET title = ${phrase()}, slug = id + 100 WHERE ${some};`,
    unindexed: `UPDATE posts SET views = 7 WHERE ${some};`,
    insert: insert(10, 1),
  };
  const mistake = pick(['delete', 'delete', 'update', ...Object.keys(mistakes)]);
  const later = [
    ['recreated', 'retriggered', 'untriggered'].includes(event) && untrigger,
    event === 'recreated' && 'DROP TABLE search;',
    event === 'created' && create(),
    event === 'recreated' && create(pick(['', ", tokenize = 'porter'"])),
    isRefilled && fill(rule),
    hasTriggers && event !== 'refilled' && event !== 'kept' && triggers(rule),
    hasTriggers && int(0, 1) === 0 && insert(30),
    hasLateTriggers && `UPDATE posts SET title = ${phrase()} WHERE id = 21;`,
  ];
  const transaction = (parts) => `BEGIN; ${parts.flat().filter(Boolean).join('\n')} COMMIT`;
  const wasFed = hadTriggers && event !== 'created';
  return {
    seed,
    key,
    style: `${kind} index, ${oldRule} ${wasFed ? 'with' : 'without'} triggers, ${mistake}, ${event}, ${rule} ${hasTriggers ? 'with' : 'without'} triggers`,
    mustSucceed:
      wasFed &&
      rule === 'verbatim' &&
      ['kept', 'refilled'].includes(event) &&
      ['external', 'ordinary'].includes(kind),
    earlier: [transaction(setup)],
    mistake: [mistakes[mistake]],
    later: [transaction(later)],
  };
}

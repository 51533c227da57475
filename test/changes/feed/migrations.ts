import type { Random } from '../../../src/base/random.ts';

/** The tables and views that the migrations use. */
export const migratedNames = [
  ...['users', 'people', 'posts', 'likes', '__new_users', '_alembic_tmp_posts', 'users_old'],
  ...['notes', 'memos', 'places', 'recent'],
];

const awkwardValues = [
  ...[
    'NULL',
    '0.0',
    '-0.0',
    '1',
    '1.0',
    '0.1 + 0.2',
    '5e-324',
    '1e21',
    '-1e999',
    '-9223372036854775808',
    '9007199254740993',
  ],
  ...[
    "''",
    "x''",
    "x'00ff'",
    "'AP8='",
    "'1'",
    `'{"base64":"AP8="}'`,
    "'a' || char(0, 1, 2) || 'b'",
  ],
  ...['char(8232, 8233, 133, 11, 12, 28, 13)', 'char(65279, 65533, 128512)'],
  ...[
    "CAST(x'4dfc6c' AS TEXT)",
    "CAST(x'4df66c' AS TEXT)",
    "CAST(x'eda080' AS TEXT)",
    "CAST(x'efbfbdc3' AS TEXT)",
  ],
];

const addedColumns = [
  ...[
    'text',
    'integer DEFAULT false NOT NULL',
    "VARCHAR(50) DEFAULT 'it''s\u2028' NOT NULL",
    'real DEFAULT -1.5',
    "DEFAULT x'01'",
  ],
  ...[
    'integer REFERENCES users(id)',
    'integer DEFAULT (0)',
    'int CHECK (1)',
    'AS (1 + 1)',
    "DEFAULT (CAST(x'ff' AS TEXT))",
  ],
];

/**
 * Generates random steps, each a list of statements that are allowed to fail. The migrations mimic
 * those that Drizzle Kit and Alembic generate for SQLite.
 */
export function randomMigrations(random: Random): { start: string[]; next: () => string[] } {
  const pick = <T>(list: readonly T[]): T => list[random.int(0, list.length - 1)] as T;
  const value = (): string => pick(awkwardValues);
  const table = (): string => pick(['users', 'users', 'posts', 'posts', 'likes', 'people']);
  const column = (): string => pick(['c', '`d`', '"base64"', '[e f]', 'C', '"é\u2028"']);
  const users = (name: string): string =>
    `CREATE TABLE \`${name}\` (\n\t\`id\` integer PRIMARY KEY${pick(['', ' AUTOINCREMENT'])} NOT NULL,\n\t\`v\`${pick(['', '', ' text', ' real'])},\n\t\`email\` text${pick(['', ',\n\t`boss` integer,\n\tFOREIGN KEY (`boss`) REFERENCES `users`(`id`) ON UPDATE no action'])}\n)\n`;
  const posts = (name: string): string =>
    `\nCREATE TABLE ${name} (\n\tid ${pick(['INTEGER', 'VARCHAR(36)'])} NOT NULL, \n\tv, \n\tauthor INTEGER, \n\tPRIMARY KEY (id), \n\t${pick(['', 'CHECK (id <> 0), \n\t'])}FOREIGN KEY(author) REFERENCES users (id)\n)\n\n`;
  const fill = (): string[] =>
    [
      `REPLACE INTO ${pick(['users', 'people'])} (id, v, email) VALUES (${random.int(1, 9)}, ${value()}, ${random.int(1, 9)})`,
      `REPLACE INTO posts (id, v) VALUES (${random.int(1, 9)}, ${value()})`,
      `REPLACE INTO likes (k, v) VALUES (${value()}, ${value()})`,
      `UPDATE ${table()} SET v = ${value()}`,
      `DELETE FROM likes WHERE k = ${value()}`,
      `INSERT INTO ${pick(['notes', 'memos'])} VALUES ('word ${random.int(1, 99)}')`,
      `REPLACE INTO places VALUES (${random.int(1, 9)}, 1, ${random.int(1, 9)})`,
    ].filter(() => random.int(0, 2) > 0);
  const emailIndex = 'CREATE UNIQUE INDEX `users_email_unique` ON `users` (`email`)';
  const view = 'CREATE VIEW recent AS SELECT v FROM users';
  const notes = 'CREATE VIRTUAL TABLE notes USING fts5(body)';
  const migrations: (() => string[])[] = [
    () => [
      'DROP VIEW recent',
      users('__new_users'),
      'INSERT INTO `__new_users`("id", "v", "email") SELECT "id", "v", "email" FROM `users`',
      'DROP TABLE `users`',
      'ALTER TABLE `__new_users` RENAME TO `users`',
      emailIndex,
      view,
    ],
    () => [
      posts('_alembic_tmp_posts'),
      'INSERT INTO _alembic_tmp_posts (id, v) SELECT posts.id, posts.v \nFROM posts',
      '\nDROP TABLE posts',
      'ALTER TABLE _alembic_tmp_posts RENAME TO posts',
      'CREATE INDEX ix_posts_author ON posts (author)',
    ],
    () => [
      'PRAGMA legacy_alter_table=ON',
      'ALTER TABLE users RENAME TO users_old',
      users('users'),
      'INSERT INTO users (id, v) SELECT id, v FROM users_old',
      'DROP TABLE users_old',
      'PRAGMA legacy_alter_table=OFF',
    ],
    () => [`ALTER TABLE ${table()} ADD ${column()} ${pick(addedColumns)}`],
    () => [`ALTER TABLE ${table()} ADD COLUMN ${column()} ${pick(addedColumns)}`],
    () => [`ALTER TABLE ${table()} DROP COLUMN ${column()}`],
    () => [`ALTER TABLE ${table()} RENAME COLUMN ${column()} TO ${column()}`],
    () => [
      'ALTER TABLE users RENAME COLUMN id TO uid',
      `ALTER TABLE users RENAME COLUMN uid TO ${pick(['id', '`id`'])}`,
    ],
    () => [
      'ALTER TABLE `users` RENAME TO `people`',
      ...fill(),
      'ALTER TABLE people RENAME TO users',
    ],
    () => ['ALTER TABLE users RENAME TO people', 'ALTER TABLE posts RENAME TO articles'],
    () => ['ALTER TABLE people RENAME TO users', 'ALTER TABLE articles RENAME TO posts'],
    () => [`CREATE INDEX i${random.int(1, 3)}_of_v ON ${table()} (v)`],
    () => [
      `CREATE TRIGGER audit AFTER INSERT ON ${table()} BEGIN REPLACE INTO likes (k) VALUES (random()); END`,
    ],
    () => [
      pick([
        'ALTER TABLE notes RENAME TO memos',
        'ALTER TABLE memos RENAME TO notes',
        'DROP TABLE notes',
        notes,
      ]),
    ],
  ];
  const start = [
    users('users'),
    emailIndex,
    posts('posts'),
    'CREATE TABLE likes (k COLLATE NOCASE UNIQUE, v, post REFERENCES posts, PRIMARY KEY (k DESC)) WITHOUT ROWID',
    view,
    notes,
    'CREATE VIRTUAL TABLE places USING rtree(id, low, high)',
    ...fill(),
    ...fill(),
  ];
  const next = (): string[] => {
    const statements = Array.from({ length: pick([1, 1, 2, 3]) }, () =>
      random.int(0, 2) > 0 ? pick(migrations)() : fill(),
    ).flat();
    return random.int(0, 1) === 0 ? statements : ['BEGIN', ...statements, 'COMMIT'];
  };
  return { start, next };
}

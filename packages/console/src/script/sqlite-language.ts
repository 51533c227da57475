import { completeFromList, ifNotIn } from '@codemirror/autocomplete';
import {
  SQLDialect,
  SQLite,
  type SQLNamespace,
  schemaCompletionSource,
} from '@codemirror/lang-sql';
import type { Extension } from '@codemirror/state';

/** The words that `sqlite3_keyword_name` lists. */
const keywords = `ABORT ACTION ADD AFTER ALL ALTER ALWAYS ANALYZE AND AS ASC ATTACH
  AUTOINCREMENT BEFORE BEGIN BETWEEN BY CASCADE CASE CAST CHECK COLLATE COLUMN
  COMMIT CONFLICT CONSTRAINT CREATE CROSS CURRENT CURRENT_DATE CURRENT_TIME
  CURRENT_TIMESTAMP DATABASE DEFAULT DEFERRABLE DEFERRED DELETE DESC DETACH
  DISTINCT DO DROP EACH ELSE END ESCAPE EXCEPT EXCLUDE EXCLUSIVE EXISTS EXPLAIN
  FAIL FILTER FIRST FOLLOWING FOR FOREIGN FROM FULL GENERATED GLOB GROUP GROUPS
  HAVING IF IGNORE IMMEDIATE IN INDEX INDEXED INITIALLY INNER INSERT INSTEAD
  INTERSECT INTO IS ISNULL JOIN KEY LAST LEFT LIKE LIMIT MATCH MATERIALIZED
  NATURAL NO NOT NOTHING NOTNULL NULL NULLS OF OFFSET ON OR ORDER OTHERS OUTER
  OVER PARTITION PLAN PRAGMA PRECEDING PRIMARY QUERY RAISE RANGE RECURSIVE
  REFERENCES REGEXP REINDEX RELEASE RENAME REPLACE RESTRICT RETURNING RIGHT
  ROLLBACK ROW ROWS SAVEPOINT SELECT SET TABLE TEMP TEMPORARY THEN TIES TO
  TRANSACTION TRIGGER UNBOUNDED UNION UNIQUE UPDATE USING VACUUM VALUES VIEW
  VIRTUAL WHEN WHERE WINDOW WITH WITHOUT`.split(/\s+/);

const types = ['INTEGER', 'REAL', 'TEXT', 'BLOB', 'NUMERIC'];

const dialect = SQLDialect.define({
  ...SQLite.spec,
  // The dialect knows NULL as a literal.
  keywords: keywords
    .filter((word) => word !== 'NULL')
    .join(' ')
    .toLowerCase(),
  types: types.join(' ').toLowerCase(),
  builtin: '',
});

const keywordCompletions = ifNotIn(
  ['QuotedIdentifier', 'String', 'LineComment', 'BlockComment', '.'],
  completeFromList([...keywords, ...types].map((label) => ({ label, boost: -1 }))),
);

/** Highlights and completes SQLite's keywords, and completes the names in `schema`. */
export function sqliteLanguage(schema: SQLNamespace): Extension {
  const { language } = dialect;
  const sources = [schemaCompletionSource({ dialect, schema }), keywordCompletions];
  return [language, sources.map((autocomplete) => language.data.of({ autocomplete }))];
}

import {
  type CompletionContext,
  type CompletionResult,
  type CompletionSource,
  ifNotIn,
} from '@codemirror/autocomplete';
import { SQLDialect, SQLite, schemaCompletionSource } from '@codemirror/lang-sql';
import type { EditorState, Extension } from '@codemirror/state';

/** The columns of each table. */
export type Schema = Readonly<Record<string, readonly string[]>>;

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

const keywordOptions = [...keywords, ...types].map((label) => ({ label, boost: -1 }));

const keywordCompletions = ifNotIn(
  ['QuotedIdentifier', 'String', 'LineComment', 'BlockComment', '.'],
  ({ explicit, pos, state }) => {
    const from = state.wordAt(pos)?.from ?? pos;
    return from < pos || explicit ? { from, options: keywordOptions, validFor: /^\w*$/ } : null;
  },
);

/** Highlights and completes SQLite's keywords, and completes the names in `schema`. */
export function sqliteLanguage(schema: Schema): Extension {
  const { language } = dialect;
  const words = [...keywords, ...types, ...Object.entries(schema).flat(2)];
  const known = new Set(words.map((word) => word.toUpperCase()));
  const sources = [schemaCompletionSource({ dialect, schema }), keywordCompletions];
  return [language, sources.map((one) => language.data.of({ autocomplete: unlessAt(known, one) }))];
}

/**
 * Keeps the list closed while the word at the cursor is `known`, unless the user asks for it. An
 * open list takes the arrow keys, and Enter would then replace a word that was already right.
 * @param source must be synchronous
 */
function unlessAt(known: ReadonlySet<string>, source: CompletionSource): CompletionSource {
  const isAtKnown = (state: EditorState, position: number): boolean => {
    const word = state.wordAt(position);
    return word !== null && known.has(state.sliceDoc(word.from, word.to).toUpperCase());
  };
  return (context: CompletionContext): CompletionResult | null => {
    if (!context.explicit && isAtKnown(context.state, context.pos)) return null;
    const result = source(context) as CompletionResult | null;
    const pattern = result?.validFor;
    if (result === null || !(pattern instanceof RegExp)) return result;
    return {
      ...result,
      validFor: (text, _from, to, state) => pattern.test(text) && !isAtKnown(state, to),
    };
  };
}

import { hasHint, internalHint, meteredHint } from '../../base/sql-hints.ts';
import { SqlLexer } from '../../base/sql-lexer.ts';
import { nameHash, type StatementFingerprint, uncounted } from '../../sql/statement-fingerprint.ts';
import { NormalizedText } from './normalized-text.ts';
import { QueryNormalizer } from './query-normalizer.ts';
import { ShapeCache } from './shape-cache.ts';

/**
 * Stands for all statements that did not compile. Their text is not kept, because a misplaced quote
 * makes values indistinguishable from names.
 */
export const rejected: StatementFingerprint = {
  id: 0,
  sql: '/* statements that were rejected before they ran */',
  canExplain: false,
  changesRows: false,
};

const queryWords = ['SELECT', 'INSERT', 'UPDATE', 'DELETE', 'WITH', 'REPLACE', 'VALUES'];

/** The keywords that can lead any other statement. */
const leadingWords: ReadonlySet<string> = new Set(
  `ALTER ANALYZE ATTACH BEGIN COMMIT CONCURRENT CREATE DEFERRED DETACH DROP END EXCLUSIVE EXISTS
  IF IMMEDIATE INDEX NOT PRAGMA REINDEX RELEASE ROLLBACK SAVEPOINT TABLE TEMP TEMPORARY TO
  TRANSACTION TRIGGER UNIQUE VACUUM VIEW VIRTUAL`.split(/\s+/),
);
/** The statements in which a pragma or a schema object is named after those keywords. */
const namingWords = ['ALTER', 'ANALYZE', 'CREATE', 'DROP', 'PRAGMA', 'REINDEX'];

/** Columns that SQLite reports to the authorizer under another name. */
const rowidNames = ['rowid', 'oid', '_rowid_'].map((name) => nameHash(Buffer.from(name), 0));

const text = new NormalizedText();
const shapes = new ShapeCache<StatementFingerprint>();

/** Implements `StatementFingerprinter`. Statements that carry `internalHint` are `uncounted`. */
export function statementFingerprint(
  sql: Uint8Array,
  readOnly: boolean,
  names: readonly number[] = [],
): StatementFingerprint {
  return shapes.find(sql) ?? normalize(sql, readOnly, names);
}

function normalize(
  sql: Uint8Array,
  readOnly: boolean,
  names: readonly number[],
): StatementFingerprint {
  const lexer = new SqlLexer(sql);
  let isHinted = false;
  let isMetered = false;
  while (lexer.nextOfAnyKind()) {
    const { kind, start } = lexer;
    if (kind === 'comment') {
      isHinted ||= hasHint(sql, start, internalHint);
      isMetered ||= hasHint(sql, start, meteredHint);
    } else if (kind !== 'blank' && kind !== 'semicolon') break;
  }
  if (isHinted) {
    const changesRows = !readOnly && queryWords.some((word) => lexer.is(word));
    return { ...uncounted, changesRows, isInternal: !isMetered };
  }
  text.length = 0;
  const explains = lexer.is('EXPLAIN');
  while (lexer.is('EXPLAIN') || lexer.is('QUERY') || lexer.is('PLAN')) {
    text.add(`${lexer.keyword()} `);
    lexer.next();
  }
  const isQuery = queryWords.some((word) => lexer.is(word));
  let isGeneral = false;
  if (isQuery) isGeneral = normalizeQuery(sql, lexer, names);
  else normalizeOther(sql, lexer);
  const runsQuery = isQuery && !explains;
  const fingerprint = {
    id: text.hash(),
    sql: text.toString(),
    canExplain: runsQuery && !text.isCut,
    changesRows: runsQuery && !readOnly,
  };
  if (isGeneral) shapes.add(fingerprint);
  return fingerprint;
}

/** Returns true if the result depends on neither the schema nor the content of any literal. */
function normalizeQuery(sql: Uint8Array, lexer: SqlLexer, names: readonly number[]): boolean {
  const { start } = lexer;
  const { length } = text;
  let known: Set<number> | undefined;
  const isName = (hash: number): boolean => {
    known ??= new Set(names);
    return known.has(hash) || rowidNames.includes(hash);
  };
  const first = new QueryNormalizer(sql, lexer, text, isName);
  first.run();
  if (!first.hasAmbiguousString) return known === undefined && !first.hasKeptLiteral;
  // An alias can be used before it is declared, so it takes a second pass to recognize it.
  known = new Set([...names, ...first.declared]);
  text.length = length;
  const again = new SqlLexer(sql, start);
  again.next();
  new QueryNormalizer(sql, again, text, isName).run();
  return false;
}

/**
 * Keeps only the leading keywords and the name of the object. The rest allows no placeholders, and
 * even a bare word can be a value there, as in `DEFAULT word` or `PRAGMA key = word`.
 */
function normalizeOther(sql: Uint8Array, lexer: SqlLexer): void {
  const hasName = namingWords.some((word) => lexer.is(word));
  const { length } = text;
  for (; leadingWords.has(lexer.keyword()) && sql[lexer.end] !== 0x2e; lexer.next()) {
    text.add(text.length === length ? lexer.keyword() : ` ${lexer.keyword()}`);
  }
  const hasEnded = (): boolean => lexer.kind === 'blank' || lexer.kind === 'semicolon';
  if (hasName && !hasEnded() && lexer.kind !== 'symbol') {
    text.add(' ');
    text.copy(sql, lexer.start, lexer.end);
    if (lexer.next() && lexer.is('.') && lexer.next()) {
      text.add('.');
      text.copy(sql, lexer.start, lexer.end);
      lexer.next();
    }
  }
  if (!hasEnded()) text.add(' /* ... */');
}

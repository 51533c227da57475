import { DqliteError, Failure, UsageError } from '../../base/errors.ts';
import { mainKeyword, skipExplain } from '../../base/sql-kinds.ts';
import { foldedName } from '../../base/sql-names.ts';
import { isSingle } from '../../base/sql-statements.ts';
import type { PlanStep } from '../../schema/schema.ts';
import { objectsFor, type Schema, type SchemaObject } from '../../schema/schema.ts';
import { createIndexSql, type Index, SchemaCopy } from '../../schema/schema-copy.ts';
import type { Measure } from '../../schema/stubs.ts';
import { flatTokensOf, isLiteral, type Token } from '../../schema/tokens.ts';
import type { Engine } from '../../sql/engine.ts';
import { type Advice, advise } from './advisor.ts';
import { withAssumedValues } from './assumed-values.ts';
import { candidatesOf } from './candidates.ts';
import type { Explanation, Suggestion } from './explanation.ts';
import { probeOf, selectivityOf } from './selectivity.ts';

/**
 * The statements that have no query plan. They are not even compiled, because a PRAGMA takes effect
 * then, and the others may not fit the schema that they have already changed.
 */
const unplanned =
  /^(ALTER|ANALYZE|ATTACH|BEGIN|COMMIT|CREATE|DETACH|DROP|END|PRAGMA|REINDEX|RELEASE|ROLLBACK|SAVEPOINT|VACUUM)$/;

const maxNameLength = 60;

/**
 * Plans a statement on an empty copy of a schema, and suggests indexes for it.
 * @param engine an engine that nothing else uses, and that the caller discards afterward
 * @param measure runs queries on the real database. Without it, no index is found to be weak
 * @throws UsageError unless the text is one statement, and Failure if it does not compile
 */
export function explain(
  engine: Engine,
  schema: Schema,
  text: string,
  measure: Measure = () => [],
): Explanation {
  const given = statementIn(text);
  const keyword = mainKeyword(given);
  const nothing = { plan: [], indexes: [], planWithIndexes: null, notes: [] };
  if (unplanned.test(keyword)) return { ...nothing, summary: `${keyword} has no query plan.` };
  const tokens = flatTokensOf(given);
  const objects = objectsFor(tokens, schema, keyword !== 'SELECT');
  // The plan of an insert lists a scan of each child table, which runs only while a foreign key is
  // violated. An index would not speed it up.
  const replaces = tokens.some(
    ({ word }, at) => word === 'REPLACE' && tokens[at + 1]?.word === 'INTO',
  );
  const onlyInserts = keyword === 'INSERT' && !replaces;
  const copy = new SchemaCopy(engine, { ...schema, objects }, !onlyInserts, measure);
  const bodies = objects.filter(({ type }) => type === 'view' || type === 'trigger');
  if (planOf(copy, given, bodies).length === 0)
    return { ...nothing, summary: 'The statement searches no table.' };
  const { indexes: assumed, sql } = withAssumedValues(copy, given, objects);
  const plan = copy.plan(sql);
  const allTokens = [...flatTokensOf(sql), ...bodies.flatMap((object) => flatTokensOf(object.sql))];
  const candidates = copy
    .tablesOf(sql)
    .map((table) => candidatesOf(table, allTokens, (name) => copy.spelled(name)));
  const probes = candidates.flatMap(({ table }) => probeOf(table, allTokens) ?? []);
  const selectivity = selectivityOf(probes, measure(probes.map((probe) => probe.sql)));
  const advice = advise(copy, sql, candidates, selectivity);
  const indexes = create(copy, advice.indexes, schema);
  const planWithIndexes = indexes.length === 0 ? null : copy.plan(sql);
  const isFine = advice.before.scans + advice.before.sorts === 0;
  const notes = [
    ...assumed.map(
      (name) => `The index ${name} applies only to certain values, which the plan assumes: ${sql}`,
    ),
    ...missingIndexNotes(copy, objects),
    ...weaknessNotes(advice, schema),
    ...(isFine
      ? []
      : notesOn(
          flatTokensOf(sql),
          objects.filter(({ name }) => !assumed.includes(name)),
        )),
  ];
  if (copy.stubs.names.size > 0) {
    const names = [...copy.stubs.names].join(', ');
    notes.push(`The plan and any new index are for a connection that defines ${names}.`);
  }
  if (advice.indexes.some(({ terms }) => terms.some((term) => term.isExpression))) {
    notes.push(
      'An index on an expression makes a write fail if the expression does, as on malformed JSON.',
    );
  }
  return { plan, indexes, planWithIndexes, summary: summaryOf(advice, indexes.length), notes };
}

/** Returns the only statement in `text`, without any EXPLAIN before it. */
function statementIn(text: string): string {
  if (text.includes('\0')) throw new UsageError('the statement contains a NUL character');
  if (!isSingle(text)) throw new UsageError('explain one statement at a time');
  const first = skipExplain(text);
  if (first.kind === 'blank') throw new UsageError('there is no statement to explain');
  return text.slice(first.start);
}

/** @param bodies the views and triggers, whose names SQLite resolves only when they are used */
function planOf(copy: SchemaCopy, sql: string, bodies: readonly SchemaObject[]): PlanStep[] {
  try {
    return copy.plan(sql);
  } catch (error) {
    if (!(error instanceof DqliteError)) throw error;
    const definitions = bodies.map((body) => body.sql);
    if (copy.stubs.addFor(error.message, definitions)) return planOf(copy, sql, bodies);
    const table = /^no such table: (?:main\.)?(.*)$/s.exec(error.message)?.[1];
    const cause = table === undefined ? undefined : copy.failures.get(foldedName(table));
    throw cause === undefined ? error : new Failure(`${table} cannot be used: ${cause}`);
  }
}

/** Names the indexes, and runs in the copy exactly the statements that the user will see. */
function create(copy: SchemaCopy, indexes: readonly Index[], { objects }: Schema): Suggestion[] {
  const taken = new Set(objects.map(({ name }) => foldedName(name)));
  return indexes.flatMap((index) => {
    const words = [index.table, ...index.terms.map(({ text }) => text)].join(' ');
    const base = ['idx', ...(foldedName(words).match(/[\p{L}\p{N}]+/gu) ?? [])].join('_');
    const stem = [...base].slice(0, maxNameLength).join('');
    let name = stem;
    for (let i = 2; taken.has(name); i++) name = `${stem}_${i}`;
    taken.add(name);
    const forms = [
      createIndexSql(name, index, (one) => copy.spelled(one)),
      createIndexSql(name, index),
    ];
    const sql = forms.find((form) => copy.attempt(form) === undefined);
    return sql === undefined ? [] : { name, table: index.table, sql };
  });
}

function summaryOf({ after, before }: Advice, indexCount: number): string {
  if (indexCount === 0 && before.scans + before.sorts + before.weakSearches.length === 0) {
    return 'No index is suggested: the plan has no full scan and no sort.';
  }
  if (indexCount === 0) return 'No index was found that would improve this plan.';
  const counted = (count: number, what: string, plural = `${what}s`): string[] =>
    count <= 0 ? [] : [count > 1 ? `${Math.ceil(count)} ${plural}` : `a ${what}`];
  const gains = [
    ...counted(before.scans - after.scans, 'full scan'),
    ...counted(
      before.weakSearches.length - after.weakSearches.length,
      'search through a weak index',
      'searches through weak indexes',
    ),
    ...counted(
      before.openRanges - after.openRanges,
      'search of an open range',
      'searches of open ranges',
    ),
    ...counted(before.sorts - after.sorts, 'sort'),
  ];
  const subject = indexCount === 1 ? 'This index' : 'Together, these indexes';
  return `${subject} would replace ${gains.join(' and ')}.`;
}

function weaknessNotes({ before }: Advice, { statistics }: Schema): string[] {
  return before.weakSearches.map(({ index: { name, table }, share }) => {
    const isAnalyzed = statistics.some(([, index]) => index === name);
    const hint = isAnalyzed
      ? ''
      : ' Until you run ANALYZE, SQLite may prefer it to a better index.';
    return `The index ${name} is weak: the search may read about ${Math.round(100 * share)} % of ${table}.${hint}`;
  });
}

/** Names the indexes that could not be copied. */
function missingIndexNotes(copy: SchemaCopy, objects: readonly SchemaObject[]): string[] {
  return objects.flatMap(({ name, type }) => {
    const failure = type === 'index' ? copy.failures.get(foldedName(name)) : undefined;
    return failure === undefined ? [] : `The plan lacks the index ${name}: ${failure}.`;
  });
}

/** Lists the ways in which the values of parameters could change the plan. */
function notesOn(tokens: readonly Token[], objects: readonly SchemaObject[]): string[] {
  const isParameter = (at: number): boolean => tokens[at]?.kind === 'parameter';
  if (!tokens.some((_, at) => isParameter(at))) return [];
  const notes: string[] = [];
  const advice = 'Replace the parameter with a typical value to check.';
  if (tokens.some(({ word }, at) => (word === 'LIKE' || word === 'GLOB') && isParameter(at + 1))) {
    notes.push(`LIKE and GLOB can use an index only if the pattern has a fixed prefix. ${advice}`);
  }
  const hasPath = ({ name, word }: Token, at: number): boolean =>
    name === 'json_extract' || (word === '>' && tokens[at - 1]?.word === '-');
  if (tokens.some(hasPath) && !tokens.some(({ kind }) => kind === 'string')) {
    notes.push(`A JSON path can be indexed only if it is a literal. ${advice}`);
  }
  const names = new Set(tokens.map(({ name }) => name));
  for (const { name, sql, table, type } of objects) {
    if (type !== 'index' || !names.has(foldedName(table))) continue;
    if (flatTokensOf(sql).some(isLiteral)) {
      notes.push(`The index ${name} applies only to certain values. ${advice}`);
    }
  }
  return notes;
}

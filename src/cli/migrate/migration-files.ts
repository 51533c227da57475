import { isUtf8 } from 'node:buffer';
import { join } from 'node:path';
import { Failure, isExpected, UsageError } from '../../base/errors.ts';
import { firstKeyword, leadingTokens, pragmaOf } from '../../base/sql-kinds.ts';
import { isOn, pragmaTraits } from '../../base/sql-pragmas.ts';
import { readAhead } from '../sql/read-ahead.ts';
import { type ScriptItem, ScriptReader, type Statement } from '../sql/script-reader.ts';
import { withKeySwitches } from './key-switches.ts';
import {
  forwardSql,
  type MarkerTool,
  markerToolOf,
  markerWords,
  type Refuse,
} from './migration-markers.ts';
import { flywayName, isCode } from './migration-names.ts';
import { bytesOf, TextHash, textOf, UnreadableMigrations } from './migration-text.ts';

/** A run of a file's statements. They come in parts, because a file may be larger than memory. */
export type Parts = AsyncIterable<readonly Statement[]> | Iterable<readonly Statement[]>;

/** The statements of a file up to this size stay in memory, since it may go to many databases. */
const maxKeptBytes = 256 * 1024;
const dbmateDown = 'migrate:down';

/** A CREATE, ALTER or DROP statement. */
export interface SchemaStatement extends Pick<Statement, 'line' | 'sql'> {
  /** Whether the file has turned `legacy_alter_table` on, and has yet to set `foreign_keys`. */
  readonly dependsOnKeys?: boolean;
}

/** A migration file, rearranged so that it can run as one transaction. */
export interface Migration {
  readonly name: string;
  /** The SHA-256 of the text, whatever its encoding, line endings and trailing whitespace. */
  readonly hash: string;
  /** The pragmas that take effect only before the transaction. */
  readonly setup: readonly Statement[];
  readonly schemaStatements: readonly SchemaStatement[];
  /**
   * Returns the statements that run inside the transaction.
   * @throws Failure after the last part, if the file has changed since it was checked
   */
  statements(): Parts;
  /** The line of its first `PRAGMA foreign_keys=OFF`. */
  readonly keysOffAt: number | undefined;
  /** Whether the file has `PRAGMA foreign_keys=ON`. */
  readonly turnsKeysOn: boolean;
  /** Whether the file runs `PRAGMA foreign_key_check`, whose rows nobody would see. */
  readonly checksKeys: boolean;
  /**
   * Why the file must not run, and what to do. Such a file has no statements. It is an error only
   * once it is pending, because a database may have it already, from a baseline or an earlier release.
   */
  readonly refusal?: string;
}

/** A file of the folder, which may or may not be a migration. */
export interface MigrationFile extends Pick<Migration, 'name' | 'hash' | 'refusal'> {
  /** Undefined if the file counts as empty. */
  readonly path: string | undefined;
  readonly sizeBytes: number;
  readonly tool: MarkerTool | undefined;
  /** Whether the text has dbmate's down marker anywhere. */
  readonly mentionsDown: boolean;
  /** See `Layout.runsWholeFiles`. */
  readonly runsWhole?: boolean | undefined;
}

/**
 * Reads a file. One in code counts as empty, so that edits to it contradict no baseline.
 * @throws UnreadableMigrations
 */
export async function readMigrationFile(directory: string, place: string): Promise<MigrationFile> {
  // macOS may spell an accent in a name differently than other systems do.
  const name = place.normalize();
  const empty = { name, path: undefined, sizeBytes: 0, tool: undefined, mentionsDown: false };
  if (isCode(name)) return { ...empty, hash: new TextHash().digest() };
  const path = join(directory, place);
  try {
    const hash = new TextHash();
    let [sizeBytes, mayHaveMarker, mentionsDown, tail] = [0, false, false, ''];
    for await (const text of textOf(path)) {
      hash.add(text);
      sizeBytes += text.length;
      const searched = tail + text;
      mayHaveMarker ||= markerWords.some((word) => searched.includes(word));
      mentionsDown ||= searched.includes(dbmateDown);
      tail = searched.slice(-dbmateDown.length);
    }
    const tool = mayHaveMarker ? await markerToolOf(textOf(path)) : undefined;
    return { name, hash: hash.digest(), path, sizeBytes, tool, mentionsDown };
  } catch (error) {
    if (!isRefusal(error)) throw error;
    const hash = new TextHash();
    for await (const bytes of bytesOf(path)) hash.add(bytes.toString('latin1'));
    return { ...empty, hash: hash.digest(), refusal: `${name}: ${error.message}` };
  }
}

/** Parses a file, unless there is already a reason to refuse it. */
export async function migrationOf(file: MigrationFile, refusal = file.refusal): Promise<Migration> {
  if (refusal !== undefined) return { ...(await parse({ ...file, path: undefined })), refusal };
  try {
    return await parse(file);
  } catch (error) {
    if (!isRefusal(error)) throw error;
    return migrationOf(file, error.message);
  }
}

function isRefusal(error: unknown): error is Error {
  return isExpected(error) && !(error instanceof UnreadableMigrations);
}

function refuserOf({ name }: MigrationFile): Refuse {
  return (line, problem) => {
    throw new UsageError(`${name}, line ${line}: ${problem}`);
  };
}

/** @throws Failure at the end, if the text is not the one whose hash is recorded */
async function* itemsOf(file: MigrationFile): AsyncGenerator<ScriptItem[]> {
  const { path, tool } = file;
  if (path === undefined) return;
  const hash = new TextHash();
  async function* hashed(path: string): AsyncGenerator<string> {
    for await (const text of textOf(path)) {
      hash.add(text);
      yield text;
    }
  }
  const reader = new ScriptReader();
  for await (const bytes of forwardSql(hashed(path), tool, refuserOf(file), file.runsWhole))
    yield reader.push(bytes);
  if (hash.digest() !== file.hash)
    throw new Failure(`${path} changed while the command was running: run it again`);
  yield reader.end();
}

/** What a statement is for. Only the `body` and `keys` run inside the file's transaction. */
function roleOf({ effects, sql }: Statement): 'body' | 'setup' | 'transaction' | 'keys' | 'check' {
  if (effects.changesRows) return 'body';
  const action = effects.control?.action;
  if (action === 'begin' || action === 'commit' || action === 'rollback') return 'transaction';
  const pragma = pragmaOf(sql);
  if (pragma === undefined) return 'body';
  if (pragma.name === 'foreign_key_check') return 'check';
  if (pragma.name === 'foreign_keys' && pragma.argument !== undefined) return 'keys';
  const { ignored, setBefore } = pragmaTraits(pragma.name);
  return setBefore !== undefined || ignored ? 'setup' : 'body';
}

async function* bodyOf(file: MigrationFile): AsyncGenerator<Statement[]> {
  for await (const items of readAhead(itemsOf(file)))
    yield items.filter(
      (item): item is Statement => 'sql' in item && ['body', 'keys'].includes(roleOf(item)),
    );
}

async function parse(file: MigrationFile): Promise<Migration> {
  const { hash, name } = file;
  const refuse: Refuse = refuserOf(file);
  const isFlyway = flywayName.test(name);
  const setup: Statement[] = [];
  const schemaStatements: SchemaStatement[] = [];
  const kept: Statement[] | undefined = file.sizeBytes <= maxKeptBytes ? [] : undefined;
  let dropsTable = false;
  let keysOffAt: number | undefined;
  let turnsKeysOn = false;
  let checksKeys = false;
  let isLegacy = false;
  let begunAt: number | undefined;
  /** Whether the file has left a transaction that it expects its tool to begin, and so to commit. */
  let expectsTransaction = false;
  for await (const items of itemsOf(file)) {
    for (const item of items) {
      const { line } = item;
      if (!('sql' in item)) return refuse(line, `${item.command} is a shell command, not SQL`);
      const { effects, sql } = item;
      if (sql.includes(0) || !isUtf8(sql))
        refuse(line, 'the statement is not UTF-8 text: save the file as UTF-8');
      const keyword = effects.changesRows ? undefined : firstKeyword(sql);
      if (keyword === 'VACUUM')
        refuse(line, 'VACUUM cannot run in a transaction: use `dqlited database vacuum` instead');
      const placeholder = isFlyway && /\$\{[\w.:-]+\}/.exec(sql.toString());
      if (placeholder)
        refuse(
          line,
          `${placeholder[0]} is a placeholder of Flyway: write its value, or '$' || '{' to keep the text`,
        );
      const pragma = keyword === 'PRAGMA' ? pragmaOf(sql) : undefined;
      if (pragma?.name === 'legacy_alter_table' && pragma.argument !== undefined)
        isLegacy = isOn(pragma.argument);
      const dependsOnKeys = isLegacy && !turnsKeysOn && keysOffAt === undefined;
      // What is kept gets a copy of its text, which would otherwise keep a whole chunk in memory.
      if (keyword === 'CREATE' || keyword === 'ALTER' || keyword === 'DROP')
        schemaStatements.push({ line, sql: Buffer.from(sql), dependsOnKeys });
      dropsTable ||= keyword === 'DROP' && leadingTokens(sql, 2)[1] === 'TABLE';
      const role = roleOf(item);
      const action = effects.control?.action;
      if (role === 'body') kept?.push(item);
      else if (role === 'setup') setup.push({ ...item, sql: Buffer.from(sql) });
      else if (role === 'check') checksKeys = true;
      else if (role === 'keys') {
        kept?.push(item);
        if (isOn(pragma?.argument ?? '')) turnsKeysOn = true;
        else keysOffAt ??= line;
      } else if (action === 'begin') begunAt = line;
      else if (action === 'commit') {
        expectsTransaction ||= begunAt === undefined;
        begunAt = undefined;
      } else refuse(line, 'ROLLBACK would discard the migration: remove it');
    }
  }
  if (begunAt !== undefined && !expectsTransaction)
    refuse(begunAt, 'this BEGIN has no COMMIT: is the file complete?');
  const body = (): Parts => (kept === undefined ? bodyOf(file) : [kept]);
  const switchesKeys = dropsTable || turnsKeysOn || keysOffAt !== undefined;
  const statements = switchesKeys ? (): Parts => withKeySwitches(body()) : body;
  return { name, hash, setup, schemaStatements, statements, keysOffAt, turnsKeysOn, checksKeys };
}

import { isUtf8 } from 'node:buffer';
import { createHash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { isExpected, UsageError } from '../../base/errors.ts';
import { leadingTokens, pragmaOf } from '../../base/sql-kinds.ts';
import { isOn, pragmaTraits } from '../../base/sql-pragmas.ts';
import { scriptBytes } from '../sql/script-encoding.ts';
import { ScriptReader, type Statement } from '../sql/script-reader.ts';
import { forwardSql, type MarkerTool, markerToolOf, type Refuse } from './migration-markers.ts';
import { flywayName, isCode } from './migration-names.ts';

/** A migration file, rearranged so that it can run as one transaction. */
export interface Migration {
  readonly name: string;
  /** The SHA-256 of the text, whatever its encoding, line endings and trailing whitespace. */
  readonly hash: string;
  /** The pragmas that take effect only before the transaction. */
  readonly setup: readonly Statement[];
  readonly statements: readonly Statement[];
  /**
   * The pragma that turns foreign keys off for the whole file, or else its first DROP TABLE, because
   * nothing in one file shows whether a later one brings the table back.
   */
  readonly keysOffBy:
    | { readonly statement: 'DROP TABLE' | 'PRAGMA'; readonly line: number }
    | undefined;
  /** Whether the file has `PRAGMA foreign_keys=ON`, which `keysOffBy` overrules. */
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
  /** The file's UTF-8, decoded as Latin-1 so that invalid bytes survive. */
  readonly text: string;
  readonly tool: MarkerTool | undefined;
}

/** Reads a file. One in code counts as empty, so that edits to it contradict no baseline. */
export async function readMigrationFile(directory: string, path: string): Promise<MigrationFile> {
  // macOS may spell an accent in a name differently than other systems do.
  const name = path.normalize();
  const bytes = isCode(name) ? Buffer.alloc(0) : await readFile(join(directory, path));
  try {
    const text = (await buffer(scriptBytes([bytes]))).toString('latin1').replaceAll('\r\n', '\n');
    return { name, hash: hashOf(text), text, tool: markerToolOf(text) };
  } catch (error) {
    if (!isExpected(error)) throw error;
    const refusal = `${name}: ${error.message}`;
    return { name, hash: hashOf(bytes.toString('latin1')), text: '', tool: undefined, refusal };
  }
}

/** Parses a file, unless there is already a reason to refuse it. */
export function migrationOf(file: MigrationFile, refusal = file.refusal): Migration {
  if (refusal !== undefined) return { ...parse({ ...file, text: '' }), refusal };
  try {
    return parse(file);
  } catch (error) {
    if (!isExpected(error)) throw error;
    return migrationOf(file, error.message);
  }
}

function hashOf(text: string): string {
  return createHash('sha256')
    .update(text.replace(/(?<![\t\n\r ])[\t\n\r ]+$/, ''), 'latin1')
    .digest('hex');
}

function parse({ hash, name, text, tool }: MigrationFile): Migration {
  const refuse: Refuse = (line, problem) => {
    throw new UsageError(`${name}, line ${line}: ${problem}`);
  };
  const reader = new ScriptReader();
  const setup: Statement[] = [];
  const statements: Statement[] = [];
  let keysOffBy: Migration['keysOffBy'];
  let turnsKeysOn = false;
  let checksKeys = false;
  let begunAt: number | undefined;
  /** Whether the file has left a transaction that it expects its tool to begin, and so to commit. */
  let expectsTransaction = false;
  for (const item of [...reader.push(forwardSql(text, tool, refuse)), ...reader.end()]) {
    const { line } = item;
    if (!('sql' in item)) return refuse(line, `${item.command} is a shell command, not SQL`);
    if (item.sql.includes(0) || !isUtf8(item.sql))
      refuse(line, 'the statement is not UTF-8 text: save the file as UTF-8');
    if (leadingTokens(item.sql, 1)[0] === 'VACUUM')
      refuse(line, 'VACUUM cannot run in a transaction: use `dqlited database vacuum` instead');
    const placeholder = flywayName.test(name) && /\$\{[\w.:-]+\}/.exec(item.sql.toString());
    if (placeholder)
      refuse(
        line,
        `${placeholder[0]} is a placeholder of Flyway: write its value, or '$' || '{' to keep the text`,
      );
    if (leadingTokens(item.sql, 2).join() === 'DROP,TABLE')
      keysOffBy ??= { statement: 'DROP TABLE', line };
    const action = item.effects.control?.action;
    const pragma = pragmaOf(item.sql);
    const traits = pragma && pragmaTraits(pragma.name);
    if (action === 'rollback') refuse(line, 'ROLLBACK would discard the migration: remove it');
    else if (action === 'begin') begunAt = line;
    else if (action === 'commit') {
      expectsTransaction ||= begunAt === undefined;
      begunAt = undefined;
    } else if (pragma?.name === 'foreign_key_check') checksKeys = true;
    else if (pragma?.name === 'foreign_keys' && pragma.argument !== undefined) {
      if (isOn(pragma.argument)) turnsKeysOn = true;
      else if (keysOffBy?.statement !== 'PRAGMA') keysOffBy = { statement: 'PRAGMA', line };
    } else if (traits?.setBefore !== undefined || traits?.ignored) setup.push(item);
    else statements.push(item);
  }
  if (begunAt !== undefined && !expectsTransaction)
    refuse(begunAt, 'this BEGIN has no COMMIT: is the file complete?');
  return { name, hash, setup, statements, keysOffBy, turnsKeysOn, checksKeys };
}

import { isUtf8 } from 'node:buffer';
import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { isExpected, UsageError } from '../../base/errors.ts';
import { leadingTokens, pragmaOf } from '../../base/sql-kinds.ts';
import { SqlLexer } from '../../base/sql-lexer.ts';
import { isOn, pragmaTraits } from '../../base/sql-pragmas.ts';
import { scriptBytes } from '../sql/script-encoding.ts';
import { ScriptReader, type Statement } from '../sql/script-reader.ts';

/** A migration file, rearranged so that it can run as one transaction. */
export interface Migration {
  readonly name: string;
  /** The SHA-256 of the text, whatever its encoding, line endings and trailing whitespace. */
  readonly hash: string;
  /** The pragmas that take effect only before the transaction. */
  readonly setup: readonly Statement[];
  readonly statements: readonly Statement[];
  /** `off` if the file turns foreign keys off anywhere, and `on` if it only turns them on. */
  readonly foreignKeys: 'on' | 'off' | undefined;
  /** Whether the file runs `PRAGMA foreign_key_check`, whose rows nobody would see. */
  readonly checksKeys: boolean;
  readonly dropsTable: boolean;
}

/** The name of the file in a migration that has its own folder, as with Prisma and drizzle-kit 1. */
const fileInFolder = 'migration.sql';
/** The words of the comments with which dbmate, goose and similar tools begin a down section. */
const downMarker =
  /^((migrate|migration|goose) )?downs?( migration| notransaction| transaction \w+)?$|^undo$/;
const drizzleBreakpoint = '--> statement-breakpoint';
const collator = new Intl.Collator('en', { numeric: true });

/** Compares names in natural order, in which `2_b.sql` precedes `10_a.sql`. */
export function compareNames(a: string, b: string): number {
  const stem = (name: string): string => name.replace(/\.sql$/i, '');
  return collator.compare(stem(a), stem(b)) || Number(a > b) - Number(a < b);
}

/**
 * Reads a folder's migrations, in the order in which they apply.
 * @throws UsageError if there are none, or one of them cannot be applied safely
 */
export async function readMigrations(directory: string): Promise<Migration[]> {
  const entries = await readdir(directory).catch(unreadable);
  const names = entries
    .filter((name) => !name.startsWith('.') && !/\.down\.sql$/i.test(name))
    .map((name) => (/\.sql$/i.test(name) ? name : `${name}/${fileInFolder}`))
    .filter((name) => !name.includes('/') || existsSync(join(directory, name)))
    .sort(compareNames);
  if (names.length === 0) throw new UsageError(`${directory} has no .sql files`);
  const migrations: Migration[] = [];
  for (const name of names) {
    const forward = name.replace(/(?<![a-z])(down|undo)(?![a-z])|^U(?=\d)/, (word) =>
      word === 'U' ? 'V' : word === 'down' ? 'up' : 'do',
    );
    if (forward !== name && names.includes(forward))
      throw new UsageError(`${name} seems to reverse ${forward}: name it *.down.sql, or remove it`);
    const bytes = await readFile(join(directory, name)).catch(unreadable);
    const script = await buffer(scriptBytes([bytes])).catch((error: unknown) => {
      throw isExpected(error) ? new UsageError(`${name}: ${error.message}`) : error;
    });
    // macOS may spell an accent in a name differently than other systems do.
    migrations.push(parse(name.normalize(), script.toString('latin1').replaceAll('\r\n', '\n')));
  }
  return migrations;
}

function unreadable(cause: Error): never {
  throw new UsageError(`cannot read the migrations: ${cause.message}`, { cause });
}

/** @param text the file's UTF-8, decoded as Latin-1 so that invalid bytes survive */
function parse(name: string, text: string): Migration {
  const refuse = (line: number, problem: string): never => {
    throw new UsageError(`${name}, line ${line}: ${problem}`);
  };
  const reader = new ScriptReader();
  const setup: Statement[] = [];
  const statements: Statement[] = [];
  let foreignKeys: Migration['foreignKeys'];
  let checksKeys = false;
  let begunAt: number | undefined;
  for (const item of [...reader.push(withCommentsRead(text, refuse)), ...reader.end()]) {
    const { line } = item;
    if (!('sql' in item)) return refuse(line, `${item.command} is a shell command, not SQL`);
    if (item.sql.includes(0) || !isUtf8(item.sql))
      refuse(line, 'the statement is not UTF-8 text: save the file as UTF-8');
    if (leadingTokens(item.sql, 1)[0] === 'VACUUM')
      refuse(line, 'VACUUM cannot run in a transaction: use `dqlited database vacuum` instead');
    const action = item.effects.control?.action;
    const pragma = pragmaOf(item.sql);
    const traits = pragma && pragmaTraits(pragma.name);
    if (action === 'rollback') refuse(line, 'ROLLBACK would discard the migration: remove it');
    else if (action === 'begin') begunAt = line;
    else if (action === 'commit') begunAt = undefined;
    else if (pragma?.name === 'foreign_key_check') checksKeys = true;
    else if (pragma?.name === 'foreign_keys' && pragma.argument !== undefined)
      foreignKeys = foreignKeys !== 'off' && isOn(pragma.argument) ? 'on' : 'off';
    else if (traits?.setBefore !== undefined || traits?.ignored) setup.push(item);
    else statements.push(item);
  }
  if (begunAt !== undefined) refuse(begunAt, 'this BEGIN has no COMMIT: is the file complete?');
  const dropsTable = statements.some(({ sql }) => leadingTokens(sql, 2).join() === 'DROP,TABLE');
  const hash = createHash('sha256')
    .update(text.replace(/(?<![\t\n\r ])[\t\n\r ]+$/, ''), 'latin1')
    .digest('hex');
  return { name, hash, setup, statements, foreignKeys, checksKeys, dropsTable };
}

/**
 * Acts on the comments that mean something to other tools. A down section is refused, because it
 * would run too. drizzle-kit's breakpoint ends a statement even without a semicolon.
 */
function withCommentsRead(text: string, refuse: (line: number, problem: string) => never): Buffer {
  const bytes = Buffer.from(text, 'latin1');
  for (const lexer = new SqlLexer(text); lexer.nextOfAnyKind(); ) {
    if (lexer.kind !== 'comment') continue;
    const { end, start } = lexer;
    const comment = text.slice(start, end).trim();
    if (comment === drizzleBreakpoint) bytes.write(';--', start);
    const words = comment.toLowerCase().match(/[a-z]+/g) ?? [];
    if (!downMarker.test(words.join(' '))) continue;
    const lines = text.slice(0, start).split('\n');
    if (/^[\s#]*$|;\s*$/.test(lines.at(-1) ?? ''))
      refuse(lines.length, `"${comment}" begins a down section: move that to a *.down.sql file`);
  }
  return bytes;
}

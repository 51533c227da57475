import { createHash, randomUUID } from 'node:crypto';
import { createWriteStream, rmSync } from 'node:fs';
import { mkdir, rm, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import type { Command } from 'commander';
import { signalOf } from '../../../packages/client/src/deadline.ts';
import { ClientError } from '../../../packages/client/src/errors.ts';
import { listDatabases } from '../../admin/database-list.ts';
import { DumpConnection, type DumpedImage, withoutLog } from '../../admin/dump.ts';
import { LeaderAccess } from '../../admin/leader-access.ts';
import { errorTable, Failure, isExpected, UsageError } from '../../base/errors.ts';
import { placeSqliteFile, targetOf } from '../../operations/offline/whole-file.ts';
import { address as anyAddress } from '../../operations/settings/setting-kinds.ts';
import { nameOfText, textOfName } from '../../protocol/kinds.ts';
import { describeMissing } from '../../sqlite-file/missing-features.ts';
import { exitCode } from '../failure.ts';
import { print, say, type Terminal } from '../output/terminal.ts';
import { parserOf, type ServersOptions, withServers } from '../shared-options.ts';

interface DumpOptions extends ServersOptions {
  readonly from?: string;
  readonly all?: true;
}

const TIMEOUT_MS = 600_000;
/** File systems allow 255 bytes, and SQLite needs room for `.db-journal`. */
const MAX_FILE_NAME_BYTES = 244;

/** Adds `dqlited dump DB [FILE]`: writes the committed version of a database to an SQLite file. */
export function addDumpCommand(program: Command, terminal: Terminal): void {
  const command = program
    .command('dump')
    .description('copy a database to an SQLite file')
    .argument('[database]', 'name of the database')
    .argument('[file]', 'file to write, "-" for stdout (default: the name of the database)')
    .option('--from <ADDRESS>', 'copy from this server instead of the leader', parserOf(anyAddress))
    .option('--all', 'copy every database into a directory (default: the current one)')
    .addHelpText(
      'after',
      `
Any SQLite program can open the file. Its pages are compared with those of the server, and when the command fails,
an older file stays as it was. With --all a database that fails does not stop the others; the exit code is 1 then.

Examples:
  dqlited dump app backup.db && sqlite3 backup.db "PRAGMA integrity_check"
  dqlited dump app - | gzip > app.db.gz
  dqlited dump --all --from 10.0.0.2:9001 backup`,
    );
  withServers(command, TIMEOUT_MS).action(
    async (database: string | undefined, file: string | undefined, options: DumpOptions) => {
      const source = new DumpSource(terminal, options);
      try {
        if (options.all !== true) await dumpOne(terminal, source, database, file);
        else if (file === undefined) await dumpAll(terminal, source, database ?? '.');
        else throw new UsageError('--all takes only the name of a directory');
      } finally {
        source.close();
      }
    },
  );
}

async function dumpOne(
  terminal: Terminal,
  source: DumpSource,
  database: string | undefined,
  file: string | undefined,
): Promise<void> {
  if (database === undefined) throw new UsageError('name a database, or use --all');
  const name = nameOfText(database);
  const isFileName = !/[/\\]|^\.\.?$/.test(database) && name.length <= MAX_FILE_NAME_BYTES;
  const target = file ?? (isFileName ? database : fileNameOf(name));
  if (target !== '-') return writeFile(terminal, source, name, target);
  // What is printed cannot be taken back, so only the search for the leader is repeated.
  const image = await source.read(name, async (found) => found);
  for await (const chunk of withoutLog(image)) await print(terminal, chunk);
}

/** Writes each database to a file of its own. Writes go on meanwhile: each file shows its database at one moment. */
async function dumpAll(terminal: Terminal, source: DumpSource, directory: string): Promise<void> {
  const databases = await source.list();
  await mkdir(directory, { recursive: true });
  if (databases.length === 0) say(terminal, 'there are no databases');
  const written = new Set<bigint | undefined>();
  let failed = 0;
  for (const { exactName, name } of databases) {
    try {
      let target = join(directory, fileNameOf(exactName));
      // Where the file system ignores the case of letters, "App" would replace "app".
      if (written.has(await inodeOf(target))) target = join(directory, fileNameOf(exactName, true));
      await writeFile(terminal, source, exactName, target);
      written.add((await inodeOf(target)) ?? -1n);
    } catch (error) {
      const endsAll = error instanceof ClientError && ['timeout', 'noLeader'].includes(error.code);
      if (endsAll || !isExpected(error)) throw error;
      say(terminal, `dqlited: ${name} was not dumped: ${error.message}`);
      failed++;
    }
  }
  if (failed > 0) throw new Failure(`${failed} of ${databases.length} databases were not dumped`);
}

async function inodeOf(path: string): Promise<bigint | undefined> {
  return (await stat(path, { bigint: true }).catch(() => undefined))?.ino;
}

/**
 * A file name for every database: what file names cannot hold is written as in URLs, and a long name is cut and gets a hash.
 * @param name has one character for each byte
 */
function fileNameOf(name: string, withHash = false): string {
  const isText = nameOfText(textOfName(name)) === name;
  const special = isText ? /^\.|[/\\%]/g : /^\.|[/\\%\x80-\xff]/g;
  const hex = (byte: string): string => `%${byte.charCodeAt(0).toString(16).toUpperCase()}`;
  const escaped = name.replace(special, hex);
  if (!withHash && escaped.length <= MAX_FILE_NAME_BYTES) return `${textOfName(escaped)}.db`;
  const hash = createHash('sha256').update(name, 'latin1').digest('hex').slice(0, 16);
  const start = textOfName(escaped.slice(0, MAX_FILE_NAME_BYTES - hash.length - 2));
  // No escaped name has "%-". The cut may have split a character.
  return `${start.replace(/\ufffd$/, '')}%-${hash}.db`;
}

/** The leader, or the server of `--from`. One connection serves all dumps while nothing fails. */
class DumpSource {
  readonly #terminal: Terminal;
  readonly #leader: LeaderAccess;
  readonly #from: string | undefined;
  #connection: DumpConnection | undefined;
  #hasWarned = false;

  constructor(terminal: Terminal, { dial, from, servers, timeout }: DumpOptions) {
    this.#terminal = terminal;
    this.#leader = new LeaderAccess(servers, dial, signalOf({ timeoutMs: timeout }));
    this.#from = from;
  }

  list(): ReturnType<typeof listDatabases> {
    const { dial, signal } = this.#leader;
    return this.#use(({ address }) => listDatabases(address, signal, dial));
  }

  /** Calls `work` with a database, and again when the leader is lost meanwhile. */
  read<T>(name: string, work: (image: DumpedImage) => Promise<T>): Promise<T> {
    return this.#use(async (connection) => {
      const image = await connection.image(name);
      if (!image.isCompared && !this.#hasWarned) {
        this.#hasWarned = true;
        say(this.#terminal, `${connection.address} sends no digest: only the size is compared`);
      }
      return work(image);
    }).catch((error: unknown) => {
      const isMissing =
        error instanceof ClientError && error.wire === errorTable.databaseNotFound.wire;
      throw isMissing ? new Failure(`there is no database "${textOfName(name)}"`) : error;
    });
  }

  close(): void {
    this.#connection?.close();
    this.#connection = undefined;
  }

  #use<T>(work: (connection: DumpConnection) => Promise<T>): Promise<T> {
    const attempt = async (): Promise<T> => {
      try {
        this.#connection ??= await this.#connect();
        return await work(this.#connection);
      } catch (error) {
        this.close();
        throw error;
      }
    };
    return this.#from === undefined ? this.#leader.repeating(attempt) : attempt();
  }

  #connect(): Promise<DumpConnection> {
    const { dial, signal } = this.#leader;
    if (this.#from === undefined) return this.#leader.openDumps();
    return DumpConnection.open(this.#from, signal, dial);
  }
}

async function writeFile(
  terminal: Terminal,
  source: DumpSource,
  name: string,
  target: string,
): Promise<void> {
  const sizeBytes = await source.read(name, (image) => writeWhole(target, image));
  say(terminal, `wrote ${sizeBytes} bytes to ${target}`);
  await warnOfAddedSql(terminal, target);
}

/** Says when the schema in a file needs functions that only the servers have. */
async function warnOfAddedSql(terminal: Terminal, path: string): Promise<void> {
  const { examine } = await import('../../sqlite-file/examine.ts');
  const added = await examine(path, (file) => file.added).catch((error: unknown) => {
    // The file is what the server has, whatever SQLite thinks of it.
    if (!isExpected(error)) throw error;
    return [];
  });
  if (added.length === 0) return;
  say(
    terminal,
    `${path} needs ${describeMissing(added)}, which plain SQLite lacks: statements that use this will fail there`,
  );
}

/** Writes to a temporary file, which gets its name at the end. Removes it after a failure or a signal. Returns the file's size. */
async function writeWhole(target: string, image: DumpedImage): Promise<number> {
  const path = await targetOf(target);
  const temporary = join(dirname(path), `.dqlited-${randomUUID()}.tmp`);
  const interrupt = (): void => {
    rmSync(temporary, { force: true });
    process.exit(exitCode.failed);
  };
  process.once('SIGINT', interrupt).once('SIGTERM', interrupt);
  try {
    const stream = createWriteStream(temporary, { flags: 'wx', mode: 0o600, flush: true });
    await pipeline(withoutLog(image), stream);
    const { size } = await stat(temporary);
    if (size !== image.sizeBytes) {
      throw new Failure(`${target} cannot be written: ${size} of ${image.sizeBytes} bytes arrived`);
    }
    placeSqliteFile(temporary, path);
    return size;
  } catch (error) {
    await rm(temporary, { force: true });
    if (!(error instanceof Error && 'syscall' in error)) throw error;
    // The part before the comma does not have the name of the temporary file, which the user does not know.
    throw new Failure(`${target} cannot be written: ${error.message.split(',')[0]}`);
  } finally {
    process.off('SIGINT', interrupt).off('SIGTERM', interrupt);
  }
}

import { randomUUID } from 'node:crypto';
import { rmSync } from 'node:fs';
import { mkdir, open, rm, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { Command } from 'commander';
import { listDatabases } from '../../admin/database-list.ts';
import { asStandaloneFile, DumpConnection, type DumpedImage } from '../../admin/dump.ts';
import { LeaderAccess } from '../../admin/leader-access.ts';
import {
  fileNameOf,
  maxFileNameBytes,
  placeSqliteFile,
  targetOf,
} from '../../admin/offline/whole-file.ts';
import { readBarrier } from '../../admin/read-barrier.ts';
import { errorTable, Failure, isExpected, UsageError } from '../../base/errors.ts';
import { nameOfText, textOfName } from '../../protocol/kinds.ts';
import { address as anyAddress } from '../../settings/setting-kinds.ts';
import { ClientError } from '../../wire/client-error.ts';
import { signalOf } from '../../wire/deadline.ts';
import { type ConfirmOptions, confirmReplacingFiles, wouldAsk, yesOption } from '../confirm.ts';
import { exitCode } from '../failure.ts';
import { print, say, type Terminal } from '../output/terminal.ts';
import { warnOfSchema } from '../schema-warnings.ts';
import { parserOf, type ServersOptions, withServers } from '../shared-options.ts';

interface DumpOptions extends ServersOptions, ConfirmOptions {
  readonly from?: string;
  readonly all?: true;
}

const timeoutMs = 600_000;
/** How long the `--from` server has to catch up. Its data is dumped anyway, as it may be the last copy. */
const catchUpMs = 5000;
/** How much is written between two flushes. */
const flushBytes = 32 * 1024 ** 2;

/**
 * Adds `dqlited dump DB [FILE]`, which writes the committed state of a database to an SQLite file.
 */
export function addDumpCommand(program: Command, terminal: Terminal): void {
  const command = program
    .command('dump')
    .description('copy a database to an SQLite file')
    .argument('[database]', 'name of the database')
    .argument('[file]', 'file to write, "-" for stdout (default: the name of the database)')
    .option('--from <ADDRESS>', 'copy from this server instead of the leader', parserOf(anyAddress))
    .option('--all', 'copy every database into a directory (default: the current one)')
    .addOption(yesOption('replacing a file'))
    .addHelpText(
      'after',
      `
Any SQLite program can open the file. Its pages are verified against the server's, and an existing file is left
untouched if the command fails. With --all, a failure in one database does not stop the others, but the exit code is 1.
--from works even without a quorum, and warns if the server cannot confirm that it has every acknowledged write.

Examples:
  dqlited dump app backup.db && sqlite3 backup.db "PRAGMA integrity_check"
  dqlited dump app - | gzip > app.db.gz
  dqlited dump --all --from 10.0.0.2:9001 backup`,
    );
  withServers(command, timeoutMs).action(
    async (database: string | undefined, file: string | undefined, options: DumpOptions) => {
      const source = new DumpSource(terminal, options);
      try {
        if (options.all !== true) await dumpOne(terminal, source, database, file);
        else if (file === undefined) await dumpAll(terminal, source, database ?? '.');
        else throw new UsageError('--all takes only the name of a directory');
        source.warnIfStale();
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
  const isFileName = !/[/\\]|^\.\.?$/.test(database) && name.length <= maxFileNameBytes;
  const target = file ?? (isFileName ? database : fileNameOf(name));
  if (target !== '-') {
    await source.confirmReplacing([target]);
    return writeFile(terminal, source, name, target);
  }
  // Output to stdout cannot be taken back, so retry only until the dump starts to arrive, and never
  // after printing has begun.
  const image = await source.read(name, async (found) => found);
  for await (const chunk of asStandaloneFile(image)) await print(terminal, chunk);
}

/**
 * Writes each database to its own file. Clients can keep writing meanwhile. Each file is a
 * consistent snapshot, but the snapshots are taken at different times.
 */
async function dumpAll(terminal: Terminal, source: DumpSource, directory: string): Promise<void> {
  const databases = await source.list();
  await source.confirmReplacing(
    databases.map(({ exactName }) => join(directory, fileNameOf(exactName))),
  );
  await mkdir(directory, { recursive: true });
  if (databases.length === 0) say(terminal, 'there are no databases');
  const written = new Set<bigint | undefined>();
  let failed = 0;
  for (const { exactName, name } of databases) {
    try {
      let target = join(directory, fileNameOf(exactName));
      // If the path refers to a file that this dump has already written, add a hash to the name.
      // This happens on a case-insensitive file system, where "App" would otherwise overwrite
      // "app".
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
 * Reads dumps from the leader, or from the `--from` server. One connection is reused for all dumps
 * until something fails.
 */
class DumpSource {
  readonly #terminal: Terminal;
  readonly #options: DumpOptions;
  readonly #from: string | undefined;
  #leader: LeaderAccess;
  #connection: DumpConnection | undefined;
  #hasWarned = false;
  #isCurrent: boolean | undefined;

  constructor(terminal: Terminal, options: DumpOptions) {
    this.#terminal = terminal;
    this.#options = options;
    this.#from = options.from;
    this.#leader = leaderOf(options);
  }

  /** Asks before files are replaced. The user's time does not count toward --timeout. */
  async confirmReplacing(paths: readonly string[]): Promise<void> {
    if (!wouldAsk(this.#terminal, this.#options)) return;
    this.close();
    await confirmReplacingFiles(this.#terminal, this.#options, paths);
    this.#leader = leaderOf(this.#options);
  }

  async list(): ReturnType<typeof listDatabases> {
    const { dial, signal } = this.#leader;
    await this.#catchUp();
    const databases = await this.#use(({ address }) => listDatabases(address, signal, dial));
    if (databases.length > 0 || this.#isCurrent !== false) return databases;
    throw new Failure(`${this.#from} has no databases, and cannot confirm that it is up to date`);
  }

  /** Tells the user if what was dumped may be out of date. */
  warnIfStale(): void {
    if (this.#isCurrent !== false) return;
    const cause = `${this.#from} cannot confirm that it is up to date`;
    say(this.#terminal, `warning: ${cause}, so the dump may lack acknowledged writes`);
  }

  async #catchUp(): Promise<void> {
    if (this.#from === undefined) return;
    const { dial, timeout } = this.#options;
    const waitMs = Math.min(catchUpMs, Math.ceil(timeout / 4));
    this.#isCurrent ??= await readBarrier(this.#from, dial, waitMs);
  }

  /** Calls `work` with a snapshot of the database, and retries if the leader is lost meanwhile. */
  async read<T>(name: string, work: (image: DumpedImage) => Promise<T>): Promise<T> {
    await this.#catchUp();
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
      const where = this.#isCurrent === false ? ` on ${this.#from}, which may be out of date` : '';
      throw isMissing ? new Failure(`there is no database "${textOfName(name)}"${where}`) : error;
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
    return this.#from === undefined ? this.#leader.withRetries(attempt) : attempt();
  }

  #connect(): Promise<DumpConnection> {
    const { dial, signal } = this.#leader;
    if (this.#from === undefined) return this.#leader.openDumps();
    return DumpConnection.open(this.#from, signal, dial);
  }
}

function leaderOf({ dial, servers, timeout }: DumpOptions): LeaderAccess {
  return new LeaderAccess(servers, dial, signalOf({ timeoutMs: timeout }));
}

async function writeFile(
  terminal: Terminal,
  source: DumpSource,
  name: string,
  target: string,
): Promise<void> {
  const sizeBytes = await source.read(name, (image) => writeWhole(target, image));
  say(terminal, `wrote ${sizeBytes} bytes to ${target}`);
  await warnOfSchema(terminal, target);
}

/**
 * Writes to a temporary file and renames it into place, cleaning up after a failure or a signal.
 * Returns the file's size.
 */
async function writeWhole(target: string, image: DumpedImage): Promise<number> {
  const path = await targetOf(target);
  const temporary = join(dirname(path), `.dqlited-${randomUUID()}.tmp`);
  const interrupt = (): void => {
    rmSync(temporary, { force: true });
    process.exit(exitCode.failed);
  };
  process.once('SIGINT', interrupt).once('SIGTERM', interrupt);
  try {
    await writeDurably(temporary, asStandaloneFile(image));
    const { size } = await stat(temporary);
    if (size !== image.sizeBytes) {
      throw new Failure(`${target} cannot be written: ${size} of ${image.sizeBytes} bytes arrived`);
    }
    placeSqliteFile(temporary, path);
    return size;
  } catch (error) {
    await rm(temporary, { force: true });
    if (!(error instanceof Error && 'syscall' in error)) throw error;
    // Keep only the part of the message before the comma. The rest names the temporary file, which
    // would mean nothing to the user.
    throw new Failure(`${target} cannot be written: ${error.message.split(',')[0]}`);
  } finally {
    process.off('SIGINT', interrupt).off('SIGTERM', interrupt);
  }
}

/** Creates a file. It is flushed as it grows, so that the disk works while the rest arrives. */
async function writeDurably(path: string, chunks: AsyncIterable<Buffer>): Promise<void> {
  const file = await open(path, 'wx', 0o600);
  try {
    let flushing: Promise<void> | undefined;
    let unflushedBytes = 0;
    for await (const chunk of chunks) {
      await file.appendFile(chunk);
      unflushedBytes += chunk.length;
      if (unflushedBytes < flushBytes) continue;
      // The kernel reports a failed write to only one flush, so each must be awaited.
      await flushing;
      flushing = file.datasync();
      flushing.catch(() => {});
      unflushedBytes = 0;
    }
    await flushing;
    await file.sync();
  } finally {
    await file.close();
  }
}

import { createWriteStream, rmSync } from 'node:fs';
import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import type { Command } from 'commander';
import { signalOf } from '../../packages/client/src/deadline.ts';
import type { Dial } from '../../packages/client/src/socket.ts';
import { Cluster } from '../admin/cluster.ts';
import { listDatabases } from '../admin/databases.ts';
import { dumpFiles } from '../admin/dump.ts';
import { Failure, UsageError } from '../base/errors.ts';
import { placeSqliteFile, targetOf } from '../server/offline/whole-file.ts';
import { exitCode } from './failure.ts';
import { type ServersOptions, withServers } from './shared-options.ts';
import { print, say, type Terminal } from './terminal.ts';

interface DumpOptions extends ServersOptions {
  readonly from?: string;
  readonly all?: true;
}

const TIMEOUT_MS = 600_000;
/** Bytes 18 and 19 of a database file tell its journal mode: 1 is a rollback journal, 2 is a write-ahead log. */
const VERSIONS_OFFSET = 18;

/** Adds `dqlited dump DB [FILE]`: writes the committed version of a database to an SQLite file. */
export function addDumpCommand(program: Command, terminal: Terminal): void {
  const command = program
    .command('dump')
    .description('copy a database to an SQLite file')
    .argument('[database]', 'name of the database')
    .argument('[file]', 'file to write, "-" for stdout (default: the name of the database)')
    .option('--from <ADDRESS>', 'copy from this server instead of the leader')
    .option('--all', 'copy every database into a directory (default: the current one)')
    .addHelpText(
      'after',
      `
Any SQLite program can open the file. When the command fails, no incomplete file is left.

Examples:
  dqlited dump app backup.db && sqlite3 backup.db "PRAGMA integrity_check"
  dqlited dump app - | gzip > app.db.gz
  dqlited dump --all --from 10.0.0.2:9001 backup`,
    );
  withServers(command, TIMEOUT_MS).action(
    async (database: string | undefined, file: string | undefined, options: DumpOptions) => {
      const signal = signalOf({ timeoutMs: options.timeout });
      const address =
        options.from ?? (await new Cluster(options.servers, options.dial).leader(signal));
      if (options.all === true) {
        if (file !== undefined) throw new UsageError('--all takes only the name of a directory');
        await dumpAll(terminal, {
          address,
          directory: database ?? '.',
          dial: options.dial,
          signal,
        });
        return;
      }
      if (database === undefined) throw new UsageError('name a database, or use --all');
      const target = file ?? database;
      if (file === undefined && /[/\\\0]/.test(target)) {
        throw new UsageError(
          `the name of the database "${database}" cannot be used as a file name: name a file, too`,
        );
      }
      const chunks = imageOf(address, database, options.dial, signal);
      if (target === '-') {
        for await (const chunk of chunks) await print(terminal, chunk);
      } else say(terminal, `wrote ${await writeWhole(target, chunks)} bytes to ${target}`);
    },
  );
}

/** Writes each database to a file of its own. Writes go on meanwhile: each file shows its database at one moment. */
async function dumpAll(
  terminal: Terminal,
  from: {
    readonly address: string;
    readonly directory: string;
    readonly dial: Dial;
    readonly signal: AbortSignal | undefined;
  },
): Promise<void> {
  const { address, dial, directory, signal } = from;
  await mkdir(directory, { recursive: true });
  const databases = await listDatabases(address, signal, dial);
  if (databases.length === 0) say(terminal, `${address} has no databases`);
  for (const { name } of databases) {
    const target = join(directory, fileNameOf(name));
    const chunks = imageOf(address, name, dial, signal);
    say(terminal, `wrote ${await writeWhole(target, chunks)} bytes to ${target}`);
  }
}

/** Names may hold characters that file names cannot have. */
function fileNameOf(database: string): string {
  const name = database.replace(/[/\\\0%]/g, (character) => encodeURIComponent(character));
  return `${name.replace(/^\./, '%2E')}.db`;
}

/** The bytes of the database file. Changes the journal mode to a rollback journal, so that no `-wal` file is needed. */
async function* imageOf(
  address: string,
  database: string,
  dial: Dial,
  signal: AbortSignal | undefined,
): AsyncGenerator<Buffer> {
  for await (const { name, sizeBytes, chunks } of dumpFiles(address, database, signal, dial)) {
    if (name.endsWith('-wal') && sizeBytes > 0) {
      throw new Failure(
        `${address} sends a write-ahead log, which this command cannot add to the file: use the dqlite shell`,
      );
    }
    let offset = 0;
    for await (const chunk of chunks) {
      yield offset <= VERSIONS_OFFSET + 1 ? withoutLog(chunk, offset) : chunk;
      offset += chunk.length;
    }
  }
}

/** Changes the bytes that tell the journal mode, if they are in this chunk. */
function withoutLog(chunk: Buffer, offset: number): Buffer {
  const copy = Buffer.from(chunk);
  for (const at of [VERSIONS_OFFSET - offset, VERSIONS_OFFSET + 1 - offset]) {
    if (at >= 0 && at < copy.length) copy[at] = 1;
  }
  return copy;
}

/** Writes to a temporary file and renames it at the end. Removes it after a failure or Ctrl-C. Returns the file's size. */
async function writeWhole(target: string, chunks: AsyncIterable<Buffer>): Promise<number> {
  const path = await targetOf(target);
  const temporary = `${path}.${process.pid}.tmp`;
  const interrupt = (): void => {
    rmSync(temporary, { force: true });
    process.exit(exitCode.failed);
  };
  process.once('SIGINT', interrupt);
  try {
    const stream = createWriteStream(temporary, { flags: 'wx', mode: 0o600, flush: true });
    await pipeline(chunks, stream);
    placeSqliteFile(temporary, path);
    return stream.bytesWritten;
  } catch (error) {
    await rm(temporary, { force: true });
    if (!(error instanceof Error && 'syscall' in error)) throw error;
    // The part before the comma does not have the name of the temporary file, which the user does not know.
    throw new Failure(`${target} cannot be written: ${error.message.split(',')[0]}`);
  } finally {
    process.off('SIGINT', interrupt);
  }
}

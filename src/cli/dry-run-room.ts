import { errorTable, Failure } from '../base/errors.ts';
import { megabytes } from './output/megabytes.ts';
import type { Terminal } from './output/terminal.ts';
import { askRemoteServer } from './remote-server.ts';
import { firstReply, type RunningServer, selectedServers } from './running-server.ts';
import type { ServersOptions } from './shared-options.ts';

/** The disk space to plan for each byte of data: see docs/operations/memory.md. */
const diskFactor = 4;
const askMs = 10_000;

/**
 * The limits that a dry run does not meet on the leader, because it stores nothing: free disk space
 * and --max-databases, which also bounds the memory. Pages themselves spill to disk.
 */
export class DryRunRoom {
  /** Each fact is an Error if it could not be read. */
  readonly #freeBytes = new Map<string, number | Error>();
  #maxDatabases: number | Error = 0;
  #bytes = 0;
  #created = 0;

  static async of(terminal: Terminal, given: ServersOptions): Promise<DryRunRoom> {
    const [room, options] = [new DryRunRoom(), { ...given, timeout: askMs }];
    const servers = await selectedServers(options, terminal.environment);
    const readDisk = async (address: string, ask: RunningServer['ask']): Promise<void> => {
      const free = await ask('metrics').then(freeBytesIn, (error: Error) => error);
      room.#freeBytes.set(address, free);
    };
    const readLimits = async ({ ask }: RunningServer): Promise<void> => {
      const status = await ask('status', { limit: 1 });
      const others = status.servers.filter(({ id, role }) => id !== status.id && role !== 'spare');
      await Promise.all([
        readDisk(status.address, ask),
        ...others.map(({ address }) =>
          readDisk(address, (...call) => askRemoteServer(address, options, ...call)),
        ),
      ]);
      const settings = await ask('settings');
      room.#maxDatabases = Number(settings.find(({ name }) => name === 'maxDatabases')?.value);
    };
    await firstReply(servers, readLimits).catch((error: Error) => {
      room.#maxDatabases = error;
      if (room.#freeBytes.size === 0) room.#freeBytes.set('the servers', error);
    });
    return room;
  }

  /**
   * Counts a file that a real run would load.
   * @param existing the number of databases before the run, if this one is new
   */
  take(bytes: number, existing?: number): this {
    const max = this.#maxDatabases;
    if (
      existing !== undefined &&
      existing + ++this.#created > (max instanceof Error ? Infinity : max)
    )
      throw new Failure(errorTable.tooManyDatabases.message);
    this.#bytes += bytes;
    return this;
  }

  /** Returns why the files are not known to fit together, or the empty string if they are. */
  doubts(): string {
    const needed = diskFactor * this.#bytes;
    const doubts = [...this.#freeBytes].flatMap(([server, free]) => {
      if (needed === 0 || (typeof free === 'number' && needed <= free)) return [];
      return free instanceof Error
        ? `the free disk space of ${server} could not be checked (${free.message})`
        : `the disk of ${server} has ${megabytes(free)} free, but ${megabytes(this.#bytes)} of data can take ${megabytes(needed)}`;
    });
    // The leader has checked that there is room for one more database.
    if (this.#created > 1 && this.#maxDatabases instanceof Error)
      doubts.push(`--max-databases could not be checked (${this.#maxDatabases.message})`);
    return doubts.length > 0 ? `a real run may fail: ${doubts.join('; ')}` : '';
  }
}

function freeBytesIn(metrics: string): number | Error {
  const [, bytes] = /^dqlited_disk_free_bytes\S* (\S+)/m.exec(metrics) ?? [];
  return bytes === undefined ? new Failure('it is not reported') : Number(bytes);
}

// The protocol between the SQLite extension and `dqlited run`. Its other end is
// native-aio/vfs/src/link.rs. Every message starts with four little-endian 32-bit words: the
// operation (in a reply, an SQLite result code), two arguments, and the length of the payload.

import type { Socket } from 'node:net';
import { conflictCode } from '../base/error-table.ts';
import { Failure } from '../base/errors.ts';
import { SerialQueue } from '../base/serial-queue.ts';
import { ByteQueue } from '../protocol/byte-queue.ts';
import { pageBytes } from '../protocol/commands.ts';
import { maxPagesPerRequest } from '../protocol/page-access.ts';
import { system } from '../runtime/native/system.ts';
import { verdictOn } from './failures.ts';
import type { PageClient } from './page-client.ts';

const protocolVersion = 1;
const headerBytes = 16;
const numberBytes = 4;
const maxPayloadBytes = maxPagesPerRequest * (numberBytes + pageBytes);

const operations = {
  open: 1,
  begin: 2,
  read: 3,
  lock: 4,
  queue: 5,
  unlock: 6,
  commit: 7,
  end: 8,
  keepAlive: 9,
  delegation: 10,
} as const;

const writeOperations: ReadonlySet<number> = new Set([
  operations.lock,
  operations.queue,
  operations.commit,
]);
const sqliteReadonly = 8;

/** The bits in the second argument of `commit`. */
const partFlags = { first: 1, last: 2 } as const;

/** Set in the second argument of the reply to `begin` or `commit` if `delegation` would succeed. */
const offersDelegation = 1 << 8;

const warnings = {
  overdue:
    'a transaction or a query has been open for longer than --max-transaction-time, and will be rolled back if it stays idle',
  lostInMidQuery:
    'a statement was aborted because its transaction did not survive a change of leader: run the transaction again',
} as const;

interface Message {
  readonly operation: number;
  readonly a: number;
  readonly b: number;
  readonly payload: Buffer;
}

export interface ExtensionLinkDependencies {
  /** True if the process may not write the mapped file. */
  readonly isReadOnly: boolean;
  /** Returns a client for the mapped file with this index. */
  open(file: number): PageClient;
  /** Reports the cause of an error, for which SQLite's result code has no room. */
  warn(file: number, message: string): void;
}

/** Serves one socket of the extension, which belongs to one SQLite connection at a time. */
export class ExtensionLink {
  client: PageClient | undefined;
  readonly #socket: Socket;
  readonly #deps: ExtensionLinkDependencies;
  readonly #input = new ByteQueue();
  readonly #jobs = new SerialQueue();
  #pendingJobs = 0;
  #file = 0;

  constructor(socket: Socket, deps: ExtensionLinkDependencies) {
    this.#socket = socket;
    this.#deps = deps;
    socket.on('data', (bytes: Buffer) => this.#receive(bytes));
    for (const event of ['error', 'end']) socket.on(event, () => this.close());
  }

  /** Lets the client do its deferred work, unless it is serving a request. */
  tidyUp(): void {
    const { client } = this;
    if (this.#pendingJobs > 0 || client === undefined) return;
    client.observeDelegation();
    if (!client.needsTidying) return;
    void this.#run(async () => {
      if ((await client.tidyUp()) === 'overdue') this.#deps.warn(this.#file, warnings.overdue);
    });
  }

  close(): void {
    this.#socket.destroy();
    this.client?.close();
  }

  #receive(bytes: Buffer): void {
    const input = this.#input;
    input.push(bytes);
    while (input.length >= headerBytes) {
      const length = input.peekUint32(12) ?? 0;
      if (length > maxPayloadBytes) this.close();
      if (input.length < headerBytes + length) return;
      const whole = input.take(headerBytes + length);
      const message = {
        operation: whole.readUInt32LE(0),
        a: whole.readUInt32LE(4),
        b: whole.readUInt32LE(8),
        payload: whole.subarray(headerBytes),
      };
      // A keep-alive gets no reply, so the application does not wait for it. During an outage, they
      // would pile up and each delay its next request by a timeout.
      if (message.operation === operations.keepAlive && this.#pendingJobs > 0) continue;
      void this.#run(() => this.#result(message));
    }
  }

  async #run(job: () => Promise<void>): Promise<void> {
    this.#pendingJobs++;
    await this.#jobs.run(job);
    this.#pendingJobs--;
  }

  async #result(message: Message): Promise<void> {
    try {
      await this.#perform(message);
    } catch (error) {
      if (this.#socket.destroyed) return;
      const { code, message: cause } = verdictOn(error);
      if (cause !== undefined) this.#deps.warn(this.#file, cause);
      // The extension does not report this conflict as lock contention, so it needs an explanation.
      else if (code === conflictCode && message.operation === operations.read && message.a > 1)
        this.#deps.warn(this.#file, warnings.lostInMidQuery);
      this.#reply(code);
    }
  }

  async #perform({ a, b, operation, payload }: Message): Promise<void> {
    const { client } = this;
    if (client === undefined)
      return operation === operations.open ? this.#open(a, b) : this.close();
    if (this.#deps.isReadOnly && writeOperations.has(operation)) return this.#reply(sqliteReadonly);
    switch (operation) {
      case operations.begin: {
        const { changed, invalid, pageCount, pages } = await client.begin();
        return this.#reply(
          0,
          pageCount,
          invalid | offerOf(client),
          [changed.length, ...changed],
          pages,
        );
      }
      case operations.read:
        return this.#reply(0, 0, 0, [], await client.read(a, b));
      case operations.lock:
        await client.lock(system.watchProcess({ id: a, namespace: b }));
        return this.#reply(0);
      case operations.queue:
        await client.queue(a, b);
        return this.#reply(0);
      case operations.unlock:
        await client.unlock();
        return this.#reply(0);
      case operations.commit: {
        if (payload.length !== a * (numberBytes + pageBytes)) return this.close();
        const result = await client.commit({
          numbers: Array.from({ length: a }, (_, at) => payload.readUInt32LE(at * numberBytes)),
          pages: payload.subarray(a * numberBytes),
          isFirst: (b & partFlags.first) !== 0,
          isLast: (b & partFlags.last) !== 0,
        });
        return this.#reply(0, result === 'resend' ? 1 : 0, offerOf(client));
      }
      case operations.end:
        return client.end();
      case operations.keepAlive:
        return client.keepAlive();
      case operations.delegation: {
        const delegation = client.lease.grantDelegation();
        if (delegation === undefined) return this.close();
        const generation = [delegation.generation & 0xffff_ffffn, delegation.generation >> 32n].map(
          Number,
        );
        return this.#reply(
          0,
          delegation.slot,
          delegation.durationMs,
          generation,
          Buffer.from(delegation.path),
        );
      }
      default:
        return this.close();
    }
  }

  #open(file: number, version: number): void {
    this.#file = file;
    if (version !== protocolVersion) {
      throw new Failure(
        'the program has loaded the extension of another version of dqlited: load the one in DQLITED_EXTENSION',
      );
    }
    this.client = this.#deps.open(file);
    this.#reply(0);
  }

  #reply(code: number, a = 0, b = 0, numbers: readonly number[] = [], pages?: Uint8Array): void {
    const length = numbers.length * numberBytes + (pages?.length ?? 0);
    const bytes = Buffer.allocUnsafe(headerBytes + length);
    let at = 0;
    for (const word of [code, a, b, length, ...numbers]) at = bytes.writeUInt32LE(word, at);
    if (pages !== undefined) bytes.set(pages, at);
    this.#socket.write(bytes);
  }
}

function offerOf({ lease }: PageClient): number {
  return lease.offersDelegation ? offersDelegation : 0;
}

import type { Socket } from 'node:net';
import { Failure } from '../base/errors.ts';
import { loadHashing } from '../base/hashing.ts';
import { nameOfText } from '../protocol/kinds.ts';
import { PagesDigest } from '../protocol/pages-digest.ts';
import { type Request, requests } from '../protocol/requests.ts';
import { Writer } from '../protocol/words.ts';
import { connectTo } from '../runtime/native/endpoints.ts';
import { Connection } from '../wire/connection.ts';
import { errorOfSignal } from '../wire/deadline.ts';
import { isUnknownRequest } from '../wire/queries/cluster.ts';
import { refuseNul } from '../wire/refuse-nul.ts';
import type { Dial } from '../wire/socket.ts';
import { type DumpedFile, DumpInput } from './dump-input.ts';

/** A database that is being streamed from a server. */
export interface DumpedImage {
  readonly sizeBytes: number;
  /**
   * The contents of the database file, in whole pages.
   * @throws Failure after the last chunk, if the digest does not match the server's
   */
  readonly chunks: AsyncIterable<Buffer>;
  /** The digest of the chunks read so far. */
  readonly digest: PagesDigest;
  /** Whether the server sends a digest to verify against. C servers do not. */
  readonly isCompared: boolean;
}

/**
 * Dumps a database from the server at `address`, which need not be the leader. Yields two files:
 * the database and its write-ahead log, which is empty except on old C servers. The caller must
 * consume each file's chunks before advancing to the next file.
 */
export async function* dumpFiles(
  address: string,
  database: string,
  signal?: AbortSignal,
  dial: Dial = connectTo,
): AsyncGenerator<DumpedFile> {
  refuseNul(database);
  const connection = await DumpConnection.open(address, signal, dial);
  try {
    yield* connection.files(nameOfText(database));
  } finally {
    connection.close();
  }
}

/**
 * A connection that runs dumps sequentially. Database names are passed as Latin-1 strings. The
 * caller must close the connection after an error.
 */
export class DumpConnection {
  readonly address: string;
  readonly #socket: Socket;
  readonly #input: DumpInput;
  #knowsDigests = true;

  static async open(
    address: string,
    signal: AbortSignal | undefined,
    dial: Dial,
  ): Promise<DumpConnection> {
    return new DumpConnection(address, await Connection.openSession(address, signal, dial), signal);
  }

  private constructor(address: string, socket: Socket, signal: AbortSignal | undefined) {
    this.address = address;
    this.#socket = socket;
    this.#input = new DumpInput(socket, address);
    const abort = (): void => void socket.destroy(signal && errorOfSignal(signal));
    signal?.addEventListener('abort', abort);
    socket.once('close', () => signal?.removeEventListener('abort', abort));
  }

  /** Makes the connection lead to the leader, whichever server has accepted it. */
  async relay(): Promise<void> {
    this.#send({ kind: 'relay', format: 0n });
    await this.#responseIfSupported();
  }

  /**
   * Ensures that subsequent dumps include every write acknowledged so far. Without this check, the
   * server could be a deposed leader, or a new leader that has not yet applied its log. C servers
   * do not support the check.
   * @throws ClientError `notLeader`
   */
  async confirmLeader(): Promise<void> {
    this.#send({ kind: 'newestEntry', after: 0 });
    await this.#responseIfSupported();
  }

  /** See `dumpFiles`. */
  async *files(filename: string): AsyncGenerator<DumpedFile> {
    this.#send({ kind: 'dump', filename });
    if ((await this.#input.readResponse()) !== 'files') throw this.#input.unexpected();
    for (let left = await this.#input.word(); left > 0; left--) yield await this.#input.file();
  }

  /** Starts to dump a database. The caller must consume all chunks before making another call. */
  async image(filename: string): Promise<DumpedImage> {
    const digest = new PagesDigest(await loadHashing());
    const kind = await this.#askForImage(filename);
    const isCompared = kind === 'checkedFiles';
    const hasFiles = isCompared || kind === 'files';
    if (!hasFiles || (await this.#input.word()) !== 2n) throw this.#input.unexpected();
    const file = await this.#input.file();
    const chunks = this.#checkedChunks(file, digest, isCompared);
    return { sizeBytes: file.sizeBytes, chunks, digest, isCompared };
  }

  close(): void {
    this.#socket.destroy();
  }

  async #askForImage(filename: string): Promise<string> {
    if (this.#knowsDigests) {
      this.#send({ kind: 'checkedDump', filename });
      const kind = await this.#responseIfSupported();
      if (kind !== undefined) return kind;
      this.#knowsDigests = false;
    }
    this.#send({ kind: 'dump', filename });
    return this.#input.readResponse();
  }

  async *#checkedChunks(
    { chunks }: DumpedFile,
    digest: PagesDigest,
    isCompared: boolean,
  ): AsyncGenerator<Buffer> {
    for await (const chunk of chunks) {
      digest.add(chunk);
      yield chunk;
    }
    const log = await this.#input.file();
    if (log.sizeBytes > 0) {
      throw new Failure(
        `${this.address} sends a write-ahead log, which this command cannot add to the file: use the dqlite shell`,
      );
    }
    if (isCompared && (await this.#input.word()) !== digest.value) {
      throw new Failure(
        `the pages received differ from those that ${this.address} sent: check the network, and try again`,
      );
    }
  }

  /**
   * Reads a response and returns its kind, or undefined if the server does not support the request.
   */
  async #responseIfSupported(): Promise<string | undefined> {
    try {
      return await this.#input.readResponse();
    } catch (error) {
      if (isUnknownRequest(error)) return undefined;
      throw error;
    }
  }

  #send(request: Request): void {
    const writer = new Writer();
    requests.write(writer, request);
    this.#socket.write(writer.takeBytes());
  }
}

/**
 * Bytes 18 and 19 of a database file hold its journal mode: 1 for a rollback journal, 2 for a
 * write-ahead log.
 */
const versionsOffset = 18;

/**
 * Yields the database file with its journal mode set to a rollback journal, so that it needs no
 * `-wal` file.
 */
export async function* asStandaloneFile({ chunks }: DumpedImage): AsyncGenerator<Buffer> {
  let isFirst = true;
  for await (const chunk of chunks) {
    if (isFirst) chunk.subarray(versionsOffset, versionsOffset + 2).fill(1);
    isFirst = false;
    yield chunk;
  }
}

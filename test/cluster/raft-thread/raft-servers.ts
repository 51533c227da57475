import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Test } from 'tap';
import type { Index, ServerId, Term } from '../../../src/base/ids.ts';
import { nullLogger } from '../../../src/base/logger.ts';
import { openRaftStore } from '../../../src/cluster/consensus/raft-storage.ts';
import { peerLimits } from '../../../src/cluster/peers/peer-limits.ts';
import {
  RaftThread,
  type RaftThreadOptions,
} from '../../../src/cluster/raft-thread/raft-thread.ts';
import { encodeConfiguration } from '../../../src/protocol/configuration.ts';
import { Framer } from '../../../src/protocol/framer.ts';
import type { Server } from '../../../src/protocol/log.ts';
import { decodeRequest } from '../../../src/protocol/requests.ts';
import { responses } from '../../../src/protocol/responses.ts';
import { Writer } from '../../../src/protocol/words.ts';
import type { Applied, Ticket, Transition } from '../../../src/raft/events.ts';
import { type RaftOptions, raftOptions } from '../../../src/raft/options.ts';
import type { StateMachine } from '../../../src/raft/ports.ts';
import type { Snapshot, SnapshotData } from '../../../src/raft/types.ts';
import { nodeClock } from '../../../src/runtime/process/node-clock.ts';

/**
 * A state machine that records applied commands as strings. Its snapshot is the list of commands.
 */
class RecordingMachine implements StateMachine {
  readonly commands: string[] = [];
  readonly transitions: Transition[] = [];
  /**
   * The commands that this server proposed, by ticket. They are kept here because Raft omits the
   * data when it hands a server its own proposals to apply.
   */
  readonly own = new Map<Ticket, string>();
  snapshots = 0;
  restores = 0;
  #waiting: { done: () => boolean; resolve: () => void }[] = [];

  apply(entries: readonly Applied[]): void {
    for (const { entry, ticket } of entries) {
      if (entry.type !== 'command') continue;
      this.commands.push(
        (ticket === undefined ? undefined : this.own.get(ticket)) ?? textOf(entry.data),
      );
    }
    this.#wake();
  }

  transition(transition: Transition): void {
    this.transitions.push(transition);
    this.#wake();
  }

  takeSnapshot(): SnapshotData {
    this.snapshots++;
    const bytes = Buffer.from(JSON.stringify(this.commands));
    return {
      sizeBytes: bytes.length,
      chunks: async function* () {
        for (let at = 0; at < bytes.length; at += 100) yield bytes.subarray(at, at + 100);
      },
      release: () => {},
    };
  }

  async restore(snapshot: Snapshot): Promise<void> {
    const chunks: Uint8Array[] = [];
    for await (const chunk of snapshot.data.chunks()) chunks.push(chunk);
    const bytes = Buffer.concat(chunks);
    if (bytes.length !== snapshot.data.sizeBytes) throw new Error(`${bytes.length} bytes`);
    this.commands.splice(0, this.commands.length, ...JSON.parse(bytes.toString()));
    this.restores++;
    this.#wake();
  }

  get newest(): Transition | undefined {
    return this.transitions.at(-1);
  }

  until(done: () => boolean): Promise<void> {
    if (done()) return Promise.resolve();
    return new Promise((resolve) => this.#waiting.push({ done, resolve }));
  }

  #wake(): void {
    const ready = this.#waiting.filter(({ done }) => done());
    this.#waiting = this.#waiting.filter((waiting) => !ready.includes(waiting));
    for (const { resolve } of ready) resolve();
  }
}

export function command(text: string): Buffer {
  const bytes = Buffer.alloc(Math.ceil((Buffer.byteLength(text) + 1) / 8) * 8);
  bytes.write(text);
  return bytes;
}

function textOf(data: Buffer): string {
  return data.toString('utf8', 0, data.indexOf(0));
}

/**
 * Creates a data directory whose log starts with a configuration of `servers`, or an empty one if
 * there are none.
 */
export async function directoryFor(t: Test, servers: readonly Server[]): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'dqlited-raft-host-'));
  t.teardown(() => rm(directory, { recursive: true, force: true }));
  if (servers.length === 0) return directory;
  const storage = { directory, disk: 'node', trailingEntries: 64, autoRecovery: false } as const;
  const store = openRaftStore(storage, nodeClock, nullLogger);
  await store.load();
  const data = encodeConfiguration({ servers });
  await store.persist({
    write: 1,
    vote: { term: 1 as Term, votedFor: undefined },
    snapshot: undefined,
    truncateFrom: undefined,
    append: [{ index: 1 as Index, term: 1 as Term, type: 'change', data }],
    // biome-ignore lint/suspicious/noThenProperty: the interface has this name, and no code awaits this object
    then: [],
  });
  await store.close();
  return directory;
}

/** A server without SQL: a Raft thread, and a listener for other servers. */
export class TestServer {
  readonly id: ServerId;
  readonly machine = new RecordingMachine();
  readonly sockets = new Set<Socket>();
  directory = '';
  #listener = createServer((socket) => this.#accepted(socket));
  #host: RaftThread | undefined;
  #logs: string[] = [];

  constructor(id: bigint) {
    this.id = id as ServerId;
  }

  async listen(): Promise<Server> {
    this.#listener.listen(0, '127.0.0.1');
    await once(this.#listener, 'listening');
    return { id: this.id, address: this.address, role: 'voter' };
  }

  get address(): string {
    return `127.0.0.1:${(this.#listener.address() as AddressInfo).port}`;
  }

  get host(): RaftThread {
    if (this.#host === undefined) throw new Error('not started');
    return this.#host;
  }

  async start(raft: Partial<RaftOptions> = {}): Promise<void> {
    const { id, address, machine, directory } = this;
    const times = { electionTimeoutMs: 500, heartbeatMs: 50 };
    const options: RaftThreadOptions = {
      node: {
        self: { id, address },
        join: [],
        raft: raftOptions({ id, ...times, ...raft }),
        peers: peerLimits(times.electionTimeoutMs),
        backlogBytes: 1 << 20,
      },
      storage: { directory, disk: 'node', trailingEntries: 64, autoRecovery: false },
      logLevel: 'warn',
      tls: undefined,
      trace: { parts: [], server: id, clockOffsetMs: 0 },
      mainThreadLimitMs: undefined,
    };
    const logger = {
      ...nullLogger,
      warn: (_: object, message: string) => void this.#logs.push(message),
    };
    const fatal = (error: Error): void => {
      throw error;
    };
    this.#host = await RaftThread.start(options, {
      machine,
      logger: { ...logger, child: () => logger },
      fatal,
    });
  }

  propose(text: string): void {
    const { consensus, proposer } = this.host;
    this.machine.own.set(proposer.propose(consensus.latest.term, command(text)), text);
    proposer.batches?.send();
  }

  async stop(): Promise<void> {
    this.#listener.close();
    for (const socket of this.sockets) socket.destroy();
    await this.#host?.stop();
  }

  #accepted(socket: Socket): void {
    // This server has not started yet. The peer will reconnect later.
    if (this.#host === undefined) {
      socket.destroy();
      return;
    }
    this.sockets.add(socket);
    socket.on('close', () => this.sockets.delete(socket));
    socket.on('error', () => {});
    const framer = new Framer();
    let version: ReturnType<Framer['handshake']>;
    const onData = (chunk: Buffer): void => {
      framer.push(chunk);
      version ??= framer.handshake();
      const frame = version && framer.next();
      if (frame === undefined) return;
      const request = decodeRequest(frame);
      if (request.kind !== 'connect') {
        socket.write(this.#responseOf(request));
        return;
      }
      socket.off('data', onData);
      this.host.adoptPeer(
        socket,
        { id: request.id as ServerId, address: request.address },
        framer.takeRest(),
      );
    };
    socket.on('data', onData);
  }

  /**
   * Builds the response to a CLUSTER or LEADER request. Servers use these client requests to ask
   * each other for the members.
   */
  #responseOf({ kind }: { readonly kind: string }): Buffer {
    const { configuration, leader } = this.host.consensus.latest;
    const writer = new Writer();
    if (kind === 'cluster') responses.write(writer, { kind: 'servers', ...configuration });
    else responses.write(writer, { kind: 'server', ...(leader ?? { id: 0n, address: '' }) });
    return writer.takeBytes();
  }
}

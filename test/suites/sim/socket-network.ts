import { Duplex } from 'node:stream';
import { nullLogger } from '../../../src/base/logger.ts';
import type { Random } from '../../../src/base/random.ts';
import { RaftNode } from '../../../src/cluster/consensus/raft-node.ts';
import { introduction } from '../../../src/cluster/peers/peer-dial.ts';
import { type PeerLimits, peerLimits } from '../../../src/cluster/peers/peer-limits.ts';
import type { PeerQueries } from '../../../src/cluster/peers/peer-queries.ts';
import type { Transition } from '../../../src/raft/events.ts';
import type { ServerId } from '../../../src/raft/types.ts';
import type { Host } from './host.ts';
import type { Network, NetworkOptions, RaftDependencies, RaftProcess } from './network.ts';
import { Paths } from './paths.ts';
import type { VirtualClock } from './virtual-clock.ts';

/** The number of bytes that the simulated kernel buffers before it applies backpressure. */
const windowBytes = 4096;
/** The retransmission interval on a cut path. */
const retransmitMs = 5;

/** One end of a simulated connection. */
class SimulatedSocket extends Duplex {
  readonly host: Host;
  /**
   * The host's `run` counter when this socket was opened. The counter changes when the server
   * process exits or restarts, which makes the socket dead.
   */
  readonly run: number;
  other: SimulatedSocket | undefined;
  /** When the most recently written bytes will arrive at the other end. */
  arrivesAt = 0;
  /** When the most recently written bytes will have been sent, if the bandwidth is limited. */
  sentAt = 0;
  underWayBytes = 0;
  /** The bytes in flight, oldest first. */
  readonly underWay: Buffer[] = [];
  whenTaken: (() => void) | undefined;
  readonly #send: (from: SimulatedSocket, bytes: Buffer, taken: () => void) => void;
  readonly #closed: (from: SimulatedSocket) => void;

  constructor(
    host: Host,
    send: (from: SimulatedSocket, bytes: Buffer, taken: () => void) => void,
    closed: (from: SimulatedSocket) => void,
  ) {
    super({ autoDestroy: true });
    this.host = host;
    this.run = host.run;
    this.#send = send;
    this.#closed = closed;
  }

  /** Whether the socket is open and its process is running. */
  get alive(): boolean {
    return !this.destroyed && this.host.run === this.run;
  }

  override _read(): void {}

  override _write(bytes: Buffer, _encoding: string, done: () => void): void {
    this.#send(this, Buffer.from(bytes), done);
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#closed(this);
    done(error);
  }
}

/** Runs the daemon's real peer links over simulated sockets that can slow down, stall and break. */
export class SocketNetwork implements Network {
  readonly #clock: VirtualClock;
  readonly #random: Random;
  readonly #options: NetworkOptions;
  readonly #log: (id: ServerId, line: () => string) => void;
  readonly #nodes = new Map<string, { readonly host: Host; readonly node: RaftNode }>();
  readonly #hosts = new Map<ServerId, Host>();
  readonly #sockets = new Set<SimulatedSocket>();
  readonly #paths: Paths;
  #bytesPerMs = Number.POSITIVE_INFINITY;

  constructor(
    clock: VirtualClock,
    random: Random,
    options: NetworkOptions,
    log: (id: ServerId, line: () => string) => void,
  ) {
    this.#clock = clock;
    this.#random = random;
    this.#options = options;
    this.#paths = new Paths(random, options);
    this.#log = log;
  }

  createRaft(host: Host, deps: RaftDependencies): RaftProcess {
    const { clock, fatal, machine, onLeaderLease, onSettle, options, random, store } = deps;
    const { address, id } = host;
    const node = new RaftNode(
      {
        self: { id, address },
        join: [],
        raft: options,
        peers: limitsFor(options.electionTimeoutMs),
        backlogBytes: 2048,
      },
      {
        store,
        machine,
        clock,
        random,
        logger: nullLogger,
        onSettle,
        onLeaderLease,
        fatal,
        dial: (to) => this.#dial(host, to),
        queries: this.#questionsOf(host),
      },
    );
    this.#respondAsCServers(node);
    this.#hosts.set(id, host);
    this.#nodes.set(address, { host, node });
    return node;
  }

  /**
   * Makes hosts that emulate C dqlite servers appear not to echo the leader's round number, by
   * zeroing it in their AppendEntries responses.
   */
  #respondAsCServers({ driver }: RaftNode): void {
    const received = driver.received.bind(driver);
    driver.received = (from, message) => {
      const isPlain = this.#hosts.get(from.id)?.isPlain === true;
      const losesRound = isPlain && message.kind === 'appendEntriesResult';
      received(from, losesRound ? { ...message, round: 0, standing: undefined } : message);
    };
  }

  throttle(bytesPerMs: number): void {
    this.#bytesPerMs = bytesPerMs;
  }

  died(host: Host, how: 'power cut' | 'kill'): void {
    this.#nodes.delete(host.address);
    for (const socket of this.#sockets) {
      if (socket.host !== host) continue;
      this.#sockets.delete(socket);
      const { other } = socket;
      // After a kill, the kernel closes the connections immediately. After a power cut, the peer
      // takes longer to notice.
      const longestMs = how === 'kill' ? this.#options.maxDelayMs : 500;
      if (other !== undefined) {
        this.#clock.after(this.#random.int(0, longestMs), () => this.#reset(other));
      }
    }
  }

  cut(from: ServerId, to: ServerId): void {
    this.#paths.cut(from, to);
  }

  slow(from: ServerId, to: ServerId, byMs: number): void {
    this.#paths.slow(from, to, byMs);
  }

  heal(): void {
    this.#paths.heal();
  }

  calm(): void {
    this.#paths.calm();
  }

  breakLink(from: ServerId, to: ServerId): void {
    for (const socket of this.#sockets) {
      if (socket.host.id !== from || socket.other?.host.id !== to) continue;
      this.#log(from, () => `connection with ${to} breaks`);
      const { other } = socket;
      this.#reset(socket);
      this.#reset(other);
    }
  }

  #dial(from: Host, address: string): Duplex {
    const client = this.#socket(from);
    const hereMs = this.#paths.delayMs(from.id, from.id);
    this.#clock.after(hereMs, () => {
      const target = this.#nodes.get(address);
      if (!client.alive || (target !== undefined && this.#paths.isCut(from.id, target.host.id)))
        return;
      if (target === undefined) {
        this.#reset(client);
        return;
      }
      const server = this.#socket(target.host);
      client.other = server;
      server.other = client;
      this.#accept(server, from);
      this.#clock.after(this.#paths.delayMs(target.host.id, from.id), () => {
        if (client.alive) from.clock.arrive(() => void client.emit('connect'));
      });
    });
    return client;
  }

  /**
   * Simulates a server's queries to its peers about the cluster, which each peer's main thread
   * answers.
   */
  #questionsOf(from: Host): PeerQueries {
    const ask = <T>(address: string, signal: AbortSignal, respond: (place: Transition) => T) =>
      new Promise<T>((resolve, reject) => {
        signal.addEventListener('abort', () => reject(new Error('no answer in time')));
        const target = this.#nodes.get(address)?.host;
        if (target === undefined || this.#paths.isCut(from.id, target.id)) return;
        this.#clock.after(this.#paths.delayMs(from.id, target.id), () =>
          target.mainClock.arrive(() => {
            const place = target.life?.transition;
            if (place === undefined || this.#paths.isCut(target.id, from.id)) return;
            const told = respond(place);
            const backMs = this.#paths.delayMs(target.id, from.id);
            this.#clock.after(backMs, () => from.clock.arrive(() => resolve(told)));
          }),
        );
      });
    return {
      members: (address, signal) =>
        ask(address, signal, ({ configuration }) => configuration.servers),
      leader: (address, signal) => ask(address, signal, ({ leader }) => leader),
      // The simulation never sends the following two queries, because they are used only in
      // clusters that have a name.
      identity: () => Promise.reject(new Error('the simulated clusters have no name')),
      listens: () => Promise.reject(new Error('the simulated clusters have no name')),
    };
  }

  /**
   * Mimics the daemon's listener: reads the peer's introduction, then passes the connection to
   * Raft.
   */
  #accept(server: SimulatedSocket, from: Host): void {
    const { address, id, isWitness } = from;
    let missing = introduction({ id, address }, server.host.id).length;
    const adopt = (bytes: Buffer) => {
      const taken = Math.min(missing, bytes.length);
      missing -= taken;
      if (missing > 0) return;
      server.off('data', adopt);
      server.pause();
      const node = this.#nodes.get(server.host.address)?.node;
      const sender = { id, address, isWitness, comparesPages: !from.isPlain };
      node?.adopt(server, sender, bytes.subarray(taken));
    };
    server.on('data', adopt);
    server.on('error', () => {});
  }

  #socket(host: Host): SimulatedSocket {
    const socket = new SimulatedSocket(
      host,
      (from, bytes, taken) => this.#send(from, bytes, taken),
      (from) => this.#closed(from),
    );
    this.#sockets.add(socket);
    return socket;
  }

  #send(from: SimulatedSocket, bytes: Buffer, taken: () => void): void {
    const now = this.#clock.now();
    const to = from.other?.host.id ?? from.host.id;
    from.sentAt = Math.max(from.sentAt, now) + bytes.length / this.#bytesPerMs;
    from.arrivesAt = Math.max(from.arrivesAt, from.sentAt + this.#paths.delayMs(from.host.id, to));
    from.underWayBytes += bytes.length;
    from.underWay.push(bytes);
    if (from.underWayBytes <= windowBytes) taken();
    else from.whenTaken = taken;
    this.#clock.after(from.arrivesAt - now, () => this.#arrive(from));
    if (this.#paths.happens(this.#options.lossPercent) && this.#paths.happens(10)) {
      const { other } = from;
      this.#clock.after(0, () => {
        this.#reset(from);
        this.#reset(other);
      });
    }
  }

  #arrive(from: SimulatedSocket): void {
    const { other } = from;
    if (other === undefined || !other.alive) return;
    if (this.#paths.isCut(from.host.id, other.host.id)) {
      this.#clock.after(retransmitMs, () => this.#arrive(from));
      return;
    }
    const bytes = from.underWay.shift();
    if (bytes === undefined) return;
    from.underWayBytes -= bytes.length;
    const { whenTaken } = from;
    if (whenTaken !== undefined && from.underWayBytes <= windowBytes) {
      from.whenTaken = undefined;
      if (from.alive) from.host.clock.arrive(whenTaken);
    }
    other.host.clock.arrive(() => {
      if (other.alive) other.push(bytes);
    });
  }

  /** Called when one end closes. The other end notices once it has received all bytes. */
  #closed(socket: SimulatedSocket): void {
    this.#sockets.delete(socket);
    const { other } = socket;
    if (other === undefined) return;
    const now = this.#clock.now();
    const delayMs = this.#paths.delayMs(socket.host.id, other.host.id);
    const afterMs = Math.max(0, socket.arrivesAt - now) + delayMs;
    const tell = () => {
      if (this.#paths.isCut(socket.host.id, other.host.id)) this.#clock.after(retransmitMs, tell);
      else this.#reset(other);
    };
    this.#clock.after(afterMs, tell);
  }

  #reset(socket: SimulatedSocket | undefined): void {
    if (socket?.alive !== true) return;
    socket.host.clock.arrive(() => {
      if (socket.alive) socket.destroy(new Error('connection reset'));
    });
  }
}

/** Returns the daemon's limits, scaled down so that simulated clusters reach them. */
function limitsFor(electionTimeoutMs: number): PeerLimits {
  return {
    ...peerLimits(electionTimeoutMs),
    connectTimeoutMs: electionTimeoutMs,
    firstRetryMs: 4,
    maxRetryMs: electionTimeoutMs,
    stableAfterMs: electionTimeoutMs,
    writeTimeoutMs: 4 * electionTimeoutMs,
    silenceTimeoutMs: 3 * electionTimeoutMs,
    restoreTimeoutMs: 10 * electionTimeoutMs,
    keepaliveMs: electionTimeoutMs / 4,
    askIntervalMs: electionTimeoutMs / 6,
    askTimeoutMs: electionTimeoutMs / 3,
    noLeaderTimeoutMs: 3 * electionTimeoutMs,
    queuedBytes: 16 * 1024,
    queuedMessages: 100,
    writeBytes: 512,
    snapshotQueuedBytes: 128,
  };
}

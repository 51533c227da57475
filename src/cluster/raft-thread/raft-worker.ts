import { writeSync } from 'node:fs';
import type { Socket } from 'node:net';
import type { Readable } from 'node:stream';
import { type MessagePort, parentPort, workerData } from 'node:worker_threads';
import { assert } from '../../base/assert.ts';
import { loadHashing } from '../../base/hashing.ts';
import type { ServerId } from '../../base/ids.ts';
import { connectTo } from '../../native/endpoints.ts';
import { system } from '../../native/system.ts';
import { openTrace } from '../../operations/observe/trace-writer.ts';
import type { EntryName, Server } from '../../protocol/log.ts';
import type { Ticket } from '../../raft/events.ts';
import { keepCompiledCode } from '../../runtime/process/compiled-code.ts';
import { collectWhenIdle } from '../../runtime/process/idle-garbage.ts';
import { nodeClock } from '../../runtime/process/node-clock.ts';
import { keepNodeWarnings, logNodeWarnings } from '../../runtime/process/node-warnings.ts';
import { randomFromSystem } from '../../runtime/process/raft-random.ts';
import { collectEarly } from '../../runtime/process/small-heap.ts';
import { watchTurns } from '../../runtime/process/turn-watch.ts';
import { CommitNote, readCommitNote } from '../../storage/directory/commit-note.ts';
import type { DiskRaftStore } from '../../storage/raft-store.ts';
import { RaftNode } from '../consensus/raft-node.ts';
import { openRaftStore } from '../consensus/raft-storage.ts';
import type { PeerTls, PeerTlsEvents } from '../peers/peer-tls.ts';
import { findPage } from '../scrub/lost-pages.ts';
import { LogFeed } from './log-feed.ts';
import { MainThreadWatch } from './main-thread-watch.ts';
import { awaitingSnapshots, NodeEnd } from './node-end.ts';
import { PageAnswer } from './page-answer.ts';
import { DescriptorReceiver } from './peer-handover.ts';
import { RelayReceiver } from './peer-relay.ts';
import type { RaftProgramData } from './raft-program.ts';
import { SharedLease } from './shared-lease.ts';
import { ThreadChannel } from './thread-channel.ts';
import { ThreadLogger } from './thread-logger.ts';
import { type FromRaft, packError, type RaftThreadData, type ToRaft } from './thread-messages.ts';

/** What the main thread says about a connection of another server. */
type Adoption = Extract<ToRaft, { type: 'adopt' | 'adoptTls' }>;

type CreateTls = (events: PeerTlsEvents) => PeerTls;

/** How often a server whose main thread hangs checks whether it has handed over leadership. */
const HANDOVER_CHECK_MS = 20;

/** The Raft thread: runs Raft, and talks with the main thread. */
class RaftWorker {
  readonly #parent: MessagePort;
  readonly #channel: ThreadChannel<FromRaft, ToRaft>;
  readonly #end: NodeEnd<RaftNode>;
  readonly #logger: ThreadLogger;
  readonly #relay: RelayReceiver;
  readonly #turns = watchTurns();
  readonly #descriptors: DescriptorReceiver;
  /** Sockets whose adoption has not arrived yet. */
  readonly #sockets = new Map<number, Socket>();
  /** Adoptions whose socket has not arrived yet. */
  readonly #adoptions = new Map<number, Adoption>();

  /** Undefined: the servers speak with each other in plain text. */
  readonly #tls: PeerTls | undefined;
  readonly #store: DiskRaftStore;
  readonly #note: CommitNote;
  readonly #self: ServerId;
  #watch: MainThreadWatch | undefined;
  #feed: LogFeed | undefined;

  /** @param createTls undefined when there are no certificates */
  constructor(parent: MessagePort, data: RaftThreadData, createTls: CreateTls | undefined) {
    this.#parent = parent;
    const channel = new ThreadChannel<FromRaft, ToRaft>(parent, nodeClock);
    this.#channel = channel;
    const logger = new ThreadLogger(channel);
    logger.setLevel(data.logLevel);
    this.#logger = logger;
    logNodeWarnings(logger);
    const tls = createTls?.({
      introduced: (...introduced) => this.#end.node.adopt(...introduced),
      refused: (address, reason) =>
        logger.warn({ audit: 'refused', client: address, reason }, 'refused a server'),
    });
    this.#tls = tls;
    const store = openRaftStore(data.storage, nodeClock, logger);
    this.#store = store;
    this.#self = data.node.self.id;
    const { directory } = data.storage;
    this.#note = new CommitNote(directory, nodeClock);
    const raft = { ...data.node.raft, committedBefore: readCommitNote(directory) };
    this.#end = new NodeEnd(
      channel,
      new SharedLease(nodeClock, data.lease),
      (deps) =>
        new RaftNode(
          { ...data.node, raft },
          {
            ...deps,
            onApplied: (entry) => this.#applied(entry),
            store: awaitingSnapshots(store),
            clock: nodeClock,
            random: randomFromSystem(),
            logger,
            fatal: (error) => this.#fatal(error),
            trace: openTrace(data.trace),
            ...(tls === undefined ? {} : { dial: tls.dial, questions: tls.questions }),
          },
        ),
    );
    store.checkpointPace.onDue = () => this.#end.node.driver.wantSnapshot();
    this.#relay = new RelayReceiver((message) => channel.post({ type: 'relay', message }));
    this.#descriptors = new DescriptorReceiver(data.handover, {
      probed: () => channel.post({ type: 'probed' }),
      received: (number, socket) => this.#received(number, socket),
    });
    channel.listen((message) => this.#receive(message), data.lane);
    if (data.log !== undefined) this.#feed = new LogFeed(data.log, this.#end.node.driver);
    const { answers, mainThreadLimitMs: limitMs } = data;
    if (limitMs === undefined) return;
    this.#watch = new MainThreadWatch({
      clock: nodeClock,
      limitMs,
      leads: () => this.#leads(),
      ask: () => channel.post({ type: 'areYouThere' }),
      answers: () => Atomics.load(answers, 0),
      activity: () => system.activityOf('main'),
      hangs: () => this.#mainThreadHangs(limitMs),
    });
  }

  /** See `Driver.rest`. */
  rest(): void {
    this.#end.node.driver.rest();
  }

  /** A server that is alone meets no other history. */
  #applied({ index, term }: EntryName): void {
    const members = this.#end.node.driver.transition?.configuration.servers.length ?? 0;
    if (members > 1) this.#note.committed({ index, term });
  }

  #leads(): boolean {
    return this.#end.node.driver.transition?.state === 'leader';
  }

  /** Hands over leadership, and ends the process. The service manager starts it again. */
  #mainThreadHangs(limitMs: number): void {
    const { driver } = this.#end.node;
    // The main thread writes the log, and cannot do it now.
    writeSync(
      2,
      `dqlited: the main thread has not answered for ${limitMs} ms, which is a bug. This server hands over leadership, and ends.\n`,
    );
    driver.request({ type: 'transfer', ticket: 0 as Ticket, to: undefined });
    const endAt = nodeClock.now() + limitMs / 5;
    const end = (): void => {
      if (this.#leads() && nodeClock.now() < endAt) nodeClock.after(HANDOVER_CHECK_MS, end);
      else process.kill(process.pid, 'SIGKILL');
    };
    end();
  }

  #receive(message: ToRaft): void {
    switch (message.type) {
      case 'start':
        return void this.#start();
      case 'adopt':
      case 'adoptTls':
        this.#adopt(message);
        return;
      case 'cluster':
        this.#end.node.useCluster(message.name);
        return;
      case 'tls':
        this.#tls?.use(message.tls);
        return;
      case 'relay':
        this.#relay.receive(message.message);
        return;
      case 'status': {
        const status = { ...this.#end.node.status(), longestTurn: this.#turns.longest };
        this.#channel.post({ type: 'status', request: message.request, status });
        return;
      }
      case 'rescue':
        return void this.#rescue(message.checksum, new PageAnswer(message.answer));
      case 'repair':
        return void this.#repair(message);
      case 'logLevel':
        this.#logger.setLevel(message.level);
        return;
      case 'wantSnapshot':
        this.#end.node.driver.wantSnapshot();
        return;
      case 'keepCompiledCode':
        keepCompiledCode();
        return;
      case 'stop':
        return void this.#stop();
      default:
        this.#end.receive(message);
    }
  }

  async #start(): Promise<void> {
    try {
      await this.#end.node.start();
      this.#channel.post({ type: 'started' });
    } catch (error) {
      this.#fatal(error);
    }
  }

  async #rescue(checksum: number, answer: PageAnswer): Promise<void> {
    const members = (): readonly Server[] =>
      this.#end.node.driver.transition?.configuration.servers ?? [];
    const others = { dial: this.#tls?.dialAsClient ?? connectTo, members, self: this.#self };
    const page = await this.#store.repairs.pageWith(checksum);
    answer.give(page && (await findPage(others, page)));
  }

  async #repair({ damage, page, request }: Extract<ToRaft, { type: 'repair' }>): Promise<void> {
    try {
      const repaired = await this.#store.repair(damage, page);
      if (repaired === 'replacing') this.#end.node.driver.filesDamaged();
      this.#channel.post({ type: 'repaired', request, repaired });
    } catch (error) {
      this.#fatal(error);
    }
  }

  /** The socket and the adoption take different ways: the first to arrive waits for the other. */
  #adopt(adoption: Adoption): void {
    const { number } = adoption;
    const socket = this.#sockets.get(number);
    if (adoption.type === 'adopt' && adoption.relayed) {
      this.#take(adoption, this.#relay.add(number));
      return;
    }
    if (socket === undefined) return void this.#adoptions.set(number, adoption);
    this.#sockets.delete(number);
    this.#take(adoption, socket);
  }

  #received(number: number, socket: Socket): void {
    const adoption = this.#adoptions.get(number);
    if (adoption === undefined) {
      // An error before the adoption is noticed at the adoption.
      socket.on('error', () => {});
      return void this.#sockets.set(number, socket);
    }
    this.#adoptions.delete(number);
    this.#take(adoption, socket);
  }

  #take(adoption: Adoption, stream: Readable): void {
    const leftover = Buffer.from(adoption.leftover);
    if (adoption.type === 'adopt') this.#end.node.adopt(stream, adoption.sender, leftover);
    else this.#tls?.accept(stream as Socket, leftover);
  }

  async #stop(): Promise<void> {
    this.#watch?.close();
    this.#turns.close();
    this.#feed?.close();
    this.#descriptors.close();
    for (const socket of this.#sockets.values()) socket.destroy();
    try {
      await this.#end.node.stop();
      await this.#note.close();
    } catch (error) {
      return this.#fatal(error);
    }
    this.#channel.post({ type: 'stopped' });
    this.#channel.flush();
    this.#channel.close();
    this.#parent.close();
  }

  #fatal(error: unknown): void {
    this.#channel.post({ type: 'fatal', error: packError(error) });
    this.#channel.flush();
  }
}

/** The main thread sends the data when it has read its settings. Meanwhile this thread has loaded its program. */
async function run(parent: MessagePort, { data: port }: RaftProgramData): Promise<void> {
  keepNodeWarnings();
  // The snapshots need it before the log can be read. Who waits for it gets the error.
  loadHashing().catch(() => {});
  const data = await new Promise<RaftThreadData>((resolve) => port.once('message', resolve));
  port.close();
  const { tls } = data;
  // Loaded only when it is needed, because it takes time and memory.
  const loaded = tls === undefined ? undefined : await import('../peers/peer-tls.ts');
  const createTls = tls && loaded && ((events: PeerTlsEvents) => new loaded.PeerTls(tls, events));
  const worker = new RaftWorker(parent, data, createTls);
  collectWhenIdle({ before: () => worker.rest() });
  if (data.node.raft.isWitness) collectEarly();
}

assert(parentPort !== null, 'this file runs as a thread');
void run(parentPort, workerData as RaftProgramData);

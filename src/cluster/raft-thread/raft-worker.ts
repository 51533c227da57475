// The Raft thread must never block on the disk, because a hung disk would then stop the heartbeats.

import { type MessagePort, parentPort, workerData } from 'node:worker_threads';
import { assert } from '../../base/assert.ts';
import { loadHashing } from '../../base/hashing.ts';
import type { ServerId } from '../../base/ids.ts';
import { openTrace } from '../../observe/trace-writer.ts';
import type { Server } from '../../protocol/log.ts';
import type { Milestone } from '../../protocol/milestones.ts';
import type { Ticket } from '../../raft/events.ts';
import { loadNativeAddon } from '../../runtime/native/addon.ts';
import { connectTo } from '../../runtime/native/endpoints.ts';
import { resolver } from '../../runtime/native/resolver.ts';
import { system } from '../../runtime/native/system.ts';
import { keepCompiledCode } from '../../runtime/process/compiled-code.ts';
import { collectGarbage, governMemory } from '../../runtime/process/memory-policy/collector.ts';
import { coarseClock, nodeClock } from '../../runtime/process/node-clock.ts';
import { keepNodeWarnings, logNodeWarnings } from '../../runtime/process/node-warnings.ts';
import { randomFromSystem } from '../../runtime/process/raft-random.ts';
import { killProcess, standardError } from '../../runtime/process/standard-streams.ts';
import { watchTurns } from '../../runtime/process/turn-monitor.ts';
import { Channel } from '../../runtime/rpc/channel.ts';
import { packError } from '../../runtime/rpc/packed-error.ts';
import type { Address, Remote } from '../../runtime/rpc/remote.ts';
import type { CompactionGoal, CompactionStep } from '../../storage/compaction.ts';
import {
  CommitNote,
  readCommitNote,
  readNoteTrailers,
} from '../../storage/directory/commit-note.ts';
import { MilestoneFile, milestoneTrailer } from '../../storage/directory/milestone-file.ts';
import { NodeDisk } from '../../storage/disk/node-disk.ts';
import type { DiskRaftStore } from '../../storage/raft-store.ts';
import type { Damage, DamageAtStart, Repaired, StoredPage } from '../../storage/scrub/damage.ts';
import { type Place, RaftNode } from '../consensus/raft-node.ts';
import { openRaftStore } from '../consensus/raft-storage.ts';
import type { Introduction } from '../peers/introduction.ts';
import type { PeerTls, PeerTlsEvents, PeerTlsOptions } from '../peers/peer-tls.ts';
import { findPage } from '../scrub/lost-pages.ts';
import { MainThreadWatchdog } from './main-thread-watchdog.ts';
import { NodeEnd } from './node-end.ts';
import { PageReply } from './page-reply.ts';
import { DescriptorReceiver } from './peer-handover.ts';
import { borrowSocket, type RelayedSocket } from './peer-relay.ts';
import type { RaftProgramData } from './raft-program.ts';
import { ReadRepair } from './read-repair.ts';
import { serveLog } from './remote-log.ts';
import {
  type MainThreadService,
  type RaftThreadData,
  type RaftThreadService,
  type RaftThreadStatus,
  services,
} from './services.ts';
import { SharedLeaderLease } from './shared-leader-lease.ts';
import { SharedMemoryAccount } from './shared-memory-account.ts';
import { ThreadLogger } from './thread-logger.ts';

type CreateTls = (events: PeerTlsEvents) => PeerTls;

/**
 * How often a server with a hung main thread checks whether its leadership transfer has completed.
 */
const handoverCheckMs = 20;

/** The Raft thread, which runs Raft and serves the main thread's requests. */
class RaftWorker implements RaftThreadService {
  appliedIndex = 0;
  readonly #channel: Channel;
  readonly #main: Remote<MainThreadService>;
  readonly #node: RaftNode;
  readonly #logger: ThreadLogger;
  readonly #turns = watchTurns();
  readonly #descriptors: DescriptorReceiver;
  /** Undefined if the servers communicate in plaintext. */
  readonly #tls: PeerTls | undefined;
  readonly #store: DiskRaftStore;
  readonly #note: CommitNote;
  readonly #directory: string;
  readonly #self: ServerId;
  readonly #logPort: MessagePort | undefined;
  readonly #watch: MainThreadWatchdog | undefined;

  /** @param createTls undefined if no certificates are configured */
  constructor(parent: MessagePort, data: RaftThreadData, createTls: CreateTls | undefined) {
    const channel = new Channel(parent, nodeClock);
    this.#channel = channel;
    this.#main = channel.remote(services.mainThread);
    resolver.onAnswer = (host, ips) => this.#main.tell('useAddresses', host, ips);
    const logger = new ThreadLogger(channel.remote(services.logger));
    logger.setLevel(data.logLevel);
    this.#logger = logger;
    logNodeWarnings(logger);
    const tls = createTls?.({
      introduced: (...introduced) => this.#node.adopt(...introduced),
      refused: (address, reason) =>
        logger.warn({ audit: 'refused', client: address, reason }, 'refused a server'),
    });
    this.#tls = tls;
    const { directory } = data.storage;
    const committedBefore = readCommitNote(directory);
    const storage = {
      ...data.storage,
      onDamagedMemory: (error: Error) => this.#fatal(error),
      keepsAppendNote: true,
      keepsReserve: true,
      onOversized: () => this.#node.driver.filesDamaged(),
    };
    const store = openRaftStore(storage, nodeClock, logger, () => this.wantSnapshot());
    this.#store = store;
    this.#directory = directory;
    this.#self = data.node.self.id;
    this.#note = new CommitNote(directory, nodeClock);
    const raft = { ...data.node.raft, committedBefore };
    const { addon } = loadNativeAddon();
    const sharedMemory = new SharedMemoryAccount((bytes) => addon?.adjustExternalMemory(bytes));
    const readRepair = this.#readRepair();
    const end = new NodeEnd({
      channel,
      lease: new SharedLeaderLease(nodeClock, data.lease),
      checkpoints: store,
      onShared: (memory) => sharedMemory.add(memory),
      createNode: (deps) =>
        new RaftNode(
          { ...data.node, raft },
          {
            ...deps,
            onApplied: ({ index, term }) => {
              this.appliedIndex = index;
              this.#note.committed({ index, term });
            },
            watchSnapshot: (snapshot) => readRepair.watch(snapshot),
            store,
            clock: nodeClock,
            random: randomFromSystem(),
            logger,
            fatal: (error) => this.#fatal(error),
            trace: openTrace(data.trace),
            ...(tls === undefined ? {} : { dial: tls.dial, queries: tls.queries }),
          },
        ),
    });
    this.#node = end.node;
    this.#descriptors = new DescriptorReceiver(data.handover, () => this.#main.tell('probed'));
    channel.serve(services.node, end);
    channel.serve(services.raftThread, this);
    this.#logPort = data.log;
    if (data.log !== undefined) serveLog(data.log, this.#node.driver, store, readRepair);
    const { mainThreadLimitMs: limitMs } = data;
    if (limitMs === undefined) return;
    this.#watch = new MainThreadWatchdog({
      clock: nodeClock,
      tickClock: coarseClock,
      limitMs,
      leads: () => this.#leads(),
      ask: (responded) => void this.#main.call('ping').then(responded),
      activity: () => system.activityOf('main'),
      hangs: (silentMs) => this.#mainThreadHangs(silentMs),
    });
  }

  async load(place: Place): Promise<void> {
    const file = new MilestoneFile(
      new NodeDisk(),
      this.#directory,
      readNoteTrailers(this.#directory),
    );
    await this.#node
      .load(place, { file, onProgress: (all) => this.#note.useTrailer(milestoneTrailer(all)) })
      .catch((error) => this.#fatal(error));
  }

  async start(): Promise<DamageAtStart> {
    await this.#node.start().catch((error) => this.#fatal(error));
    return this.#store.damageAtStart;
  }

  missingFiles(): Promise<Damage[]> {
    return this.#store.missingFiles();
  }

  adopt(number: number, leftover: Uint8Array, sender: Introduction | undefined): void {
    this.#descriptors.take(number, (socket) => {
      if (sender === undefined) this.#tls?.accept(socket, Buffer.from(leftover));
      else this.#node.adopt(socket, sender, Buffer.from(leftover));
    });
  }

  adoptRelayed(socket: Address<RelayedSocket>, leftover: Uint8Array, sender: Introduction): void {
    this.#node.adopt(borrowSocket(this.#channel, socket), sender, Buffer.from(leftover));
  }

  useCluster(name: string): void {
    this.#node.useCluster(name);
  }

  recall(seen: Milestone): void {
    this.#node.recall(seen);
  }

  useAddresses(host: string, ips: readonly string[]): void {
    resolver.learn(host, ips);
  }

  useTls(tls: PeerTlsOptions): void {
    this.#tls?.use(tls);
  }

  status(): RaftThreadStatus {
    return { ...this.#node.status(), longestTurn: this.#turns.longest };
  }

  async rescue(checksum: number, response: SharedArrayBuffer): Promise<void> {
    const page = await this.#store.pageWith(checksum);
    new PageReply(response).deliver(page && (await this.#findPage(page)));
  }

  #findPage(page: StoredPage): Promise<Uint8Array | undefined> {
    const members = (): readonly Server[] =>
      this.#node.driver.transition?.configuration.servers ?? [];
    const others = { dial: this.#tls?.dialAsClient ?? connectTo, members, self: this.#self };
    return findPage(others, page);
  }

  #readRepair(): ReadRepair {
    return new ReadRepair({
      repair: async (damage) =>
        this.repair(damage, damage.kind === 'page' ? await this.#findPage(damage.page) : undefined),
      replaceSnapshot: () => this.#node.driver.filesDamaged(),
      clock: nodeClock,
      logger: this.#logger,
    });
  }

  async repair(damage: Damage, page: Uint8Array | undefined): Promise<Repaired> {
    try {
      const repaired = await this.#store.repair(damage, page);
      if (repaired === 'replacing') this.#node.driver.filesDamaged();
      return repaired;
    } catch (error) {
      this.#fatal(error);
      throw error;
    }
  }

  setLogLevel(level: string): void {
    this.#logger.setLevel(level);
  }

  async compact(goal: CompactionGoal): Promise<CompactionStep> {
    const { driver } = this.#node;
    const step = await this.#store.compact(goal, (last) => driver.logRemoved(last));
    if (step.state === 'needsSnapshot') driver.filesDamaged();
    return step;
  }

  retryCheckpoint(): void {
    // Like a damaged file, a missing checkpoint needs a snapshot even if the log has not grown.
    this.#node.driver.filesDamaged();
  }

  wantSnapshot(): void {
    this.#node.driver.wantSnapshot();
  }

  keepCompiledCode(): void {
    keepCompiledCode();
  }

  async stop(): Promise<void> {
    this.#watch?.close();
    this.#turns.close();
    this.#logPort?.close();
    this.#descriptors.close();
    try {
      await this.#node.stop();
      await this.#note.close();
    } catch (error) {
      this.#fatal(error);
    }
    // Flush the buffered trace lines now, because the main thread is about to terminate this
    // thread.
    standardError.close();
  }

  /** Tells Raft that this server is mostly idle, so that the log can free its cached entries. */
  rest(): void {
    this.#node.driver.rest();
  }

  async reclaim(): Promise<void> {
    this.rest();
    await collectGarbage();
  }

  #leads(): boolean {
    return this.#node.driver.transition?.state === 'leader';
  }

  /**
   * Hands over leadership and kills the process, leaving it to the service manager to restart it.
   */
  #mainThreadHangs(limitMs: number): void {
    const { driver } = this.#node;
    // Write directly to stderr, because logging goes through the hung main thread.
    standardError.write(
      `dqlited: the main thread has not responded for ${limitMs} ms, which is a bug. This server is transferring leadership and exiting.\n`,
    );
    driver.request({ type: 'transfer', ticket: 0 as Ticket, to: undefined });
    const endAt = nodeClock.now() + limitMs / 5;
    const end = (): void => {
      if (this.#leads() && nodeClock.now() < endAt) nodeClock.after(handoverCheckMs, end);
      else killProcess();
    };
    end();
  }

  /**
   * Reports a fatal error to the main thread. The main thread then closes the channel, which makes
   * its pending calls reject with this error.
   */
  #fatal(error: unknown): void {
    this.#main.tellNow('fatal', packError(error));
  }
}

/**
 * Waits for the startup data, which the main thread sends once it has read its settings. This
 * thread loads its code in the meantime.
 */
async function run(parent: MessagePort, { data: port }: RaftProgramData): Promise<void> {
  keepNodeWarnings();
  // Start loading the hash library early, because the snapshots cannot be read without it. Any
  // error surfaces later, in the code that awaits it.
  loadHashing().catch(() => {});
  const data = await new Promise<RaftThreadData>((resolve) => port.once('message', resolve));
  port.close();
  const { tls } = data;
  // Loaded lazily, to save startup time and memory.
  const loaded = tls === undefined ? undefined : await import('../peers/peer-tls.ts');
  const createTls = tls && loaded && ((events: PeerTlsEvents) => new loaded.PeerTls(tls, events));
  const worker = new RaftWorker(parent, data, createTls);
  const { garbageBytes } = data;
  governMemory({ garbageBytes, before: () => worker.rest(), version: () => worker.appliedIndex });
}

assert(parentPort !== null, 'this file runs as a thread');
void run(parentPort, workerData as RaftProgramData);

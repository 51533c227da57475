import type { Socket } from 'node:net';
import { getHeapStatistics } from 'node:v8';
import type { Worker } from 'node:worker_threads';
import { needsRestart } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import type { Milestone } from '../../protocol/milestones.ts';
import type { Transition } from '../../raft/events.ts';
import type { Proposer } from '../../replica/proposer.ts';
import { resolver } from '../../runtime/native/resolver.ts';
import { fallBack } from '../../runtime/process/fallbacks.ts';
import { nodeClock } from '../../runtime/process/node-clock.ts';
import { Channel } from '../../runtime/rpc/channel.ts';
import { unpackError } from '../../runtime/rpc/packed-error.ts';
import type { Remote } from '../../runtime/rpc/remote.ts';
import type { CompactionGoal, CompactionStep } from '../../storage/compaction.ts';
import type { Damage, DamageAtStart, Repaired } from '../../storage/scrub/damage.ts';
import type { CheckpointedMachine } from '../../vfs/checkpoint/checkpoint-port.ts';
import { RaftConsensus } from '../consensus/raft-consensus.ts';
import type { Place } from '../consensus/raft-node.ts';
import type { Introduction } from '../peers/introduction.ts';
import type { PeerTlsOptions } from '../peers/peer-tls.ts';
import { MachineEnd } from './machine-end.ts';
import { PageReply } from './page-reply.ts';
import { DescriptorSender } from './peer-handover.ts';
import { lendSocket } from './peer-relay.ts';
import { runRaftProgram } from './raft-program.ts';
import {
  type RaftThreadData,
  type RaftThreadService,
  type RaftThreadStatus,
  services,
} from './services.ts';
import { SharedLeaderLease } from './shared-leader-lease.ts';
import { ThreadRequests } from './thread-requests.ts';

export type RaftThreadOptions = Omit<RaftThreadData, 'handover' | 'lease'>;

export interface RaftThreadDependencies {
  readonly machine: CheckpointedMachine;
  /** Called after the state machine has been notified of a transition. */
  readonly onTransition?: (transition: Transition) => void;
  readonly logger: Logger;
  /**
   * Called when the disk, the state machine or the thread has failed, and the process must exit. It
   * is called at most once, and not for failures during `start`.
   */
  readonly fatal: (error: Error) => void;
}

/** Keeps the main thread's turns short while it applies a long log. See `Channel`. */
const maxBatchMs = 20;

/**
 * How long requests wait for a database page that is unreadable on the local disk to be fetched
 * from another server.
 */
const rescueMs = 1000;
/** Applied entries may still count toward the Raft thread's backlog, up to this share of its limit. */
const unreportedShare = 1 / 32;

/**
 * Runs Raft on a dedicated thread, so that a long SQL statement on the main thread cannot keep it
 * from responding to other servers in time.
 */
export class RaftThread {
  /** The sessions' interface to Raft. */
  readonly consensus: RaftConsensus;
  /** The state machine's interface for proposing transactions. */
  readonly proposer: Proposer;
  /** Valid once `begin` has resolved. */
  damageAtStart: DamageAtStart = { files: 0, hasLostPages: false };
  readonly #deps: RaftThreadDependencies;
  readonly #worker: Worker;
  readonly #channel: Channel;
  readonly #thread: Remote<RaftThreadService>;
  readonly #descriptors = new DescriptorSender();
  #lastSocket = 0;
  #peerConnections = 0;
  #isStarting = false;
  #isStopping = false;

  /** Shorthand for `new RaftThread` followed by `begin`. */
  static async start(
    options: RaftThreadOptions,
    deps: RaftThreadDependencies,
  ): Promise<RaftThread> {
    const thread = new RaftThread(options, deps);
    try {
      await thread.begin();
      return thread;
    } catch (error) {
      await thread.stop();
      throw error;
    }
  }

  /**
   * Starts the thread. Raft neither participates in the cluster nor reads any files until `load`
   * or `begin` is called.
   */
  constructor(options: RaftThreadOptions, deps: RaftThreadDependencies) {
    this.#deps = deps;
    const lease = new SharedLeaderLease(nodeClock);
    const data = { ...options, handover: this.#descriptors.address, lease: lease.memory };
    this.#worker = runRaftProgram(data, options.log === undefined ? [] : [options.log]);
    const channel = new Channel(this.#worker, nodeClock, maxBatchMs);
    this.#channel = channel;
    this.#thread = channel.remote(services.raftThread);
    const requests = new ThreadRequests(channel, lease);
    this.proposer = requests;
    this.consensus = new RaftConsensus({
      self: options.node.self.id,
      machine: deps.machine,
      requests,
      onTransition: deps.onTransition,
    });
    const minReportBytes = options.node.backlogBytes * unreportedShare;
    channel.serve(services.machine, new MachineEnd(channel, this.consensus, minReportBytes));
    channel.serve(services.logger, deps.logger);
    channel.serve(services.mainThread, {
      ping: () => getHeapStatistics().used_heap_size,
      useAddresses: (host, ips) => resolver.learn(host, ips),
      probed: () => this.#descriptors.confirmed(),
      fatal: (error) => this.#fail(unpackError(error)),
    });
    this.#worker.on('error', (error: Error) => this.#fail(error));
    this.#worker.on('messageerror', (error) => this.#fail(error));
    this.#worker.on('exit', (code) => this.#exited(code));
  }

  /** The number of connections that peers have opened. It grows when a peer restarts. */
  get peerConnections(): number {
    return this.#peerConnections;
  }

  /**
   * Hands the Raft thread a connection on which a peer has sent CONNECT. The caller must have
   * removed its own listeners.
   * @param leftover bytes already read after CONNECT
   */
  adoptPeer(socket: Socket, sender: Introduction, leftover: Buffer): void {
    this.#peerConnections++;
    // An established TLS session cannot be moved between threads, so its bytes are relayed instead.
    if (!('encrypted' in socket) && this.#move(socket, leftover, sender)) return;
    const relayed = lendSocket(this.#channel, socket);
    this.#thread.tell('adoptRelayed', relayed, new Uint8Array(leftover), sender);
  }

  /**
   * Hands the Raft thread a peer connection that starts with a TLS handshake. `first` holds the
   * bytes already read. Returns false if the socket cannot be moved, in which case the caller keeps
   * it.
   */
  adoptTls(socket: Socket, first: Buffer): boolean {
    this.#peerConnections++;
    return this.#move(socket, first, undefined);
  }

  /**
   * Starts announcing the cluster name to peers, and rejecting peers from other clusters. Call it
   * before `begin` if possible.
   */
  useCluster(name: string): void {
    this.#thread.tell('useCluster', name);
  }

  /** See `RaftNode.recall`. */
  recall(seen: Milestone): void {
    this.#thread.tell('recall', seen);
  }

  /** Shares the answer to a lookup. So does the Raft thread, since DNS may answer only one. */
  useAddresses(host: string, ips: readonly string[]): void {
    this.#thread.tell('useAddresses', host, ips);
  }

  /** Updates the certificates and the set of names that may connect as a server. */
  useTls(tls: PeerTlsOptions): void {
    this.#thread.tell('useTls', tls);
  }

  /** Returns Raft's view of this server and its peers. Rejects if the thread has exited. */
  status(): Promise<RaftThreadStatus> {
    return this.#thread.call('status');
  }

  /**
   * Fetches a page from the other servers because the copy in the local checkpoint file is
   * unreadable. The page is identified by its checksum. The call blocks, since nothing can proceed
   * without the page. Returns undefined if no server has the page or none responds within a second.
   */
  rescue(checksum: number): Uint8Array | undefined {
    if (!this.#channel.isOpen || this.#isStopping) return undefined;
    const response = new PageReply();
    this.#thread.tellNow('rescue', checksum, response.memory);
    const page = response.wait(rescueMs);
    const fields = {
      outcome: page === undefined ? 'no server has it' : 'another server has sent it',
    };
    this.#deps.logger.warn(fields, 'the disk has lost a page that a request needs');
    return page;
  }

  /**
   * Repairs corruption that was found in the data directory. `page` holds the correct contents of a
   * corrupt page, or is undefined if no server has them. Rejects if the Raft thread exits first.
   */
  repair(damage: Damage, page: Uint8Array | undefined): Promise<Repaired> {
    return this.#thread.call('repair', damage, page);
  }

  /** See `DiskRaftStore.missingFiles`. */
  missingFiles(): Promise<Damage[]> {
    return this.#thread.call('missingFiles');
  }

  /** Frees the thread's cached log entries and its garbage, which includes pages that it has seen. */
  reclaim(): Promise<void> {
    return this.#thread.call('reclaim');
  }

  /** Sets the minimum level of the log messages that the thread forwards. */
  setLogLevel(level: string): void {
    this.#thread.tell('setLogLevel', level);
  }

  /** Takes a step of a compaction (see `compactStep`), and requests the snapshots that it needs. */
  compact(goal: CompactionGoal): Promise<CompactionStep> {
    return this.#thread.call('compact', goal);
  }

  /** Requests another attempt at a checkpoint that could not be written. */
  retryCheckpoint(): void {
    this.#thread.tell('retryCheckpoint');
  }

  /** Requests a snapshot ahead of schedule (see `Driver.wantSnapshot`). */
  wantSnapshot(): void {
    this.#thread.tell('wantSnapshot');
  }

  /**
   * Makes the Raft thread save its V8 code cache, to speed up the next startup. Wait for the result
   * before changing a V8 flag, or the next startup rejects the cache.
   */
  async keepCompiledCode(): Promise<void> {
    // A failure of the Raft thread is reported through the `fatal` callback.
    await this.#thread.call('keepCompiledCode').catch(() => {});
  }

  /**
   * Stops the thread once its disk writes have completed. Pending requests fail, so hand over
   * leadership first (see `transfer`).
   */
  async stop(): Promise<void> {
    if (this.#isStopping) return;
    this.#isStopping = true;
    // Ignore a rejection. It can only mean that the Raft thread has failed, and that failure is
    // reported separately, through the `fatal` callback or as a rejection of `begin`.
    await this.#thread.call('stop').catch(() => {});
    this.#channel.close(new Error('Raft has stopped'));
    this.#descriptors.close();
    await this.#worker.terminate();
    this.consensus.stop();
  }

  /**
   * Resolves once the log is loaded and the state machine has been restored from the latest
   * snapshot. If the data directory is corrupt, rejects with an error whose `name` is StorageError.
   */
  load(place: Place): Promise<void> {
    return this.#starting(this.#thread.call('load', place));
  }

  /** Starts participating in the cluster. Without an earlier `load`, it loads the log first. */
  async begin(): Promise<void> {
    this.damageAtStart = await this.#starting(this.#thread.call('start'));
    if (await this.#descriptors.works()) return;
    fallBack('socket-handover');
    this.#descriptors.close();
    this.#deps.logger.warn(
      {},
      'cannot move peer connections to the Raft thread: the main thread will relay them',
    );
  }

  async #starting<T>(call: Promise<T>): Promise<T> {
    this.#isStarting = true;
    // Send the queued call to the Raft thread now, because the caller is about to keep the main
    // thread busy compiling SQLite's WebAssembly.
    this.#channel.flush();
    const result = await call;
    this.#isStarting = false;
    return result;
  }

  /**
   * Moves a socket to the Raft thread, and returns false if that is not possible.
   * @param read the bytes already read from the socket but not consumed
   */
  #move(socket: Socket, read: Buffer, sender: Introduction | undefined): boolean {
    const number = ++this.#lastSocket;
    const unread = this.#descriptors.send(number, socket);
    if (unread === undefined) return false;
    this.#thread.tell('adopt', number, new Uint8Array(Buffer.concat([read, unread])), sender);
    return true;
  }

  /**
   * Closes the channel to the Raft thread after a failure, and calls the `fatal` callback. During
   * startup the callback is skipped, because `begin` rejects with the error instead.
   */
  #fail(error: Error): void {
    if (!this.#channel.isOpen) return;
    // A restart has to stop the thread in an orderly way, since the process keeps running.
    if (this.#isStarting || !needsRestart(error)) this.#channel.close(error);
    if (!this.#isStarting) this.#deps.fatal(error);
  }

  #exited(code: number): void {
    const error = new Error(`the Raft thread ended with code ${code}`);
    if (this.#isStopping) this.#channel.close(error);
    else this.#fail(error);
  }
}

import type { Socket } from 'node:net';
import type { Worker } from 'node:worker_threads';
import type { Logger } from '../../base/logger.ts';
import type { CheckpointedMachine } from '../../pages/checkpoint-port.ts';
import type { Transition } from '../../raft/events.ts';
import type { Proposer } from '../../replica/proposer.ts';
import { nodeClock } from '../../runtime/process/node-clock.ts';
import type { Damage, Repaired } from '../../storage/scrub/damage.ts';
import { Channel } from '../../threads/channel.ts';
import { unpackError } from '../../threads/packed-error.ts';
import type { Remote } from '../../threads/remote.ts';
import { RaftConsensus } from '../consensus/raft-consensus.ts';
import type { Introduction } from '../peers/introduction.ts';
import type { PeerTlsOptions } from '../peers/peer-tls.ts';
import { MachineEnd } from './machine-end.ts';
import { PageAnswer } from './page-answer.ts';
import { DescriptorSender } from './peer-handover.ts';
import { lendSocket } from './peer-relay.ts';
import { runRaftProgram } from './raft-program.ts';
import {
  type RaftThreadData,
  type RaftThreadService,
  type RaftThreadStatus,
  services,
} from './services.ts';
import { SharedLease } from './shared-lease.ts';
import { ThreadRequests } from './thread-requests.ts';

/** How Raft runs. */
export type RaftThreadOptions = Omit<RaftThreadData, 'handover' | 'lease'>;

/** The dependencies of `RaftThread`. */
export interface RaftThreadDependencies {
  readonly machine: CheckpointedMachine;
  /** Called after the machine has heard of a transition. */
  readonly onTransition?: (transition: Transition) => void;
  readonly logger: Logger;
  /** The disk, the machine or the thread has failed: the process must stop. Called at most once, and not by `start`. */
  readonly fatal: (error: Error) => void;
}

/** How long requests wait for a lost page. */
const rescueMs = 1000;

/**
 * Runs Raft on a thread of its own. A long SQL statement on the main thread does not keep Raft from answering the other
 * servers in time.
 */
export class RaftThread {
  /** What sessions ask Raft. */
  readonly consensus: RaftConsensus;
  /** Where the state machine proposes transactions. */
  readonly proposer: Proposer;
  readonly #deps: RaftThreadDependencies;
  readonly #worker: Worker;
  readonly #channel: Channel;
  readonly #thread: Remote<RaftThreadService>;
  readonly #descriptors = new DescriptorSender();
  #lastSocket = 0;
  #isStarting = false;
  #isStopping = false;

  /** The same as `new RaftThread` and `begin`. */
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

  /** Starts the thread. Raft takes no part, and reads no file, until `begin`. */
  constructor(options: RaftThreadOptions, deps: RaftThreadDependencies) {
    this.#deps = deps;
    const lease = new SharedLease(nodeClock);
    const data = { ...options, handover: this.#descriptors.address, lease: lease.memory };
    this.#worker = runRaftProgram(data, options.log === undefined ? [] : [options.log]);
    const channel = new Channel(this.#worker, nodeClock);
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
    channel.serve(services.machine, new MachineEnd(channel, this.consensus));
    channel.serve(services.logger, deps.logger);
    channel.serve(services.mainThread, {
      areYouThere: () => {},
      probed: () => this.#descriptors.confirmed(),
      fatal: (error) => this.#fail(unpackError(error)),
    });
    this.#worker.on('error', (error: Error) => this.#fail(error));
    this.#worker.on('messageerror', (error) => this.#fail(error));
    this.#worker.on('exit', (code) => this.#exited(code));
  }

  /**
   * Hands over a connection whose other end sent CONNECT: the Raft thread uses it from now on. The caller has removed its
   * own listeners. @param leftover bytes that were read behind CONNECT
   */
  adoptPeer(socket: Socket, sender: Introduction, leftover: Buffer): void {
    // The session of a TLS connection cannot change threads.
    if (!('encrypted' in socket) && this.#move(socket, leftover, sender)) return;
    const relayed = lendSocket(this.#channel, socket);
    this.#thread.tell('adoptRelayed', relayed, new Uint8Array(leftover), sender);
  }

  /**
   * Hands over a connection of another server that speaks TLS. `first` are the bytes that were read from it. Returns false when it
   * cannot move to the Raft thread: then the caller keeps it.
   */
  adoptTls(socket: Socket, first: Buffer): boolean {
    return this.#move(socket, first, undefined);
  }

  /** Tells the name of its cluster to other servers, and refuses those of other clusters. Call it before `begin`, if possible. */
  useCluster(name: string): void {
    this.#thread.tell('useCluster', name);
  }

  /** Changes the certificates, and who may connect as a server. */
  useTls(tls: PeerTlsOptions): void {
    this.#thread.tell('useTls', tls);
  }

  /** What Raft knows of this server and of the others. Rejects when the thread has ended. */
  status(): Promise<RaftThreadStatus> {
    return this.#thread.call('status');
  }

  /**
   * A page of the checkpoint is lost. Asks the other servers for the one with this checksum, and waits: nobody can go on without it.
   * Undefined: nobody has it, or nobody has answered within a second.
   */
  rescue(checksum: number): Uint8Array | undefined {
    if (!this.#channel.isOpen || this.#isStopping) return undefined;
    const answer = new PageAnswer();
    this.#thread.tellNow('rescue', checksum, answer.memory);
    const page = answer.wait(rescueMs);
    const fields = {
      outcome: page === undefined ? 'no server has it' : 'another server has sent it',
    };
    this.#deps.logger.warn(fields, 'the disk has lost a page that a request needs');
    return page;
  }

  /** See `DiskRaftStore.repair`. Rejects when the thread ends before. */
  repair(damage: Damage, page: Uint8Array | undefined): Promise<Repaired> {
    return this.#thread.call('repair', damage, page);
  }

  /** Changes which lines of the log the thread sends. */
  setLogLevel(level: string): void {
    this.#thread.tell('setLogLevel', level);
  }

  /** See `Driver.wantSnapshot`. */
  wantSnapshot(): void {
    this.#thread.tell('wantSnapshot');
  }

  /** See `keepCompiledCode`. */
  keepCompiledCode(): void {
    this.#thread.tell('keepCompiledCode');
  }

  /** Ends the thread after its disk writes. Requests that wait fail: hand over leadership before (`transfer`). */
  async stop(): Promise<void> {
    if (this.#isStopping) return;
    this.#isStopping = true;
    // The call fails when the thread has failed, which `fatal` or `begin` reports.
    await this.#thread.call('stop').catch(() => {});
    this.#channel.close(new Error('Raft has stopped'));
    this.#descriptors.close();
    await this.#worker.terminate();
    this.consensus.stop();
  }

  /**
   * Resolves when the log is loaded and the newest snapshot is restored into the machine. Rejects when the data directory is
   * damaged: with an error whose `name` is StorageError.
   */
  async begin(): Promise<void> {
    this.#isStarting = true;
    const started = this.#thread.call('start');
    // The caller compiles SQLite next, which keeps this thread busy.
    this.#channel.flush();
    await started;
    this.#isStarting = false;
    if (await this.#descriptors.works()) return;
    this.#descriptors.close();
    this.#deps.logger.warn(
      {},
      'connections of other servers cannot change threads here: the main thread relays their bytes',
    );
  }

  /** Returns false when the socket cannot move to the Raft thread. @param read the bytes that were read from it, and not used */
  #move(socket: Socket, read: Buffer, sender: Introduction | undefined): boolean {
    const number = ++this.#lastSocket;
    const unread = this.#descriptors.send(number, socket);
    if (unread === undefined) return false;
    this.#thread.tell('adopt', number, new Uint8Array(Buffer.concat([read, unread])), sender);
    return true;
  }

  /** Nothing comes from the thread any more. During the start `begin` reports the error. */
  #fail(error: Error): void {
    if (!this.#channel.isOpen) return;
    this.#channel.close(error);
    if (!this.#isStarting) this.#deps.fatal(error);
  }

  #exited(code: number): void {
    const error = new Error(`the Raft thread ended with code ${code}`);
    if (this.#isStopping) this.#channel.close(error);
    else this.#fail(error);
  }
}

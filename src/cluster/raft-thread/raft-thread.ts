import type { Socket } from 'node:net';
import type { Worker } from 'node:worker_threads';
import type { Logger } from '../../base/logger.ts';
import { loadNativeAddon } from '../../native/addon.ts';
import type { Transition } from '../../raft/events.ts';
import type { Proposer, StateMachine } from '../../raft/ports.ts';
import { nodeClock } from '../../runtime/process/node-clock.ts';
import type { Damage, Repaired } from '../../storage/scrub/damage.ts';
import { RaftConsensus } from '../consensus/raft-consensus.ts';
import type { Introduction } from '../peers/introduction.ts';
import type { PeerTlsOptions } from '../peers/peer-tls.ts';
import { newLane } from './fast-lane.ts';
import { MachineEnd } from './machine-end.ts';
import { PageAnswer } from './page-answer.ts';
import { DescriptorSender } from './peer-handover.ts';
import { RelaySender } from './peer-relay.ts';
import { runRaftProgram } from './raft-program.ts';
import { SharedLease } from './shared-lease.ts';
import { ThreadChannel } from './thread-channel.ts';
import {
  type FromRaft,
  type RaftThreadData,
  type RaftThreadStatus,
  type ToRaft,
  unpackError,
} from './thread-messages.ts';
import { ThreadRequests } from './thread-requests.ts';

/** How Raft runs. */
export type RaftThreadOptions = Omit<RaftThreadData, 'handover' | 'lease' | 'lane' | 'answers'>;

/** What the Raft thread works for. */
export interface RaftThreadDependencies {
  readonly machine: StateMachine;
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
  readonly #channel: ThreadChannel<ToRaft, FromRaft>;
  readonly #machineEnd: MachineEnd;
  readonly #descriptors = new DescriptorSender();
  readonly #relay: RelaySender;
  readonly #statusRequests = new Map<number, StatusRequest>();
  readonly #repairs = new Map<number, (repaired: Repaired) => void>();
  readonly #answers = new Int32Array(new SharedArrayBuffer(4));
  #lastNumber = 0;
  #stopping = false;
  #over = false;
  #started: { resolve(): void; reject(error: Error): void } | undefined;
  #stopped: () => void = () => {};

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
    const lane = loadNativeAddon().addon === undefined ? undefined : newLane();
    const data: RaftThreadData = {
      ...options,
      handover: this.#descriptors.address,
      lease: lease.memory,
      lane: lane?.other,
      answers: this.#answers,
    };
    this.#worker = runRaftProgram(data, options.log === undefined ? [] : [options.log]);
    this.#channel = new ThreadChannel(this.#worker, nodeClock);
    const requests = new ThreadRequests(this.#channel, nodeClock, lease);
    this.proposer = requests;
    this.consensus = new RaftConsensus({
      self: options.node.self.id,
      machine: deps.machine,
      requests,
      onTransition: deps.onTransition,
    });
    this.#machineEnd = new MachineEnd(this.#channel, requests, this.consensus);
    this.#relay = new RelaySender((message) => this.#channel.post({ type: 'relay', message }));
    this.#channel.listen((message) => this.#receive(message), lane?.own);
    this.#worker.on('error', (error: Error) => this.#fail(error));
    this.#worker.on('messageerror', (error) => this.#fail(error));
    this.#worker.on('exit', (code) => this.#exited(code));
  }

  /**
   * Hands over a connection whose other end sent CONNECT: the Raft thread uses it from now on. The caller has removed its
   * own listeners. @param leftover bytes that were read behind CONNECT
   */
  adoptPeer(socket: Socket, sender: Introduction, leftover: Buffer): void {
    const number = ++this.#lastNumber;
    // The session of a TLS connection cannot change threads.
    const isMovable = !('encrypted' in socket);
    const unread = isMovable ? this.#descriptors.send(number, socket) : undefined;
    const relayed = unread === undefined;
    if (relayed) this.#relay.add(number, socket);
    const bytes = new Uint8Array(relayed ? leftover : Buffer.concat([leftover, unread]));
    this.#channel.post({ type: 'adopt', number, sender, leftover: bytes, relayed });
  }

  /**
   * Hands over a connection of another server that speaks TLS. `first` are the bytes that were read from it. Returns false when it
   * cannot move to the Raft thread: then the caller keeps it.
   */
  adoptTls(socket: Socket, first: Buffer): boolean {
    const number = ++this.#lastNumber;
    const unread = this.#descriptors.send(number, socket);
    if (unread === undefined) return false;
    const leftover = new Uint8Array(Buffer.concat([first, unread]));
    this.#channel.post({ type: 'adoptTls', number, leftover });
    return true;
  }

  /** Tells the name of its cluster to other servers, and refuses those of other clusters. Call it before `begin`, if possible. */
  useCluster(name: string): void {
    this.#channel.post({ type: 'cluster', name });
  }

  /** Changes the certificates, and who may connect as a server. */
  useTls(tls: PeerTlsOptions): void {
    this.#channel.post({ type: 'tls', tls });
  }

  /** What Raft knows of this server and of the others. Rejects when the thread has ended. */
  status(): Promise<RaftThreadStatus> {
    if (this.#over || this.#stopping) return Promise.reject(new Error('Raft has stopped'));
    const request = ++this.#lastNumber;
    return new Promise((resolve, reject) => {
      this.#statusRequests.set(request, { resolve, reject });
      this.#channel.post({ type: 'status', request });
    });
  }

  /**
   * A page of the checkpoint is lost. Asks the other servers for the one with this checksum, and waits: nobody can go on without it.
   * Undefined: nobody has it, or nobody has answered within a second.
   */
  rescue(checksum: number): Uint8Array | undefined {
    if (this.#over || this.#stopping) return undefined;
    const answer = new PageAnswer();
    this.#channel.post({ type: 'rescue', checksum, answer: answer.memory });
    this.#channel.flush();
    const page = answer.wait(rescueMs);
    const fields = {
      outcome: page === undefined ? 'no server has it' : 'another server has sent it',
    };
    this.#deps.logger.warn(fields, 'the disk has lost a page that a request needs');
    return page;
  }

  /** See `DiskRaftStore.repair`. Never resolves when the thread ends before. */
  repair(damage: Damage, page: Uint8Array | undefined): Promise<Repaired> {
    const request = ++this.#lastNumber;
    return new Promise((resolve) => {
      this.#repairs.set(request, resolve);
      this.#channel.post({ type: 'repair', request, damage, page });
    });
  }

  /** Changes which lines of the log the thread sends. */
  setLogLevel(level: string): void {
    this.#channel.post({ type: 'logLevel', level });
  }

  /** See `Driver.wantSnapshot`. */
  wantSnapshot(): void {
    if (!this.#over && !this.#stopping) this.#channel.post({ type: 'wantSnapshot' });
  }

  /** See `keepCompiledCode`. */
  keepCompiledCode(): void {
    if (!this.#over && !this.#stopping) this.#channel.post({ type: 'keepCompiledCode' });
  }

  /** Ends the thread after its disk writes. Requests that wait fail: hand over leadership before (`transfer`). */
  async stop(): Promise<void> {
    if (this.#stopping) return;
    this.#stopping = true;
    this.#channel.flush();
    if (!this.#over) {
      await new Promise<void>((resolve) => {
        this.#stopped = resolve;
        this.#channel.post({ type: 'stop' });
        this.#channel.flush();
      });
    }
    this.#end();
    this.#descriptors.close();
    this.#relay.close();
    await this.#worker.terminate();
    this.consensus.stop();
  }

  /**
   * Resolves when the log is loaded and the newest snapshot is restored into the machine. Rejects when the data directory is
   * damaged: with an error whose `name` is StorageError.
   */
  async begin(): Promise<void> {
    await new Promise<void>((resolve, reject) => {
      this.#started = { resolve, reject };
      this.#channel.post({ type: 'start' });
      // The caller compiles SQLite next, which keeps this thread busy.
      this.#channel.flush();
    });
    if (await this.#descriptors.works()) return;
    this.#descriptors.close();
    this.#deps.logger.warn(
      {},
      'connections of other servers cannot change threads here: the main thread relays their bytes',
    );
  }

  #receive(message: FromRaft): void {
    if (this.#over) return;
    switch (message.type) {
      case 'started':
        this.#started?.resolve();
        this.#started = undefined;
        return;
      case 'areYouThere':
        Atomics.add(this.#answers, 0, 1);
        return;
      case 'probed':
        this.#descriptors.confirmed();
        return;
      case 'relay':
        this.#relay.receive(message.message);
        return;
      case 'log':
        this.#deps.logger[message.level](message.fields, message.message);
        return;
      case 'status':
        this.#statusRequests.get(message.request)?.resolve(message.status);
        this.#statusRequests.delete(message.request);
        return;
      case 'repaired':
        this.#repairs.get(message.request)?.(message.repaired);
        this.#repairs.delete(message.request);
        return;
      case 'fatal':
        this.#fail(unpackError(message.error));
        return;
      case 'stopped':
        this.#stopped();
        return;
      default:
        this.#machineEnd.receive(message);
    }
  }

  /** Nothing comes from the thread any more. */
  #end(): void {
    this.#over = true;
    this.#channel.close();
    this.#machineEnd.close();
    for (const { reject } of this.#statusRequests.values()) reject(new Error('Raft has stopped'));
    this.#statusRequests.clear();
  }

  #exited(code: number): void {
    if (this.#stopping) this.#stopped();
    else this.#fail(new Error(`the Raft thread ended with code ${code}`));
  }

  #fail(error: Error): void {
    if (this.#over) return;
    this.#end();
    this.#stopped();
    if (this.#started === undefined) {
      this.#deps.fatal(error);
      return;
    }
    const { reject } = this.#started;
    this.#started = undefined;
    reject(error);
  }
}

interface StatusRequest {
  resolve(status: RaftThreadStatus): void;
  reject(error: Error): void;
}

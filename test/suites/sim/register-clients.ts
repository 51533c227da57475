import type { Random } from '../../../src/base/random.ts';
import type { ServerId } from '../../../src/raft/types.ts';
import { FollowerReaders } from './follower-readers.ts';
import { type Begun, Histories } from './histories.ts';
import type { Host } from './host.ts';
import { encodeWrite, type RegisterMachine } from './register-machine.ts';
import type { Clients } from './service.ts';
import { Violation } from './violation.ts';
import type { VirtualClock } from './virtual-clock.ts';

/** The clients' workload and fault model. */
export interface ClientOptions {
  readonly clients: number;
  readonly registers: number;
  /** The maximum think time between a client's operations. */
  readonly maxThinkMs: number;
  readonly timeoutMs: number;
  readonly readPercent: number;
  /**
   * The percentage of requests that a client sends to the server that it believes to be the leader.
   * The rest go to a random server.
   */
  readonly loyalPercent: number;
  /** The maximum padding of a command, in 8-byte words. */
  readonly maxWords: number;
  /** The percentage of requests and responses that are lost. */
  readonly lossPercent: number;
  /**
   * The percentage of requests that lose their connection, for simulations that run the real client
   * library. Overrides the default in once-clients.ts.
   */
  readonly brokenPercent?: number;
  /** The percentage of such a client's doubts during which the table of outcomes is dropped. */
  readonly removalPercent?: number;
}

/**
 * A server's response. `refused` means that nothing was executed, and `unknown` that the client
 * cannot tell.
 */
type Reply =
  | { readonly kind: 'done'; readonly value: number | undefined }
  | { readonly kind: 'refused'; readonly leader: ServerId | undefined }
  | { readonly kind: 'unknown' };

/** The maximum delay of a request or a response. */
const maxDelayMs = 5;

/** The delay before `insist` retries. */
const retryMs = 10;

/**
 * Returns the maximum pause between a client's operations once all faults have ended. It grows with
 * the number of clients, which keeps the total load low enough for followers to catch up.
 */
export function calmThinkMs(clients: number): number {
  return 150 * clients;
}

/**
 * Clients that find the leader and read and write registers. They record every operation in
 * `Histories`.
 */
export class RegisterClients implements Clients {
  readonly #clock: VirtualClock;
  readonly #random: Random;
  readonly #options: ClientOptions;
  readonly #hosts: readonly Host<RegisterMachine>[];
  readonly #histories: Histories;
  /** Returns the index of the last entry that was acknowledged to its client. */
  readonly #acknowledgedIndex: () => number;
  readonly #followerReaders: FollowerReaders | undefined;
  #calm = false;
  #stopped = false;

  /**
   * @param followerReads the random source for clients that read from any server, or undefined if
   * there are none
   */
  constructor(
    clock: VirtualClock,
    random: Random,
    options: ClientOptions,
    hosts: readonly Host<RegisterMachine>[],
    acknowledgedIndex: () => number,
    followerReads: Random | undefined,
  ) {
    this.#acknowledgedIndex = acknowledgedIndex;
    this.#clock = clock;
    this.#random = random;
    this.#options = options;
    this.#hosts = hosts;
    this.#histories = new Histories(options.registers);
    this.#followerReaders =
      followerReads &&
      new FollowerReaders({ clock, random: followerReads, hosts, histories: this.#histories });
  }

  get acknowledged(): number {
    return this.#histories.acknowledged;
  }

  get reads(): number {
    return this.#histories.reads;
  }

  start(): void {
    for (let client = 0; client < this.#options.clients; client++) this.#think(undefined);
    this.#followerReaders?.start();
  }

  probe(id: ServerId): void {
    const host = this.#hostOf(id);
    host?.mainClock.arrive(() => {
      const nothing = () => {};
      if (host.life?.service.leadingTerm !== undefined) this.#read(host, nothing, nothing);
    });
  }

  /**
   * Sends an extra write that is not recorded in any history. It goes to a register that is never
   * read, because many writes with an unknown outcome would make a checked register's history too
   * expensive to verify.
   */
  writeTo(id: ServerId, bytes: number): void {
    const host = this.#hostOf(id);
    host?.mainClock.arrive(() => {
      const service = host.life?.service;
      if (service?.leadingTerm === undefined || service.transferring) return;
      service.write(encodeWrite(this.#options.registers, 0, Math.ceil(bytes / 8)), () => {});
    });
  }

  calm(): void {
    this.#calm = true;
  }

  /** Stops all operations except those started by `insist`. */
  stop(): void {
    this.#stopped = true;
    this.#followerReaders?.stop();
  }

  /** Retries an operation, possibly on different servers, and calls `done` once it succeeds. */
  insist(kind: 'read' | 'write', done: () => void): void {
    const leaders = this.#hosts.filter(({ life }) => life?.service.leadingTerm !== undefined);
    const host = leaders[this.#random.int(0, Math.max(0, leaders.length - 1))];
    const retry = () => this.#clock.after(retryMs, () => this.insist(kind, done));
    if (host === undefined) retry();
    else this.#attempt(host, kind, 0, (response) => (response.kind === 'done' ? done() : retry()));
  }

  check(): string | undefined {
    const leader = this.#hosts.find(({ life }) => life?.service.leadingTerm !== undefined);
    for (let register = 0; register < this.#options.registers; register++) {
      const now = this.#clock.now();
      const lastRead = this.#histories.begin('read', register, now);
      this.#histories.end(lastRead, now, leader?.life?.service.read(register));
    }
    return this.#histories.check();
  }

  #think(leader: ServerId | undefined): void {
    const { clients } = this.#options;
    const maxThinkMs = this.#calm ? calmThinkMs(clients) : this.#options.maxThinkMs;
    this.#clock.after(this.#random.int(0, maxThinkMs * 10) / 10, () => {
      if (this.#stopped) return;
      const isLoyal = this.#calm || this.#random.int(0, 99) < this.#options.loyalPercent;
      this.#operate((isLoyal ? this.#hostOf(leader) : undefined) ?? this.#anyHost());
    });
  }

  #operate(host: Host<RegisterMachine>): void {
    const register = this.#random.int(0, this.#options.registers - 1);
    const readPercent = this.#calm ? 30 : this.#options.readPercent;
    const isRead = this.#random.int(0, 99) < readPercent;
    this.#attempt(host, isRead ? 'read' : 'write', register, (response) => {
      const leader = response.kind === 'refused' ? response.leader : undefined;
      this.#think(response.kind === 'done' ? host.id : leader);
    });
  }

  #attempt(
    host: Host<RegisterMachine>,
    kind: 'read' | 'write',
    register: number,
    ended: (response: Reply) => void,
  ): void {
    const begun = this.#histories.begin(kind, register, this.#clock.now());
    let over = false;
    const end = (response: Reply) => {
      if (over) return;
      over = true;
      if (response.kind === 'done') this.#histories.end(begun, this.#clock.now(), response.value);
      if (response.kind === 'refused') this.#histories.forget(begun);
      ended(response);
    };
    this.#clock.after(this.#options.timeoutMs, () => end({ kind: 'unknown' }));
    this.#travel(() => this.#ask(host, begun, (response) => this.#travel(() => end(response))));
  }

  /**
   * Has the server execute or reject an operation. A host whose process is down refuses the
   * connection.
   */
  #ask(host: Host<RegisterMachine>, begun: Begun, respond: (response: Reply) => void): void {
    const { register, operation } = begun;
    if (host.life === undefined) {
      respond({ kind: 'refused', leader: undefined });
      return;
    }
    host.mainClock.arrive(() => {
      if (host.life === undefined) return;
      const { consensus, service } = host.life;
      const refused = { kind: 'refused', leader: consensus.latest.leader?.id } as const;
      if (service.leadingTerm === undefined) {
        respond(refused);
      } else if (operation.kind === 'read') {
        const read = () => respond({ kind: 'done', value: service.read(register) });
        this.#read(host, read, () => respond(refused));
      } else if (service.transferring) {
        respond(refused);
      } else {
        const words = this.#stopped ? 0 : this.#random.int(0, this.#options.maxWords);
        service.write(encodeWrite(register, operation.value ?? 0, words), (outcome) => {
          respond(outcome === 'committed' ? { kind: 'done', value: 0 } : { kind: 'unknown' });
        });
      }
    });
  }

  /**
   * Reads the way a gateway session does. The read must see every write that was acknowledged
   * before it began.
   */
  #read({ id, life }: Host<RegisterMachine>, read: () => void, refused: () => void): void {
    if (life === undefined) return;
    const { consensus, service } = life;
    const floor = this.#acknowledgedIndex();
    const term = service.leadingTerm;
    const resume = () => {
      // A real session also rejects a read if leadership has changed since the read began.
      if (service.leadingTerm !== term) {
        refused();
        return;
      }
      if (service.index >= floor) read();
      else throw new Violation(`a read on ${id} sees entries up to ${service.index}, not ${floor}`);
    };
    if (consensus.holdsLeaderLease()) resume();
    else service.proof.wait({ resume, fail: refused });
  }

  #travel(arrive: () => void): void {
    if (!this.#calm && this.#random.int(0, 99) < this.#options.lossPercent) return;
    this.#clock.after(this.#random.int(0, maxDelayMs * 10) / 10, arrive);
  }

  #hostOf(id: ServerId | undefined): Host<RegisterMachine> | undefined {
    return id === undefined ? undefined : this.#hosts.find((host) => host.id === id);
  }

  #anyHost(): Host<RegisterMachine> {
    return this.#hosts[this.#random.int(0, this.#hosts.length - 1)] as Host<RegisterMachine>;
  }
}

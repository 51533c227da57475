import { isExpected } from '../../../src/base/errors.ts';
import type { Random } from '../../../src/base/random.ts';
import { ownCapabilities } from '../../../src/protocol/capabilities.ts';
import { minLeaseMs } from '../../../src/protocol/leases.ts';
import { OutcomeUnknown, SnapshotLost } from '../../../src/run/failures.ts';
import { Lease } from '../../../src/run/lease.ts';
import type { LeaseMemory } from '../../../src/run/lease-memory.ts';
import { PageClient } from '../../../src/run/page-client.ts';
import { emptyDatabasePage } from '../../../src/vfs/page-one.ts';
import { pause } from '../../../src/wire/deadline.ts';
import { ServerList } from '../../../src/wire/leader.ts';
import { whenReady } from '../../../src/wire/socket.ts';
import type { Host } from './host.ts';
import type { Clients } from './service.ts';
import { dialIn } from './simulated-socket.ts';
import type { SqlService } from './sql-service.ts';
import { Violation } from './violation.ts';
import type { VirtualClock } from './virtual-clock.ts';

const database = 'leased.db';
/** The counter is the database's `user_version`, so that a transaction needs only page 1. */
const counterOffset = 60;

/** One time that an instance has held the lease. */
interface Holder {
  readonly id: string;
  /** True while the instance believes that it holds the lease. */
  readonly isValid: () => boolean;
  /** The counter when the holder first read it. */
  first?: number;
}

/**
 * Runs the lease and page clients of `dqlited run --exclusive` in the simulator. Instances with drifting
 * clocks increment a counter, and read it from their cache while their lease is valid. A former holder
 * keeps committing, and an outsider tries to commit without a lease.
 */
export class LeaseClients implements Clients {
  acknowledged = 0;
  reads = 0;
  readonly #clock: VirtualClock;
  readonly #random: Random;
  readonly #hosts: readonly Host<SqlService>[];
  readonly #holders: Holder[] = [];
  /** The highest value of the counter that has been acknowledged. */
  #newest = 0;
  #lastId = 0;
  #calm = false;

  constructor(clock: VirtualClock, random: Random, hosts: readonly Host<SqlService>[]) {
    this.#clock = clock;
    this.#random = random;
    this.#hosts = hosts;
  }

  start(): void {
    for (const rate of [0.95, 1, 1.05]) void this.#runInstance(rate);
    void this.#runOutsider();
  }

  probe(): void {}

  writeTo(): void {}

  calm(): void {
    this.#calm = true;
  }

  check(): undefined {}

  async #runInstance(rate: number): Promise<void> {
    const nowMs = () => rate * this.#clock.now();
    for (;;) {
      const id = (++this.#lastId).toString(16).padStart(32, '0');
      const claim = { id, name: id, durationMs: minLeaseMs, databases: [database] };
      const lease = new Lease({ servers: this.#servers(), claim, nowMs });
      if (!(await lease.acquire(new AbortController().signal, () => {}))) continue;
      let hasLeft = false;
      const holder = { id, isValid: () => !hasLeft && nowMs() < lease.validUntilMs };
      const rival = this.#holders.find(({ isValid }) => isValid());
      if (rival !== undefined) throw new Violation(`${id} and ${rival.id} both hold the lease`);
      this.#holders.push(holder);
      const renewals = new AbortController();
      void lease.keep(renewals.signal, () => {});
      void this.#runProgram(holder);
      const failsAt = this.#clock.now() + this.#random.int(100, 1200);
      while (holder.isValid() && (this.#calm || this.#clock.now() < failsAt))
        await pause(10, undefined);
      renewals.abort();
      // The holder either exits, or falls silent and relies on its lease to the end.
      hasLeft = this.#random.int(0, 1) === 0;
      while (holder.isValid()) await pause(10, undefined);
      if (hasLeft) await lease.leave(AbortSignal.timeout(500));
      hasLeft = true;
    }
  }

  /** Runs until well after the end of the lease. */
  async #runProgram(holder: Holder): Promise<void> {
    const memory = { id: holder.id, takeSlot() {}, beginCommit() {} } as unknown as LeaseMemory;
    const client = this.#pageClient(memory);
    let cached: number | undefined;
    while (this.#holders.indexOf(holder) >= this.#holders.length - 2) {
      if (cached !== undefined && holder.isValid()) this.#checkRead(cached, this.#newest);
      await pause(this.#random.int(5, 80), undefined);
      if (cached !== undefined && holder.isValid()) this.#checkRead(cached, this.#newest);
      cached = await this.#increment(client, (seen) => {
        holder.first ??= seen;
      });
      const later = this.#holders.slice(this.#holders.indexOf(holder) + 1);
      if (cached !== undefined && later.some(({ first }) => (first ?? Infinity) < (cached ?? 0)))
        throw new Violation(`${holder.id} has committed ${cached} after its successor started`);
    }
    client.close();
  }

  async #runOutsider(): Promise<void> {
    const client = this.#pageClient(undefined);
    for (;;) {
      await pause(this.#random.int(5, 200), undefined);
      await this.#increment(client, () => {});
    }
  }

  /** Returns the new value, or undefined if the transaction has failed. */
  async #increment(
    client: PageClient,
    onRead: (value: number) => void,
  ): Promise<number | undefined> {
    const floor = this.#newest;
    try {
      const { pageCount } = await client.begin();
      const page = pageCount === 0 ? emptyDatabasePage() : Buffer.from(await client.read(1, 1));
      const seen = page.readUInt32BE(counterOffset);
      this.#checkRead(seen, floor);
      onRead(seen);
      await client.lock();
      await pause(this.#random.int(0, 30), undefined);
      page.writeUInt32BE(seen + 1, counterOffset);
      const part = { numbers: [1], pages: page, isFirst: true, isLast: true };
      while ((await client.commit(part)) === 'resend');
      this.acknowledged++;
      this.#newest = Math.max(this.#newest, seen + 1);
      return seen + 1;
    } catch (error) {
      const isFailure = error instanceof SnapshotLost || error instanceof OutcomeUnknown;
      if (error instanceof Violation || !(isFailure || isExpected(error))) throw error;
      await client.unlock();
      return undefined;
    }
  }

  #checkRead(value: number, floor: number): void {
    this.reads++;
    if (value < floor)
      throw new Violation(`the counter is read as ${value}, after it was ${floor}`);
  }

  #pageClient(memory: LeaseMemory | undefined): PageClient {
    const limits = { timeoutMs: 1000, maxTransactionMs: 1000 };
    return new PageClient({
      servers: this.#servers(),
      database,
      memory,
      isReachable: () => true,
      ...limits,
    });
  }

  #servers(): ServerList {
    const dial = dialIn(this.#clock, this.#random, this.#hosts, () => (this.#calm ? 0 : 1));
    return new ServerList(
      this.#hosts.map(({ address }) => address),
      (endpoint, { signal }) => {
        // Simulated servers do not poll each other for their versions.
        for (const { life } of this.#hosts) {
          const support = life?.service.gateway?.shared.machine.memberCapabilities;
          for (const { id } of this.#hosts) support?.set(id, ownCapabilities);
        }
        return whenReady(dial(endpoint), signal);
      },
    );
  }
}

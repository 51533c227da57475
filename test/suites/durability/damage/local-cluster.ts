import assert from 'node:assert/strict';
import { nullLogger } from '../../../../src/base/logger.ts';
import { seededRandom } from '../../../../src/base/random.ts';
import { Driver } from '../../../../src/raft/driver.ts';
import { raftOptions } from '../../../../src/raft/options.ts';
import type { Loaded } from '../../../../src/raft/ports.ts';
import { sqlStateFormat } from '../../../../src/vfs/checkpoint/sql-state-format.ts';
import { content } from '../../../storage/store-support.ts';
import { VirtualClock } from '../../sim/virtual-clock.ts';

/** What an intact member has loaded. Its log begins after its snapshot. */
export interface Intact {
  readonly loaded: Loaded;
  readonly snapshot: Buffer;
}

const stepMs = 50;
const maxSteps = 5000;

/**
 * The members 2 and 3, which a damaged member 1 joins. All three run Raft, on a virtual clock. The
 * intact ones keep their log in memory, and apply nothing.
 */
export class LocalCluster {
  readonly #clock = new VirtualClock();
  readonly #members = new Map<bigint, { driver: Driver; store }>();
  readonly #failures: unknown[] = [];

  static async of({ loaded, snapshot }: Intact): Promise<LocalCluster> {
    const cluster = new LocalCluster();
    const store = {
      load: async () => loaded,
      persist: async () => {},
      readEntries: async () => [],
      openSnapshot: async () => content(snapshot),
    };
    const machine = { apply() {}, transition() {}, async restore() {} };
    for (const id of [2n, 3n]) await cluster.#add(id, { store, machine }).start();
    await cluster.#until(() => cluster.#leader() !== undefined);
    return cluster;
  }

  /** Runs member 1 until it votes and has applied every committed entry, or asks for a restart. */
  async catchUp(member, isDamaged: () => boolean): Promise<void> {
    const driver = this.#add(1n, member);
    try {
      await driver.start();
      const isCurrent = () =>
        driver.status().appliedIndex === this.#leader()?.status().lastIndex &&
        !driver.transition.awaitsAdmission;
      await this.#until(() => isDamaged() || isCurrent());
    } finally {
      this.#members.delete(1n);
      await driver.stop();
    }
  }

  #leader(): Driver | undefined {
    return [...this.#members.values()].find(({ driver }) => driver.transition?.ready)?.driver;
  }

  async #until(isMet: () => boolean): Promise<void> {
    for (let step = 0; !isMet(); step++) {
      if (this.#failures.length > 0) throw this.#failures[0];
      assert.ok(step < maxSteps, 'the member does not catch up');
      const untilMs = this.#clock.now() + stepMs;
      while (this.#clock.runNext(untilMs));
      await new Promise(setImmediate);
    }
  }

  #add(id: bigint, parts): Driver {
    const from = { id, address: `127.0.0.1:${id}` };
    const transport = {
      send: ({ message, to }) =>
        this.#clock.nextTurn(() => this.#members.get(to.id)?.driver.received(from, message)),
      flush() {},
      sendSnapshot: async (to, term, { data, meta }) => {
        const { driver, store } = this.#members.get(to.id) ?? {};
        const snapshot = await store?.receiveSnapshot(meta, data.chunks());
        driver?.received(from, { kind: 'installSnapshot', term, snapshot });
        return driver !== undefined;
      },
    };
    const driver = new Driver({
      options: raftOptions({ id, electionTimeoutMs: 1000, ...parts.options }),
      transport,
      format: sqlStateFormat,
      clock: this.#clock,
      random: seededRandom(Number(id)),
      logger: nullLogger,
      onSettle() {},
      onLeaderLease() {},
      fatal: (error) => this.#failures.push(error),
      store: parts.store,
      machine: parts.machine,
      onApplied: parts.onApplied,
    });
    this.#members.set(id, { driver, store: parts.store });
    return driver;
  }
}

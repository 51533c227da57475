import { cyclesOf, type Edge } from './cycles.ts';
import { describeStep, type Transaction } from './history.ts';

/**
 * Searches for a serial order of the transactions that is consistent with their start and end
 * times. Returns one sentence for each violation that rules such an order out. An empty result
 * means that the history is strictly serializable, as far as its reads can show.
 */
export function violationsOf(history: readonly Transaction[]): string[] {
  const checked = new CheckedHistory(history);
  return [...checked.violations, ...checked.cycles()];
}

class CheckedHistory {
  readonly violations: string[] = [];
  /** Maps each value to the history index of the transaction that appended it. */
  readonly #writers = new Map<number, number>();
  /** The values of each list, in the order in which they were appended. */
  readonly #orders = new Map<number, readonly number[]>();
  readonly #history: readonly Transaction[];
  /** The values in each list that were definitely appended but never read. */
  readonly #unseen = new Map<number, number[]>();
  /** The transactions that succeeded, or whose effects were observed. */
  readonly #happened = new Set<number>();

  constructor(history: readonly Transaction[]) {
    this.#history = history;
    for (const [at, { outcome, steps }] of history.entries()) {
      if (outcome === 'committed') this.#happened.add(at);
      for (const step of steps) if (step.kind === 'append') this.#writers.set(step.value, at);
    }
    this.#findOrders();
    for (const values of this.#orders.values()) this.#checkValues(values);
    this.#checkReads();
    this.#findUnseen();
  }

  /** Describes the cycles in the dependency graph. */
  cycles(): string[] {
    return cyclesOf(this.#edges(), this.#timesOf()).map((cycle) => {
      const lines = cycle.map(({ from, to, why }) => {
        return `  ${this.#describe(from)}\n    ran before ${this.#name(to)}: ${why}`;
      });
      return `these transactions have no order:\n${lines.join('\n')}`;
    });
  }

  /**
   * Determines the order of the values in each list from the longest read of that list, since every
   * other read must be a prefix of it.
   */
  #findOrders(): void {
    for (const at of this.#happened) {
      for (const step of this.#history[at]?.steps ?? []) {
        if (step.kind === 'append') continue;
        const known = this.#orders.get(step.list) ?? [];
        if (step.values.length >= known.length) this.#orders.set(step.list, step.values);
      }
    }
  }

  #checkValues(values: readonly number[]): void {
    if (new Set(values).size < values.length) this.violations.push(`a value is doubled: ${values}`);
    for (const value of values) {
      const writer = this.#writers.get(value);
      if (writer === undefined) this.violations.push(`nobody has appended ${value}`);
      else if (this.#history[writer]?.outcome === 'failed') {
        this.violations.push(`${value} was read, but ${this.#describe(writer)} has failed`);
      } else this.#happened.add(writer);
    }
  }

  #checkReads(): void {
    for (const at of this.#happened) {
      const own = new Map<number, number[]>();
      for (const step of this.#history[at]?.steps ?? []) {
        const before = own.get(step.list) ?? [];
        if (step.kind === 'append') {
          own.set(step.list, [...before, step.value]);
          continue;
        }
        const order = this.#orders.get(step.list) ?? [];
        const other = step.values.findIndex((value, i) => value !== order[i]);
        if (other >= 0) {
          const values = `${step.values[other]} instead of ${order[other]}`;
          this.violations.push(`${this.#describe(at)} has read another order: ${values}`);
        }
        const end = step.values.slice(step.values.length - before.length);
        if (before.some((value, i) => value !== end[i])) {
          this.violations.push(`${this.#describe(at)} has not read what it had appended`);
        }
      }
    }
  }

  #findUnseen(): void {
    const seen = new Set([...this.#orders.values()].flat());
    for (const [value, writer] of this.#writers) {
      if (seen.has(value) || !this.#happened.has(writer)) continue;
      for (const step of this.#history[writer]?.steps ?? []) {
        if (step.kind !== 'append' || step.value !== value) continue;
        this.#unseen.set(step.list, [...(this.#unseen.get(step.list) ?? []), value]);
      }
    }
  }

  #edges(): Edge[] {
    const edges: Edge[] = [];
    const add = (from: number | undefined, to: number | undefined, why: string): void => {
      if (from !== undefined && to !== undefined && from !== to) edges.push({ from, to, why });
    };
    for (const [list, order] of this.#orders) {
      for (const [i, value] of order.entries()) {
        const [from, to] = [this.#writers.get(order[i - 1] ?? -1), this.#writers.get(value)];
        add(from, to, `list ${list} has ${order[i - 1]} before ${value}`);
      }
    }
    for (const at of this.#happened) {
      for (const step of this.#history[at]?.steps ?? []) {
        if (step.kind === 'append') continue;
        const { list, values } = step;
        const last = values.at(-1);
        const next = this.#orders.get(list)?.[values.length];
        if (last !== undefined)
          add(this.#writers.get(last), at, `${last} was read in list ${list}`);
        const missing = next === undefined ? this.#unseen.get(list) : [next];
        for (const value of missing ?? []) {
          add(at, this.#writers.get(value), `${value} was missing in list ${list}`);
        }
      }
    }
    return edges;
  }

  /**
   * Returns the start and end times of the transactions that took effect. One without a response
   * may take effect at any later time.
   */
  #timesOf(): Map<number, { begunAt: number; endedAt: number }> {
    return new Map(
      Array.from(this.#happened, (at) => {
        const { begunAt, endedAt, outcome } = this.#history[at] as Transaction;
        return [at, { begunAt, endedAt: outcome === 'committed' ? endedAt : Infinity }];
      }),
    );
  }

  #name(at: number): string {
    return `transaction ${at}`;
  }

  #describe(at: number): string {
    const { begunAt, client, endedAt, outcome, steps } = this.#history[at] as Transaction;
    const when = `${begunAt.toFixed(1)} to ${endedAt.toFixed(1)} ms, ${outcome}`;
    return `${this.#name(at)} (${client ?? 'a client'}, ${when}: ${steps.map(describeStep).join('; ')})`;
  }
}

import { AttachedMap } from '../base/attached-map.ts';
import type { Index } from '../base/ids.ts';
import type { Lifetime } from '../base/lifetime.ts';
import type { StatementSums } from '../gateway/statements/statement-observer.ts';
import type { UsedDatabase } from '../gateway/statements/usage-meter.ts';
import { importTargetOf } from '../protocol/internal-files.ts';
import { addCounts, noCounts, type UsageCounts } from '../protocol/usage-batch.ts';
import { hashOf } from '../replica/keyed-file.ts';
import type { SqlStateMachine } from '../replica/state-machine.ts';
import { usageKey } from '../replica/stored-usage.ts';

/**
 * Databases are sent in groups with similar hashes, whose rows share a few pages of the stored table.
 * A hash has 48 bits, so there are 256 groups.
 */
const hashesPerGroup = 2 ** 40;

/** What one database has used on this server. */
export interface Account extends UsedDatabase, UsageCounts {
  /** The last log index at which the database is known to have had its name. */
  index: Index;
}

interface OpenAccount extends Account {
  isQueued: boolean;
}

/** The counts that this server has not put into a batch yet. */
export class UnsentUsage {
  readonly #machine: Pick<SqlStateMachine, 'appliedIndex' | 'replicas'>;
  readonly #onQueued: () => void;
  readonly #accounts = new AttachedMap<Lifetime, OpenAccount>();
  /** The accounts that wait for the next round, by group. */
  readonly #queued = new Map<number, OpenAccount[]>();
  /** The groups of the current round. */
  readonly #due: OpenAccount[][] = [];

  /** @param onQueued called when a database has its first counts since it was last taken */
  constructor(machine: Pick<SqlStateMachine, 'appliedIndex' | 'replicas'>, onQueued: () => void) {
    this.#machine = machine;
    this.#onQueued = onQueued;
  }

  get isEmpty(): boolean {
    return this.#queued.size === 0 && this.#due.length === 0;
  }

  add(database: UsedDatabase, sums: Readonly<StatementSums>, executionMs: number): void {
    const account = this.#accounts.get(database.lifetime) ?? this.#open(database);
    account.statements += sums.statements;
    account.rowsReturned += sums.rowsReturned;
    account.rowsChanged += sums.rowsChanged;
    account.executionUs += 1000 * executionMs;
    if (!account.isQueued) this.#queue(account);
  }

  /** Call this after each commit, because a script's counts precede the commit that creates its database. */
  committed(name: string, index: Index): void {
    const isCreation = this.#machine.replicas.get(name)?.sinceIndex === index;
    const account = isCreation ? this.#accountOf(name) : undefined;
    if (account?.isQueued === false) this.#queue(account, index);
  }

  /** Makes all present counts available to `takeDue`. Later ones cannot prolong the round. */
  beginRound(): void {
    this.#due.push(...this.#queued.values());
    this.#queued.clear();
  }

  /** Removes and returns the counts of up to `limit` databases of the current round. */
  takeDue(limit: number): Account[] {
    const taken: Account[] = [];
    while (taken.length < limit && this.#due.length > 0) {
      const account = this.#due[0]?.pop();
      if (account === undefined) this.#due.shift();
      else {
        account.isQueued = false;
        taken.push(...takeFrom(account));
      }
    }
    return taken;
  }

  /** Removes and returns the counts of the database that has this name, if there are any. */
  take(name: string): Account[] {
    const account = this.#accountOf(name);
    return account === undefined ? [] : takeFrom(account);
  }

  countsOf(name: string): Readonly<UsageCounts> {
    return this.#accountOf(name) ?? noCounts();
  }

  #accountOf(name: string): OpenAccount | undefined {
    const replica = this.#machine.replicas.get(name);
    return replica && this.#accounts.get(replica.lifetime);
  }

  #open({ lifetime, name }: UsedDatabase): OpenAccount {
    // The scratch database of an import must be no way around the meter of its target.
    const targetName = importTargetOf(name);
    const target = targetName === undefined ? undefined : this.#machine.replicas.get(targetName);
    if (targetName !== undefined && target?.replicated === true) {
      const { lifetime } = target;
      return this.#accounts.get(lifetime) ?? this.#open({ name: targetName, lifetime });
    }
    const account = { name, lifetime, index: 0 as Index, isQueued: false, ...noCounts() };
    this.#accounts.set(lifetime, account);
    return account;
  }

  /** The counts of a name that was merely opened wait for the write that creates the database. */
  #queue(account: OpenAccount, index = this.#machine.appliedIndex): void {
    const replica = this.#machine.replicas.get(account.name);
    if (replica?.lifetime !== account.lifetime || !replica.replicated) return;
    account.index = index;
    account.isQueued = true;
    const key = Math.floor(hashOf(usageKey('database', account.name)) / hashesPerGroup);
    const group = this.#queued.get(key);
    if (group === undefined) this.#queued.set(key, [account]);
    else group.push(account);
    this.#onQueued();
  }
}

/** Returns nothing for a dropped database, whose totals are final. */
function takeFrom(account: Account): Account[] {
  const { index, lifetime, name } = account;
  const counts = addCounts(noCounts(), account);
  Object.assign(account, noCounts());
  const isWanted = counts.statements > 0 && lifetime.endedBy !== 'drop';
  return isWanted ? [{ name, lifetime, index, ...counts }] : [];
}

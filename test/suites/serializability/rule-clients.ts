import { setTimeout as pause } from 'node:timers/promises';
import { seededRandom } from '../../../src/base/random.ts';
import { numberSetting, testSeed } from '../../support/settings.ts';
import { NoResponse, type SqlConnection, WireFailure } from '../../support/sql-connection.ts';
import { connectToLeader } from './clients.ts';
import { BrokenRule, rules, type Sql, tryRule } from './rules.ts';

/** The clients begin their transactions on a common beat, so that these collide. 0 is full speed. */
const beatMs = numberSetting('RULE_BEAT_MS', { short: 1000, full: 1000, nightly: 0 });

/** Runs two clients for each invariant in rules.ts against real servers. */
export class RuleClients {
  readonly broken: string[] = [];
  /** The rules for which at least one transaction has committed. */
  readonly kept = new Set<string>();
  readonly outcomes = { committed: 0, refused: 0, conflict: 0 };
  readonly #ports: () => readonly number[];
  readonly #work: Promise<void>[];
  #lastId = 0;
  #stopped = false;

  constructor(ports: () => readonly number[]) {
    this.#ports = ports;
    const names = Object.keys(rules);
    this.#work = [...names, ...names].map((name, at) => this.#client(name, testSeed + at));
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    await Promise.all(this.#work);
  }

  async #client(name: string, seed: number): Promise<void> {
    const random = seededRandom(seed);
    while (!this.#stopped) {
      const connection = await connectToLeader(this.#ports, 'rules');
      try {
        await connection.exec(`BEGIN EXCLUSIVE; ${rules[name]?.schema}; COMMIT`);
        while (!this.#stopped) {
          const outcome = await tryRule(name, sqlOf(connection), random, ++this.#lastId);
          this.outcomes[outcome]++;
          if (outcome === 'committed') this.kept.add(name);
          if (beatMs > 0) await pause(beatMs - (performance.now() % beatMs));
        }
      } catch (error) {
        if (error instanceof BrokenRule) this.broken.push(error.message);
        else if (!(error instanceof WireFailure || error instanceof NoResponse)) throw error;
      } finally {
        connection.close();
      }
    }
  }
}

function sqlOf(connection: SqlConnection): Sql {
  return {
    exec: (sql) => connection.exec(sql),
    numbers: async (sql) => (await connection.query(sql)).map(([value]) => Number(value)),
  };
}

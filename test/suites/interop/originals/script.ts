import { type Random, seededRandom } from '../../../../src/base/random.ts';
import type { Original } from './engines.ts';

/** A generated statement. */
export interface Statement {
  readonly sql: string;
  /** Alternative SQL for the original, if it can only compute the result in another way. */
  readonly equivalent?: string;
  /** True if the order of the rows is defined. */
  readonly isOrdered?: boolean;
}

/** Generates scripts for one feature. */
export interface Family {
  readonly original: Original;
  /** The relative error that real numbers may have. */
  readonly tolerance?: number;
  write(script: Script): void;
}

/** Values of every storage class. */
export const anyValues = [
  ...['NULL', '0', '1', '-7', '12', '9007199254740993', '2.0', '-0.5', '1.25'],
  ...["''", "'3'", "'2.5x'", "'abc'", "'Müller'", "x''", "x'33'", "x'616263'"],
];

/** Combines expressions into one column of text, which shows their storage classes. */
export function shown(...expressions: string[]): string {
  return expressions.map((expression) => `quote(${expression})`).join(" || ' ' || ");
}

/** Statements that run in order, on an empty database. */
export class Script {
  readonly statements: Statement[] = [];
  readonly #random: Random;
  #names = 0;

  constructor(seed: number) {
    this.#random = seededRandom(seed);
  }

  int(min: number, max: number): number {
    return this.#random.int(min, max);
  }

  pick<Item>(items: readonly Item[]): Item {
    return items[this.int(0, items.length - 1)] as Item;
  }

  /** Returns `text` in one of `times` calls, and otherwise nothing. */
  maybe(text: string, times = 2): string {
    return this.int(1, times) === 1 ? text : '';
  }

  several<Item>(min: number, max: number, make: (index: number) => Item): Item[] {
    return Array.from({ length: this.int(min, max) }, (_, index) => make(index));
  }

  /** Returns a name that the script has not used. */
  name(): string {
    return `n${++this.#names}`;
  }

  add(...statements: (string | Statement)[]): void {
    for (const one of statements)
      this.statements.push(typeof one === 'string' ? { sql: one } : one);
  }

  ordered(sql: string): void {
    this.add({ sql, isOrdered: true });
  }

  /** Runs a query directly, or from within another construct. Its only column must be named `r`. */
  query(select: string): void {
    const name = this.name();
    this.add(
      ...this.pick([
        [select],
        [select],
        [select],
        [`WITH c AS ${this.pick(['', 'MATERIALIZED'])} (${select}) SELECT r FROM c`],
        [`SELECT r FROM (${select}) UNION SELECT 'more'`],
        [
          `CREATE ${this.maybe('TEMP')} VIEW ${name} AS ${select}`,
          `SELECT r FROM ${name}`,
          `DROP VIEW ${name}`,
        ],
        [`CREATE TABLE ${name} AS ${select}`, `SELECT r FROM ${name}`],
        [
          `CREATE TABLE ${name} (r)`,
          `CREATE TRIGGER ${name}_fill AFTER INSERT ON ${name} WHEN new.r IS NULL BEGIN INSERT INTO ${name} SELECT quote(r) FROM (${select}); END`,
          `INSERT INTO ${name} VALUES (NULL)`,
          `SELECT r FROM ${name}`,
          `DROP TABLE ${name}`,
        ],
      ]),
    );
  }
}

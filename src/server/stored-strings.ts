import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Term } from '../base/ids.ts';
import type { StoredStrings } from '../gateway/ports/stored-strings.ts';
import type { SchemaObject } from '../observe/explain/schema.ts';
import {
  isResolvedOnUse,
  mayHaveQuotedStrings,
  singleQuoted,
} from '../observe/explain/single-quoted.ts';
import { settingsDatabase } from '../protocol/database-settings.ts';
import { textOfName } from '../protocol/kinds.ts';
import type { SqlStateMachine } from '../replica/state-machine.ts';
import type { Database } from '../vfs/versions/database.ts';
import type { DaemonDependencies } from './daemon-dependencies.ts';
import { storedSchemaOf } from './stored-schema.ts';

const setting = 'double-quoted-strings';
/** A long migration spends at most this share of its time on rereading the schema. */
const maxRereadShare = 0.02;

/** What is known about a database, as of its first use under the present leader. */
interface Examination {
  pending: Promise<void> | undefined;
  needsStrings: boolean;
  schemaCookie: number;
}

/**
 * Turns `double-quoted-strings` on for a database whose views or triggers need it, if it was
 * imported, or stored before that setting existed.
 *
 * The latter must happen only once, or a later typo in a view would relax the rule. A mark in the
 * settings records that every older database has been examined. It is written as soon as any view or
 * trigger contains a double quote, so other clusters never read the databases that nobody opens.
 */
export class StoredStringsFinder implements StoredStrings {
  readonly #deps: DaemonDependencies;
  readonly #machine: SqlStateMachine;
  #examined = new WeakMap<Database, Examination>();
  #term: Term | undefined;
  #isMarking = false;
  readonly #changed = new Set<Database>();
  #rereadMs = 0;
  /** The last answer, because the databases of tenants have the same schema. */
  #last: { readonly schema: string; readonly users: Promise<string[]> } | undefined;

  constructor(deps: DaemonDependencies, machine: SqlStateMachine) {
    this.#deps = deps;
    this.#machine = machine;
    machine.commits.subscribe({ committed: ({ database }) => this.#noteCommit(database) });
  }

  allowsByDefault(name: string): boolean | undefined {
    if (!this.#deps.config.doubleQuotedStrings) return false;
    if (this.#machine.settings.hasExaminedStrings) return undefined;
    const database = this.#machine.replicas.get(name)?.database;
    return (database && this.#examined.get(database)?.needsStrings) || undefined;
  }

  examine(name: string): Promise<void> | undefined {
    const { leadingTerm, replicas, restoring, settings } = this.#machine;
    const database = replicas.get(name)?.database;
    if (database === undefined || restoring || settings.hasExaminedStrings) return undefined;
    if (leadingTerm !== this.#term) this.#examined = new WeakMap();
    this.#term = leadingTerm;
    const known = this.#examined.get(database);
    if (known !== undefined) return known.pending;
    const { schemaCookie } = database;
    const examination: Examination = { pending: undefined, needsStrings: false, schemaCookie };
    this.#examined.set(database, examination);
    const objects = objectsIfQuoted(database);
    if (objects === undefined) return undefined;
    examination.pending = this.#turnOnIfNeeded(database, objects).then((needsStrings) => {
      Object.assign(examination, { needsStrings, pending: undefined });
      void this.#markWhenExamined();
    });
    return examination.pending;
  }

  examineImport(name: string): Promise<void> | undefined {
    const database = this.#machine.replicas.get(name)?.database;
    const objects = database && objectsIfQuoted(database);
    return database && objects && this.#turnOnIfNeeded(database, objects).then(() => {});
  }

  #noteCommit(database: Database): void {
    const examination = this.#examined.get(database);
    if (examination === undefined || examination.schemaCookie === database.schemaCookie) return;
    examination.schemaCookie = database.schemaCookie;
    if (!this.#mayWrite() || this.#machine.settings.hasExaminedStrings) return;
    if (this.#changed.size === 0)
      setTimeout(() => this.#markIfQuoted(), this.#rereadMs / maxRereadShare).unref();
    this.#changed.add(database);
  }

  #markIfQuoted(): void {
    const changed = [...this.#changed];
    this.#changed.clear();
    const startedAt = performance.now();
    const isQuoted = this.#mayWrite() && changed.some((one) => objectsIfQuoted(one) !== undefined);
    this.#rereadMs = performance.now() - startedAt;
    if (isQuoted) void this.#markWhenExamined();
  }

  async #markWhenExamined(): Promise<void> {
    const { leadingTerm, settings } = this.#machine;
    if (this.#isMarking) return;
    this.#isMarking = true;
    const mayContinue = (): boolean =>
      this.#mayWrite() && this.#machine.leadingTerm === leadingTerm;
    for (const name of [...this.#machine.visibleReplicas().keys()]) {
      if (!mayContinue()) break;
      await (this.examine(name) ?? nextTurn());
      // The leader may have been unable to write when it examined the database.
      if (this.allowsByDefault(name) === true) this.#turnOn(name);
    }
    if (mayContinue()) settings.markStringsExamined();
    this.#isMarking = false;
  }

  /** Returns true if the database needs the setting. A leader also stores it, and awaits the commit. */
  async #turnOnIfNeeded(database: Database, objects: readonly SchemaObject[]): Promise<boolean> {
    const { name } = database;
    const neededBy = await this.#usersOfStrings(objects);
    if (neededBy.length === 0 || database.closed || !this.#isUnset(name)) return false;
    if (!this.#turnOn(name)) return true;
    this.#deps.logger.warn(
      { database: textOfName(name), neededBy },
      `turned ${setting} on, because views or triggers need it, so a misspelled "name" is still read as text: recreate them as .dump prints them, and set it to auto`,
    );
    const replica = this.#machine.replicas.get(settingsDatabase);
    if (replica === undefined || replica.database.speculativeCount === 0) return true;
    await new Promise<void>((resume) =>
      replica.whenCommitted(replica.database.headVersion, { resume, fail: () => resume() }),
    );
    return true;
  }

  #turnOn(name: string): boolean {
    const { settings } = this.#machine;
    const isPossible = this.#mayWrite() && settings.mayHaveSettings(name) && this.#isUnset(name);
    if (isPossible) settings.set(name, setting, 'on');
    return isPossible;
  }

  /** Returns true unless an operator has chosen one rule for all clients. */
  #isUnset(name: string): boolean {
    const { quotedStrings } = this.#machine.settings.of(name);
    return this.#deps.config.doubleQuotedStrings && quotedStrings === 'auto';
  }

  #mayWrite(): boolean {
    const { leadingTerm, refusesWrites, settings, transferring } = this.#machine;
    if (leadingTerm === undefined || refusesWrites || transferring) return false;
    return settings.isReserved(settingsDatabase);
  }

  /** Returns the names of the views and triggers that have double-quoted strings. */
  #usersOfStrings(objects: readonly SchemaObject[]): Promise<string[]> {
    const schema = JSON.stringify(objects);
    if (this.#last?.schema !== schema) {
      const users = singleQuoted(objects, isResolvedOnUse).then(
        (found) => objects.filter(({ sql }) => found.has(sql)).map(({ name }) => name),
        (err: unknown) => {
          this.#deps.logger.error({ err }, 'cannot examine a schema for double-quoted strings');
          return [];
        },
      );
      this.#last = { schema, users };
    }
    return this.#last.users;
  }
}

/** Returns a database's schema if a view or trigger contains a double quote. */
function objectsIfQuoted(database: Database): SchemaObject[] | undefined {
  // A schema that cannot be read fails each of the client's statements with the cause.
  const entries = storedSchemaOf(database, database.head) ?? [];
  if (!entries.some((one) => isResolvedOnUse(one) && mayHaveQuotedStrings(one))) return undefined;
  return entries.map(({ name, sql, table, type }) => ({ type, name, table, sql }));
}

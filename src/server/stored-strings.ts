import { setImmediate as nextTurn } from 'node:timers/promises';
import { AttachedMap } from '../base/attached-map.ts';
import type { Term } from '../base/ids.ts';
import { settingsDatabase } from '../protocol/database-settings.ts';
import { textOfName } from '../protocol/kinds.ts';
import type { SqlStateMachine } from '../replica/state-machine.ts';
import type { SchemaObject } from '../schema/schema.ts';
import { isResolvedOnUse, mayHaveQuotedStrings, singleQuoted } from '../schema/single-quoted.ts';
import type { Database } from '../vfs/versions/database.ts';
import type { DaemonDependencies } from './daemon-dependencies.ts';
import { storedSchemaOf } from './stored-schema.ts';

const setting = 'double-quoted-strings';
/** A long migration spends at most this share of its time on rereading the schema. */
const maxRereadShare = 0.02;
/** Up to this many databases, it costs little if every new leader reads their schemas. */
const maxRereadDatabases = 100;

/**
 * Turns `double-quoted-strings` on for the databases that were stored before that setting existed, if
 * their views or triggers need it. A new leader checks them in the background.
 *
 * This must happen only once, or a later typo in a view would relax the rule. A mark in the settings
 * records it. The mark is written as soon as any view or trigger contains a double quote, so that a
 * small cluster without such views needs no settings database.
 */
export class StoredStringsCheck {
  readonly #deps: DaemonDependencies;
  readonly #machine: SqlStateMachine;
  /** The check of the present or last leadership. */
  #checked = Promise.resolve();
  readonly #schemaCookies = new AttachedMap<Database, number>();
  readonly #changed = new Set<Database>();
  #rereadMs = 0;
  /** The last answer, because the databases of tenants have the same schema. */
  #last: { readonly schema: string; readonly users: Promise<string[]> } | undefined;

  constructor(deps: DaemonDependencies, machine: SqlStateMachine) {
    this.#deps = deps;
    this.#machine = machine;
  }

  start(): void {
    const machine = this.#machine;
    const leadershipReady = (): void => {
      const term = this.#termToCheck();
      if (term !== undefined) this.#checked = this.#checkAll(term);
    };
    machine.listen({ leadershipReady });
    machine.commits.subscribe({ committed: ({ database }) => this.#noteCommit(database) });
    leadershipReady();
  }

  /** Returns the term in which this server leads, unless the mark exists. */
  #termToCheck(): Term | undefined {
    const { leadingTerm, settings } = this.#machine;
    return leadingTerm === undefined || settings.hasExaminedStrings ? undefined : leadingTerm;
  }

  async #checkAll(term: Term): Promise<void> {
    let needsMark = this.#machine.visibleCount > maxRereadDatabases;
    for (const { database } of this.#machine.visibleReplicas()) {
      await nextTurn();
      if (this.#termToCheck() !== term) return;
      const objects = objectsIfQuoted(database);
      if (objects === undefined) continue;
      needsMark = true;
      const neededBy = await this.#usersOfStrings(objects);
      if (neededBy.length > 0) await this.#write(term, () => this.#turnOn(database, neededBy));
    }
    if (needsMark) await this.#mark(term);
  }

  #noteCommit(database: Database): void {
    if (this.#termToCheck() === undefined) return;
    if (this.#schemaCookies.get(database) === database.schemaCookie) return;
    this.#schemaCookies.set(database, database.schemaCookie);
    if (this.#changed.size === 0)
      setTimeout(() => this.#markIfQuoted(), this.#rereadMs / maxRereadShare).unref();
    this.#changed.add(database);
  }

  #markIfQuoted(): void {
    const changed = [...this.#changed];
    this.#changed.clear();
    const term = this.#termToCheck();
    if (term === undefined) return;
    const startedAt = performance.now();
    const isQuoted = changed.some((one) => objectsIfQuoted(one) !== undefined);
    this.#rereadMs = performance.now() - startedAt;
    if (isQuoted) void this.#checked.then(() => this.#mark(term));
  }

  #mark(term: Term): Promise<void> {
    return this.#write(term, () => this.#machine.settings.markStringsExamined());
  }

  #turnOn({ closed, name }: Database, neededBy: readonly string[]): void {
    const { settings } = this.#machine;
    // An operator may have chosen one rule for all clients.
    if (!this.#deps.config.doubleQuotedStrings || settings.of(name).quotedStrings !== 'auto')
      return;
    if (closed || !settings.mayHaveSettings(name)) return;
    settings.set(name, setting, 'on');
    this.#deps.logger.warn(
      { database: textOfName(name), neededBy },
      `turned ${setting} on, because views or triggers need it, so a misspelled "name" is still read as text: recreate them as .dump prints them, and set it to auto`,
    );
  }

  /** Calls `change` once this server accepts writes, unless it has stopped leading in `term`. */
  async #write(term: Term, change: () => void): Promise<void> {
    const machine = this.#machine;
    while (machine.leadingTerm === term && (machine.refusesWrites || machine.transferring)) {
      await new Promise<void>((resolve) => {
        const stopListening = machine.listen({
          transition: () => {
            stopListening();
            resolve();
          },
        });
      });
    }
    if (machine.leadingTerm === term && machine.settings.isReserved(settingsDatabase)) change();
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

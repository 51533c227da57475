import type { Node } from '../../support/test-cluster.ts';
import type { MarkerKind } from './markers.ts';
import type { Allowance } from './model.ts';
import type { Site } from './site.ts';

/**
 * Who asks: the administrator, the holder of the database's token, the holder of its predecessor's
 * token, or another server.
 */
export type Asker = 'admin' | 'owner' | 'former owner' | 'server';

/** Whom a probe asks about which database. */
export interface Target {
  readonly site: Site;
  readonly node: Node;
  readonly name: string;
  readonly credential: string | undefined;
}

/** What is known about the answers of a probe. */
export interface Traits {
  /** The kind of live marker that it must show in a run, which proves that it works. */
  readonly shows?: MarkerKind | undefined;
  readonly allowance?: Allowance | undefined;
  /** The default is the administrator and the holders of both tokens. */
  readonly askers?: readonly Asker[] | undefined;
  /** It starts a process or a thread, so each sweep runs it for only one member. */
  readonly isCostly?: boolean;
  /** It reads a copy, which may take a while to forget. */
  readonly isEventual?: boolean;
}

/** One way to ask. `ask` returns the answer, whether that is a result or a refusal. */
export interface Probe extends Traits {
  readonly name: string;
  ask(target: Target): Promise<string>;
}

/** The reasons why a row of a table has no probe. */
export const reasons = {
  isStep: 'it changes a database, so it is a step of the generator',
  changesCluster: 'it changes the members or their settings, and names no database',
  removesEvidence: 'it ends or resets what other probes look for, and returns no data',
  isLocal: 'it reaches no server and no archive',
};

/**
 * Gives each row of one of the product's tables its probe.
 * @param listed for some rows, what `build` needs to know, or the reason for having no probe
 * @param build returns undefined if the row is not listed, and a generic probe would not be safe
 * @throws Error if a row has neither a probe nor a reason, or `listed` has a row that is gone
 */
export function probesOf<Row, Entry extends object>(
  rows: readonly Row[],
  keyOf: (row: Row) => string,
  listed: Readonly<Record<string, Entry | string>>,
  build: (row: Row, entry: Entry | undefined) => Probe | undefined,
): Probe[] {
  const gone = Object.keys(listed).filter((key) => !rows.some((row) => keyOf(row) === key));
  if (gone.length > 0) throw new Error(`no longer in the product's table: ${gone.join(', ')}`);
  return rows.flatMap((row) => {
    const entry = listed[keyOf(row)];
    if (typeof entry === 'string') return [];
    const probe = build(row, entry);
    if (probe === undefined)
      throw new Error(`${keyOf(row)} needs a probe, or a reason to have none`);
    return [probe];
  });
}

/**
 * A history of transactions that append values to lists and read lists. Every value is unique
 * across the history, so a read reveals which transactions preceded it, and in what order.
 * Kingsbury and Alvaro describe this method ("Elle", 2020).
 */

export type Step =
  | { readonly kind: 'append'; readonly list: number; readonly value: number }
  | { readonly kind: 'read'; readonly list: number; readonly values: readonly number[] };

export interface Transaction {
  /**
   * `unknown` means that the client received no response. The transaction may have been executed
   * already, or may be executed later.
   */
  readonly outcome: 'committed' | 'failed' | 'unknown';
  readonly begunAt: number;
  /** When the client received the response. */
  readonly endedAt: number;
  readonly steps: readonly Step[];
  /** Identifies the client in the description of a violation. */
  readonly client?: string;
}

/** Formats a step, for example as `append 7 to list 3`. */
export function describeStep(step: Step): string {
  if (step.kind === 'append') return `append ${step.value} to list ${step.list}`;
  const { list, values } = step;
  const last = values.slice(-5).join(' ');
  return `read list ${list}: ${values.length} values, the last are ${last || 'none'}`;
}

import type { PlanStep } from '../../schema/schema.ts';

/** An index that SQLite's planner would use for a statement. */
export interface Suggestion {
  readonly name: string;
  readonly table: string;
  /** The CREATE INDEX statement, with its semicolon. */
  readonly sql: string;
}

/** The result of `dqlited explain` and `POST /api/explain`. */
export interface Explanation {
  /** Empty if the statement searches no table. */
  readonly plan: readonly PlanStep[];
  /** The indexes that together replace a scan or a sort. */
  readonly indexes: readonly Suggestion[];
  /** The plan once all of `indexes` exist, or null if there are none. */
  readonly planWithIndexes: readonly PlanStep[] | null;
  /** The conclusion, as a sentence. */
  readonly summary: string;
  /** The reasons why the plan may differ from the one that a client gets. */
  readonly notes: readonly string[];
}

/** Draws a plan as a tree, one line per step. */
export function planLines(steps: readonly PlanStep[], indent = ''): string[] {
  return steps.flatMap(({ detail, steps: inner }, i) => {
    const isLast = i === steps.length - 1;
    const line = `${indent}${isLast ? '└─' : '├─'} ${detail}`;
    return [line, ...planLines(inner, `${indent}${isLast ? '   ' : '│  '}`)];
  });
}

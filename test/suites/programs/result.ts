/** What one statement returned, as far as the front end shows it. */
export interface Outcome {
  readonly error?: string;
  readonly rows?: readonly unknown[][];
  readonly changes?: number;
}

/** The outcome of a program, as lines that can be compared. */
export interface Result {
  readonly outcomes: readonly string[];
  readonly contents: readonly string[];
}

export function hasFailure({ outcomes }: Result): boolean {
  return outcomes.some((line) => line.includes(' fails: '));
}

export function returnsRows(sql: string): boolean {
  return /^SELECT|RETURNING/.test(sql);
}

/**
 * Puts what a front end or native SQLite has shown into a common form.
 * @param stopsAtError whether the front end shows only the error of a script that fails
 */
export function resultOf(scripts, stopsAtError: boolean, { outcomes, rows, schema }): Result {
  const lines = outcomes.flatMap((ofScript: Outcome[], at) => {
    const all = ofScript.map(({ changes, error, rows }, i) => {
      const sql = scripts[at][i];
      // The details of a message depend on the version of SQLite and on the front end.
      if (error !== undefined) return `${sql} fails: ${error.split(/[:;]/)[0]}`;
      if (returnsRows(sql)) return `${sql} returns ${JSON.stringify(rows)}`;
      return !stopsAtError && /^(INSERT|UPDATE|DELETE)/.test(sql)
        ? `${sql} changes ${changes}`
        : sql;
    });
    return stopsAtError && ofScript.at(-1)?.error !== undefined ? all.slice(-1) : all;
  });
  const objects = schema.filter(([, name]) => !/^(search|sqlite)_/.test(name));
  return {
    outcomes: lines,
    contents: [...objects, ...rows].map((row) => JSON.stringify(row)).sort(),
  };
}

/** Returns true if the first outcome that differs is a violated foreign key in either result. */
export function divergesAtViolation(
  { outcomes: one }: Result,
  { outcomes: other }: Result,
): boolean {
  const at = one.findIndex((line, i) => line !== other[i]);
  return [one[at], other[at]].some((line) => line?.includes(' fails: FOREIGN KEY'));
}

/** Returns the lines that only one of the results has, or nothing if they are equal. */
export function differences(expected: Result, got: Result): string[] {
  const [one, other] = [expected, got].map(({ contents, outcomes }) => [...outcomes, ...contents]);
  if (one.join('\n') === other.join('\n')) return [];
  const only = (lines, others, label) =>
    lines.filter((line) => !others.includes(line)).map((line) => `${label} ${line}`);
  const lines = [...only(one, other, 'expected'), ...only(other, one, 'got')];
  return lines.length > 0 ? lines : ['the same lines, in another order or number'];
}

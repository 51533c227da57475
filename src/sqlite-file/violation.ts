import { shellWord } from '../base/shell-word.ts';

/** A warning about rows that violate a type or NOT NULL, with SQL that repairs or lists them. */
export interface Violation {
  readonly warning: string;
  readonly sql: string;
  readonly isRepair: boolean;
}

/** Formats the violation of a single database. */
export function violationText({ sql, warning }: Violation): string {
  return `${warning}:\n  ${sql}`;
}

/** Formats a repair as a shell command that runs its SQL on these databases, and on no other. */
export function repairCommand({ sql, warning }: Violation, names: readonly string[]): string {
  let end = 'SQL';
  while (sql.includes(`\n${end}`)) end += '_';
  const run = `echo "$name:"; dqlited sql "$@" -- "$name" <<'${end}'`;
  return `${warning}:\nfor name in ${names.map(shellWord).join(' ')}; do ${run}\n${sql}\n${end}\ndone`;
}

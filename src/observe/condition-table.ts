import { shellWord } from '../base/shell-word.ts';

/**
 * `critical` means that clients are affected now or that data may be lost. `warning` means that one
 * of these may happen soon.
 */
export type Severity = 'critical' | 'warning';

interface ConditionRow {
  readonly severity: Severity;
  readonly title: string;
  /** The subcommands that the advice tells operators to run. A test must follow each of them. */
  readonly commands?: readonly string[];
}

/** All problems that need an operator's attention, most urgent first. */
export const conditionTable = {
  ca_expired: { severity: 'critical', title: 'CA expired', commands: ['cert rotate'] },
  certificate_expired: {
    severity: 'critical',
    title: 'Certificate expired',
    commands: ['cert renew'],
  },
  cluster_split: { severity: 'critical', title: 'Cluster split', commands: ['cluster remove'] },
  disk_full: { severity: 'critical', title: 'Disk full' },
  no_leader: { severity: 'critical', title: 'No leader', commands: ['recover'] },
  data_lost: { severity: 'critical', title: 'Data lost', commands: ['doctor'] },
  data_set_aside: { severity: 'critical', title: 'Data set aside', commands: ['status'] },
  memory_exhausted: { severity: 'critical', title: 'Memory exhausted' },
  connections_exhausted: { severity: 'critical', title: 'Connections exhausted' },
  no_spare_voter: { severity: 'warning', title: 'One failure from a stop' },
  awaiting_admission: { severity: 'warning', title: 'Awaiting admission' },
  disk_damaged: { severity: 'warning', title: 'Disk damaged' },
  disk_nearly_full: { severity: 'warning', title: 'Disk nearly full' },
  archive_key_missing: { severity: 'warning', title: 'Archive key missing' },
  archive_failing: { severity: 'warning', title: 'Archive failing', commands: ['check backup'] },
  archive_lagging: { severity: 'warning', title: 'Archive lagging', commands: ['check backup'] },
  archive_damaged: { severity: 'warning', title: 'Archive damaged' },
  archive_vanished: {
    severity: 'warning',
    title: 'Archive vanished',
    commands: ['backup snapshot'],
  },
  archive_predecessor: {
    severity: 'warning',
    title: 'Earlier archive found',
    commands: ['restore', 'backup snapshot'],
  },
  archive_differs: { severity: 'warning', title: 'Archives differ' },
  archive_unencrypted: { severity: 'warning', title: 'Archive partly unencrypted' },
  archive_plaintext: {
    severity: 'warning',
    title: 'Archive not encrypted',
    commands: ['backup snapshot'],
  },
  archive_keys_differ: { severity: 'warning', title: 'Archive keys differ' },
  ca_expiring: { severity: 'warning', title: 'CA expiring', commands: ['cert rotate'] },
  certificate_expiring: {
    severity: 'warning',
    title: 'Certificate expiring',
    commands: ['cert renew'],
  },
  settings_differ: { severity: 'warning', title: 'Settings differ' },
} as const satisfies Record<string, ConditionRow>;

export type ConditionName = keyof typeof conditionTable;

/** The subcommands in the row of a condition. */
export type CommandOf<N extends ConditionName> = Extract<
  (typeof conditionTable)[N],
  { commands: unknown }
>['commands'][number];

/** An active problem. */
export type Condition = {
  /**
   * The name of the condition. It is normally a `ConditionName`, but a member that runs a later
   * release may report a name that this release does not know.
   */
  readonly name: string;
  readonly severity: Severity;
  /** The affected member. Absent if the condition affects the whole cluster. */
  readonly address?: string;
  readonly cause: string;
  /** What the operator should do. */
  readonly next: string;
};

/** Creates a condition with the severity from `conditionTable`. */
export function condition(
  name: ConditionName,
  details: Omit<Condition, 'name' | 'severity'>,
): Condition {
  return { name, severity: conditionTable[name].severity, ...details };
}

/**
 * Formats a command for the advice of a condition, so that an operator can paste it into a shell.
 * The condition's name only restricts `command` to those in its row.
 */
export function advisedCommand<N extends ConditionName>(
  _name: N,
  command: CommandOf<N>,
  ...args: readonly string[]
): string {
  return `\`${['dqlited', command, ...args.map(shellWord)].join(' ')}\``;
}

/** Sorts conditions by urgency. */
export function byUrgency(conditions: readonly Condition[]): Condition[] {
  const names: readonly string[] = Object.keys(conditionTable);
  const rank = ({ name, severity }: Condition): number =>
    (severity === 'critical' ? 0 : names.length + 1) + names.indexOf(name);
  return conditions.toSorted((a, b) => rank(a) - rank(b));
}

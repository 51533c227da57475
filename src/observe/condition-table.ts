/**
 * `critical` means that clients are affected now or that data may be lost. `warning` means that one
 * of these may happen soon.
 */
export type Severity = 'critical' | 'warning';

/** All problems that need an operator's attention, most urgent first. */
export const conditionTable = {
  ca_expired: { severity: 'critical', title: 'CA expired' },
  certificate_expired: { severity: 'critical', title: 'Certificate expired' },
  cluster_split: { severity: 'critical', title: 'Cluster split' },
  disk_full: { severity: 'critical', title: 'Disk full' },
  no_leader: { severity: 'critical', title: 'No leader' },
  data_lost: { severity: 'critical', title: 'Data lost' },
  data_set_aside: { severity: 'critical', title: 'Data set aside' },
  memory_exhausted: { severity: 'critical', title: 'Memory exhausted' },
  connections_exhausted: { severity: 'critical', title: 'Connections exhausted' },
  no_spare_voter: { severity: 'warning', title: 'One failure from a stop' },
  awaiting_admission: { severity: 'warning', title: 'Awaiting admission' },
  disk_damaged: { severity: 'warning', title: 'Disk damaged' },
  disk_nearly_full: { severity: 'warning', title: 'Disk nearly full' },
  archive_key_missing: { severity: 'warning', title: 'Archive key missing' },
  archive_failing: { severity: 'warning', title: 'Archive failing' },
  archive_lagging: { severity: 'warning', title: 'Archive lagging' },
  archive_damaged: { severity: 'warning', title: 'Archive damaged' },
  archive_vanished: { severity: 'warning', title: 'Archive vanished' },
  archive_predecessor: { severity: 'warning', title: 'Earlier archive found' },
  archive_differs: { severity: 'warning', title: 'Archives differ' },
  archive_unencrypted: { severity: 'warning', title: 'Archive partly unencrypted' },
  archive_plaintext: { severity: 'warning', title: 'Archive not encrypted' },
  archive_keys_differ: { severity: 'warning', title: 'Archive keys differ' },
  ca_expiring: { severity: 'warning', title: 'CA expiring' },
  certificate_expiring: { severity: 'warning', title: 'Certificate expiring' },
  settings_differ: { severity: 'warning', title: 'Settings differ' },
} as const satisfies Record<string, { readonly severity: Severity; readonly title: string }>;

export type ConditionName = keyof typeof conditionTable;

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

/** Sorts conditions by urgency. */
export function byUrgency(conditions: readonly Condition[]): Condition[] {
  const names: readonly string[] = Object.keys(conditionTable);
  const rank = ({ name, severity }: Condition): number =>
    (severity === 'critical' ? 0 : names.length + 1) + names.indexOf(name);
  return conditions.toSorted((a, b) => rank(a) - rank(b));
}

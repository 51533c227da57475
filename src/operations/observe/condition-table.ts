/** `critical`: clients are affected now, or data may be lost. `warning`: that is going to happen. */
export type Severity = 'critical' | 'warning';

/** Everything that can be wrong with a cluster and needs an operator, the most urgent first. */
export const conditionTable = {
  ca_expired: { severity: 'critical', title: 'CA expired' },
  certificate_expired: { severity: 'critical', title: 'Certificate expired' },
  disk_full: { severity: 'critical', title: 'Disk full' },
  no_leader: { severity: 'critical', title: 'No leader' },
  data_set_aside: { severity: 'critical', title: 'Data set aside' },
  no_spare_voter: { severity: 'warning', title: 'One failure from a stop' },
  disk_nearly_full: { severity: 'warning', title: 'Disk nearly full' },
  archive_failing: { severity: 'warning', title: 'Archive failing' },
  archive_lagging: { severity: 'warning', title: 'Archive lagging' },
  ca_expiring: { severity: 'warning', title: 'CA expiring' },
  certificate_expiring: { severity: 'warning', title: 'Certificate expiring' },
  settings_differ: { severity: 'warning', title: 'Settings differ' },
} as const satisfies Record<string, { readonly severity: Severity; readonly title: string }>;

export type ConditionName = keyof typeof conditionTable;

/** Something that is wrong now. */
export type Condition = {
  /** A `ConditionName`, unless a member of a later release has reported it. */
  readonly name: string;
  readonly severity: Severity;
  /** The member that has it. Absent: it concerns the whole cluster. */
  readonly address?: string;
  readonly cause: string;
  /** What the operator should do. */
  readonly next: string;
};

/** Makes a condition with the severity of its row. */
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

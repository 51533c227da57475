import type { SettingKind } from './setting-kinds.ts';

/** Sections of the configuration reference, in its order. */
export const settingGroups = {
  server: 'This server',
  security: 'Security',
  cluster: 'Cluster',
  storage: 'Storage',
  backup: 'Backup',
  limits: 'Limits',
  operation: 'Operation',
} as const;

/**
 * One setting. The command line, `--help` and docs/configuration.md are derived from it. `npm run docs` prints it into the
 * reference.
 */
export interface Setting<T = unknown> {
  readonly kind: SettingKind<T>;
  /** The default value. Undefined: the setting has none, and `unset` describes what the server does. */
  readonly fallback: NoInfer<T> | undefined;
  /** The text for the column "default" when there is no default value. */
  readonly unset?: string;
  readonly group: keyof typeof settingGroups;
  /** The flag, when it is not made from the name of the row. */
  readonly flag?: `--${string}`;
  /** What the setting means, in one sentence without full stop. For `--help` and the reference. */
  readonly doc: string;
  /** What else an operator has to know. For the reference only. */
  readonly note?: string;
  /** `dqlited settings` can change it while the server runs. */
  readonly live?: true;
}

/** A setting with a default. */
export function setting<T>(
  row: Setting<T> & { fallback: NoInfer<T> },
): Setting<T> & { fallback: T } {
  return row;
}

/** A setting without a default value. */
export function optional<T>(row: Omit<Setting<T>, 'fallback'> & { unset: string }) {
  return { ...row, fallback: undefined as T | undefined };
}

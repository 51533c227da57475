import type { SettingKind } from './setting-kinds.ts';

/** The sections of the configuration reference, in order. */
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
 * The definition of a setting. The command-line parser, `--help` and docs/reference/configuration.md are all
 * derived from it, so run `npm run docs` after changing one.
 */
export interface Setting<T = unknown> {
  readonly kind: SettingKind<T>;
  /**
   * The default value. If it is undefined, `unset` describes how the server behaves without the
   * setting.
   */
  readonly fallback: NoInfer<T> | undefined;
  /** The text shown as the default when there is no default value. */
  readonly unset?: string;
  readonly group: keyof typeof settingGroups;
  /**
   * What the members must have in common, so that a failover changes neither what SQL does nor how
   * the cluster behaves. `presence` suits a path or an address, whose value may differ.
   */
  readonly shares: 'value' | 'presence' | 'nothing';
  /** Overrides the flag that would be derived from the setting's name. */
  readonly flag?: `--${string}`;
  /** A one-line summary without a final period, shown by `--help` and in the reference. */
  readonly doc: string;
  /** Further details, shown only in the reference. */
  readonly note?: string;
  /** Set if the flag of a list may be given several times, which adds to the list. */
  readonly repeatable?: true;
  /** Set for a tuning setting that no guide needs, which only the reference lists. */
  readonly hidden?: true;
  /** Set if `dqlited settings` can change the value in a running server. */
  readonly live?: true;
}

/** Defines a setting that has a default value. */
export function setting<T>(
  row: Setting<T> & { fallback: NoInfer<T> },
): Setting<T> & { fallback: T } {
  return row;
}

/** Defines a setting that has no default value. */
export function optional<T>(row: Omit<Setting<T>, 'fallback'> & { unset: string }) {
  return { ...row, fallback: undefined as T | undefined };
}

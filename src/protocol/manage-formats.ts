import type { UsageTotals } from './database-usage.ts';

/**
 * The formats of the request `manage`. `client` needs the permission `manage`. `command` needs only
 * the permissions that the same change needs in SQL, and gets a `report` of `Managed`.
 */
export const manageFormats = { client: 0n, command: 1n } as const;

export interface Managed {
  /** The `PagesDigest.content` of a copy, in decimal. */
  readonly content?: string | undefined;
  /** The final usage totals of a dropped database. */
  readonly totals: UsageTotals | null;
}

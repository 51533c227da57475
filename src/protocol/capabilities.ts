import { knownFormats, type Report } from './report.ts';

/** The fields with which this version announces its capabilities in a `Report`. */
export const ownCapabilities = { formats: knownFormats, limits: true, meters: true } as const;

export type CapabilityReport = Pick<Report, 'formats' | 'limits' | 'meters'>;

/**
 * Returns whether a server has our extensions: all kinds of log entry, the page requests of
 * `dqlited run`, and leases. A C server has none of them, and no report.
 */
export function hasExtensions(report: CapabilityReport | undefined): boolean {
  return (report?.formats ?? 0) >= knownFormats;
}

/** Returns true for a release that would take the usage totals for a user's database. C lists none. */
export function predatesUsageMeter(report: CapabilityReport | undefined): boolean {
  return report?.formats !== undefined && report.meters !== true;
}

import { knownFormats, type Report } from './report.ts';

/** The fields with which this version announces its capabilities in a `Report`. */
export const ownCapabilities = { formats: knownFormats, limits: true, meters: true } as const;

export type CapabilityReport = Pick<Report, 'formats' | 'limits'>;

/**
 * Returns whether a server has our extensions: all kinds of log entry, the page requests of
 * `dqlited run`, and leases. A C server has none of them, and no report.
 */
export function hasExtensions(report: CapabilityReport | undefined): boolean {
  return (report?.formats ?? 0) >= knownFormats;
}

import { entryFormats, knownArchiveFormat, knownFormats, type Report } from './report.ts';

/** The fields with which this version announces its capabilities in a `Report`. */
export const ownCapabilities = {
  formats: knownFormats,
  // Without this, a writer of release 0.7.0 would start a new archive in format 1.
  archiveFormat: knownArchiveFormat,
  pageAccess: true,
  leases: true,
  defaultSettings: true,
} as const satisfies Partial<Report>;

export type CapabilityReport = Pick<Report, keyof typeof ownCapabilities>;

/** The features that a cluster may use only if all its members support them. */
const capabilities = {
  /** Transactions that span several log entries. */
  parts: ({ formats = 0 }) => formats >= entryFormats.parts,
  /** Every kind of log entry that this version can write. */
  allEntries: ({ formats = 0 }) => formats >= knownFormats,
  /** The page requests of `dqlited run`. */
  pageAccess: ({ pageAccess }) => pageAccess === true,
  /** The leases of `dqlited run --exclusive`. */
  leases: ({ leases }) => leases === true,
  /** The values of `dqlited database set --default`. */
  defaultSettings: ({ defaultSettings }) => defaultSettings === true,
} as const satisfies Record<string, (report: CapabilityReport) => boolean>;

export type Capability = keyof typeof capabilities;

/** Returns whether a server has a capability. A server without a report has none. */
export function supports(report: CapabilityReport | undefined, capability: Capability): boolean {
  return report !== undefined && capabilities[capability](report);
}

import { archiveConditions } from './archive-conditions.ts';
import {
  advisedCommand,
  type Condition,
  type ConditionName,
  condition,
} from './condition-table.ts';
import type { ArchiveStatus } from './status.ts';

/** The expiry times of a server's certificates, in milliseconds since the epoch. */
export type CertificateEnds = {
  readonly server?: number;
  /** The CA that signed the server's certificate. */
  readonly ca?: number;
  /** The --http-tls-cert certificate. */
  readonly http?: number;
};

/** What a server knows about itself without asking others. */
export interface OwnFacts {
  readonly address: string;
  /** The data directory. */
  readonly directory: string;
  readonly nowMs: number;
  readonly lacksSpace: boolean;
  /** Whether the server has been throttling requests for some time to stay within --memory-limit. */
  readonly lacksMemory: boolean;
  /** If the server refuses new clients, the limit that it has reached. */
  readonly reachedLimit?: string | undefined;
  /** Undefined if the file system doesn't report it. */
  readonly space: { readonly freeBytes: number; readonly totalBytes: number } | undefined;
  /** The number of corrupt regions found in the server's files since it started. */
  readonly damagedRegions: number;
  /** The losses of acknowledged data that no operator has accepted. */
  readonly losses?: readonly string[];
  readonly archive: ArchiveStatus | undefined;
  readonly certificateEnds: CertificateEnds;
  readonly hasSetAside: boolean;
  /** Whether the server withholds its vote because it may have lost state. */
  readonly awaitsAdmission?: boolean;
}

const mib = 1024 ** 2;
const dayMs = 24 * 3_600_000;

/**
 * A disk is nearly full when its free space drops below a threshold. The threshold is a tenth of
 * the disk's size (`share`), but at least `minBytes` and at most `maxBytes`.
 */
const nearlyFull = { share: 0.1, minBytes: 16 * mib, maxBytes: 5 * 1024 * mib } as const;

const besideCa = 'in the directory that contains dqlited-certs';

const certificates = {
  ca: {
    what: 'the CA certificate',
    names: ['ca_expiring', 'ca_expired'],
    warningDays: 30,
    expiring: `replace the CA: run ${advisedCommand('ca_expiring', 'cert rotate')} three times ${besideCa}, and follow its instructions after each run`,
    expired: `replace the CA: run ${advisedCommand('ca_expired', 'cert rotate')} ${besideCa}, and follow its instructions`,
  },
  server: {
    what: 'the certificate',
    names: ['certificate_expiring', 'certificate_expired'],
    warningDays: 30,
    expiring: `run ${advisedCommand('certificate_expiring', 'cert renew')} ${besideCa}, and follow its instructions`,
    expired: `run ${advisedCommand('certificate_expired', 'cert renew')} ${besideCa}, and follow its instructions`,
  },
  // Warn only 14 days ahead for this certificate. Certificates from public CAs are routinely
  // renewed about 30 days before they expire, so an earlier warning would be noise.
  http: {
    what: 'the certificate of --http-tls-cert',
    names: ['certificate_expiring', 'certificate_expired'],
    warningDays: 14,
    expiring: 'renew the certificate of --http-tls-cert with its CA',
    expired: 'renew the certificate of --http-tls-cert with its CA',
  },
} as const satisfies Record<
  keyof CertificateEnds,
  {
    what: string;
    names: readonly ConditionName[];
    warningDays: number;
    expiring: string;
    expired: string;
  }
>;

/** Returns the conditions that a server can detect locally. */
export function ownConditions(facts: OwnFacts): Condition[] {
  return [
    ...certificateConditions(facts),
    ...diskConditions(facts),
    ...memoryConditions(facts),
    ...connectionConditions(facts),
    ...lossConditions(facts),
    ...damageConditions(facts),
    ...admissionConditions(facts),
    ...(facts.hasSetAside ? [dataSetAside(facts.address)] : []),
    ...archiveConditions(facts, facts.archive),
  ];
}

/**
 * Returns the condition for a member that has moved files aside because they diverged from the
 * cluster's data.
 */
export function dataSetAside(address: string): Condition {
  return condition('data_set_aside', {
    address,
    cause: 'its data diverged from the cluster, so it has set its files aside',
    next: `${address} had data that diverged from the cluster, which may have LOST ACKNOWLEDGED WRITES: ${advisedCommand('data_set_aside', 'status')} on that server says how to read the files that it has set aside`,
  });
}

/**
 * Returns the condition for another member whose certificate has expired. That member cannot report
 * it, because no server accepts its connections.
 */
export function expiredElsewhere(address: string): Condition {
  const cause = 'it is running, but its certificate or CA has expired';
  return condition('certificate_expired', { address, cause, next: certificates.server.expired });
}

/**
 * Returns true if the certificate or the CA that this server uses for peer connections has expired.
 */
export function isLockedOut({ ca, server }: CertificateEnds, nowMs: number): boolean {
  return [ca, server].some((endMs) => endMs !== undefined && endMs < nowMs);
}

function certificateConditions({ address, certificateEnds, nowMs }: OwnFacts): Condition[] {
  const hasCaExpired = certificateEnds.ca !== undefined && certificateEnds.ca < nowMs;
  return Object.entries(certificates).flatMap(([kind, certificate]) => {
    const { names, warningDays, what } = certificate;
    const endMs = certificateEnds[kind as keyof CertificateEnds];
    if (endMs === undefined || endMs - nowMs >= warningDays * dayMs) return [];
    const hasExpired = endMs < nowMs;
    const own = hasExpired ? certificate.expired : certificate.expiring;
    // An expired CA cannot renew the server's certificate.
    const next = kind === 'server' && hasCaExpired ? certificates.ca.expired : own;
    const cause = `${what} ${hasExpired ? 'expired' : 'expires'} at ${new Date(endMs).toISOString()}`;
    return condition(names[hasExpired ? 1 : 0], { address, cause, next });
  });
}

function diskConditions({ address, lacksSpace, space }: OwnFacts): Condition[] {
  if (lacksSpace) {
    const cause = 'its disk is full, so it cannot store writes';
    const next = `free space on the disk of ${address}, or enlarge it: writes then resume automatically`;
    return [condition('disk_full', { address, cause, next })];
  }
  if (space === undefined) return [];
  const { freeBytes, totalBytes } = space;
  const { minBytes, maxBytes, share } = nearlyFull;
  if (freeBytes >= Math.max(minBytes, Math.min(totalBytes * share, maxBytes))) return [];
  const cause = `only ${Math.floor(freeBytes / mib)} of ${Math.floor(totalBytes / mib)} MiB are free on its disk`;
  const next = `free space on the disk of ${address}, or enlarge it, before writes fail`;
  return [condition('disk_nearly_full', { address, cause, next })];
}

function memoryConditions({ address, lacksMemory }: OwnFacts): Condition[] {
  if (!lacksMemory) return [];
  const cause = 'it is close to its --memory-limit, so it delays or rejects SQL requests';
  const next = `reduce the load on ${address}, or restart it with a higher --memory-limit`;
  return [condition('memory_exhausted', { address, cause, next })];
}

function connectionConditions({ address, reachedLimit }: OwnFacts): Condition[] {
  if (reachedLimit === undefined) return [];
  const cause = `it has reached ${reachedLimit}, so it refuses new clients`;
  const next = `close connections to ${address}, or raise ${reachedLimit}`;
  return [condition('connections_exhausted', { address, cause, next })];
}

function admissionConditions({ address, awaitsAdmission }: OwnFacts): Condition[] {
  if (!awaitsAdmission) return [];
  const cause = 'it may have lost data, so it does not vote yet';
  const next = `keep the other voters running until ${address} has caught up`;
  return [condition('awaiting_admission', { address, cause, next })];
}

function lossConditions({ address, directory, losses = [] }: OwnFacts): Condition[] {
  if (losses.length === 0) return [];
  const cause = `it has lost acknowledged data: ${losses.join('; ')}`;
  const accept = advisedCommand('data_lost', 'doctor', directory, '--accept-loss');
  const next = `restore the data from a backup if you can, and then run ${accept} on ${address}`;
  return [condition('data_lost', { address, cause, next })];
}

function damageConditions({ address, damagedRegions }: OwnFacts): Condition[] {
  if (damagedRegions === 0) return [];
  const places = damagedRegions === 1 ? '1 place' : `${damagedRegions} places`;
  const cause = `its files have been found corrupt in ${places} since it started`;
  const next = `replace the disk of ${address}: its log says which files were damaged, and whether they were repaired`;
  return [condition('disk_damaged', { address, cause, next })];
}

import { type Condition, type ConditionName, condition } from './condition-table.ts';
import type { ArchiveStatus } from './status.ts';

/** When the certificates of a server expire, in milliseconds since 1970. */
export type CertificateEnds = {
  readonly server?: number;
  /** The CA that has signed the server's certificate. */
  readonly ca?: number;
  /** The certificate of --http-tls-cert. */
  readonly http?: number;
};

/** What a server knows about itself without asking others. */
export interface OwnFacts {
  readonly address: string;
  readonly nowMs: number;
  readonly lacksSpace: boolean;
  /** Undefined: the file system does not tell. */
  readonly space: { readonly freeBytes: number; readonly totalBytes: number } | undefined;
  readonly archive: ArchiveStatus | undefined;
  readonly certificateEnds: CertificateEnds;
  readonly hasSetAside: boolean;
}

const MIB = 1024 ** 2;
const DAY_MS = 24 * 3_600_000;

/** A disk is nearly full below a tenth of its size, within these limits. */
const nearlyFull = { share: 0.1, leastBytes: 16 * MIB, mostBytes: 5 * 1024 * MIB } as const;

const certificates = {
  ca: {
    what: 'the CA certificate',
    names: ['ca_expiring', 'ca_expired'],
    warningDays: 30,
    next: 'replace the CA with `dqlited cert rotate`, and copy the new certificates to all servers and users',
  },
  server: {
    what: 'the certificate',
    names: ['certificate_expiring', 'certificate_expired'],
    warningDays: 30,
    next: 'renew the certificates with `dqlited cert renew`, and copy each tls.crt to its server',
  },
  // Public CAs renew about 30 days before the end, so until then nothing is wrong.
  http: {
    what: 'the certificate of --http-tls-cert',
    names: ['certificate_expiring', 'certificate_expired'],
    warningDays: 14,
    next: 'renew the certificate of --http-tls-cert with its CA',
  },
} as const satisfies Record<
  keyof CertificateEnds,
  { what: string; names: readonly ConditionName[]; warningDays: number; next: string }
>;

/** The conditions that a server finds on itself. */
export function ownConditions(facts: OwnFacts): Condition[] {
  return [
    ...certificateConditions(facts),
    ...diskConditions(facts),
    ...(facts.hasSetAside ? [dataSetAside(facts.address)] : []),
    ...archiveConditions(facts),
  ];
}

/** A member has files that differed from those of the cluster. */
export function dataSetAside(address: string): Condition {
  return condition('data_set_aside', {
    address,
    cause: 'it had other data than the cluster, and has set its files aside',
    next: `${address} had other data than the cluster, which may have LOST ACKNOWLEDGED WRITES: \`dqlited status\` on that server says how to read the files that it has set aside`,
  });
}

/** A member cannot report this itself, because nobody accepts its certificate any more. */
export function expiredElsewhere(address: string): Condition {
  const cause = 'it is running, but its certificate or CA has expired';
  return condition('certificate_expired', { address, cause, next: certificates.server.next });
}

/** Whether the certificates with which this server talks to the others have expired. */
export function isLockedOut({ ca, server }: CertificateEnds, nowMs: number): boolean {
  return [ca, server].some((endMs) => endMs !== undefined && endMs < nowMs);
}

function certificateConditions({ address, certificateEnds, nowMs }: OwnFacts): Condition[] {
  return Object.entries(certificates).flatMap(([kind, { names, next, warningDays, what }]) => {
    const endMs = certificateEnds[kind as keyof CertificateEnds];
    if (endMs === undefined || endMs - nowMs >= warningDays * DAY_MS) return [];
    const hasExpired = endMs < nowMs;
    const cause = `${what} ${hasExpired ? 'expired' : 'expires'} at ${new Date(endMs).toISOString()}`;
    return condition(names[hasExpired ? 1 : 0], { address, cause, next });
  });
}

function diskConditions({ address, lacksSpace, space }: OwnFacts): Condition[] {
  if (lacksSpace) {
    const cause = 'its disk is full, so it stores no writes';
    const next = `free space on the disk of ${address}, or enlarge it: it then takes writes again by itself`;
    return [condition('disk_full', { address, cause, next })];
  }
  if (space === undefined) return [];
  const { freeBytes, totalBytes } = space;
  const { leastBytes, mostBytes, share } = nearlyFull;
  if (freeBytes >= Math.max(leastBytes, Math.min(totalBytes * share, mostBytes))) return [];
  const cause = `only ${Math.floor(freeBytes / MIB)} of ${Math.floor(totalBytes / MIB)} MiB are free on its disk`;
  const next = `free space on the disk of ${address}, or enlarge it, before writes fail`;
  return [condition('disk_nearly_full', { address, cause, next })];
}

function archiveConditions({ address, archive }: OwnFacts): Condition[] {
  if (archive === undefined) return [];
  const { ageMs, lags, problem, to, writer } = archive;
  const next = `the newest writes are not backed up: \`dqlited check backup ${to}\` on ${writer ?? address} says what the archive lacks`;
  const age =
    ageMs === undefined ? 'has not been written yet' : `is ${Math.round(ageMs / 1000)} s old`;
  const failing = { address, cause: `it cannot use the archive: ${problem}`, next };
  return [
    ...(problem === undefined ? [] : [condition('archive_failing', failing)]),
    ...(lags ? [condition('archive_lagging', { address, cause: `the archive ${age}`, next })] : []),
  ];
}

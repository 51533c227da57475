import { archiveNameOf, type Founding } from './report.ts';

/**
 * The end of a cluster's name is its *lineage*, which a cluster that is restored from its archive
 * inherits. Every member learns the name, so every member knows which archives hold its past.
 */
const lineageLength = 9;

/**
 * Ends the lineages that began with an empty cluster. Releases before 0.6.0 chose random names, even
 * in a restore, so a cluster without this mark may descend from any archive.
 */
const originMark = 'd060';

/** Turns a random name into that of a cluster without a past. */
export function originalName(name: string): string {
  return name.slice(0, -originMark.length) + originMark;
}

/** Turns a random name into that of a cluster that is restored from this archive. */
export function descendantName(name: string, archive: string): string {
  return name.slice(0, -lineageLength) + lineageOf(archive);
}

/** Returns whether two archives are those of one cluster, or of clusters restored from it. */
export function areRelated(archive: string, other: string): boolean {
  return lineageOf(archive) === lineageOf(other);
}

/** Where a cluster's past is archived. */
export interface Lineage {
  /** The name of the cluster's own archive. */
  readonly archive: string;
  /** False if an older release may have restored the cluster from an archive that looks unrelated. */
  readonly isKnown: boolean;
}

export function lineageOfCluster(founding: Founding | undefined): Lineage {
  const archive = archiveNameOf(founding);
  // A restore names its cluster, and lists no founders.
  return { archive, isKnown: archive.endsWith(originMark) || founding?.founders.length !== 0 };
}

/** Cluster names are hexadecimal, which the name of an archive need not be. */
function lineageOf(archive: string): string {
  return archive
    .slice(-lineageLength)
    .replace(/[^0-9a-f]/g, '0')
    .padStart(lineageLength, '0');
}

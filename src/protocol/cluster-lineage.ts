/**
 * A cluster that is restored from an archive inherits this many characters from the end of the
 * archive's name. Every member learns the name, so every member knows which archives hold its past.
 */
const inheritedLength = 6;

/** Turns a new random name into that of a cluster that is restored from this archive. */
export function descendantName(name: string, archive: string): string {
  return name.slice(0, -inheritedLength) + lineageOf(archive);
}

/** Returns whether two archives are those of one cluster, or of clusters restored from it. */
export function areRelated(archive: string, other: string): boolean {
  return lineageOf(archive) === lineageOf(other);
}

/** Cluster names are hexadecimal, which the name of an archive need not be. */
function lineageOf(archive: string): string {
  return archive
    .slice(-inheritedLength)
    .replace(/[^0-9a-f]/g, '0')
    .padStart(inheritedLength, '0');
}

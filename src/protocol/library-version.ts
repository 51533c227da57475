// SQLite stores its version in the database header, and advances the change counter, whenever it
// writes to a file that has a rollback journal. A cluster does neither, which tells its dumps apart.

/** The library version in the header of a new database. */
export const initialLibraryVersion = 3_040_001;
/**
 * The library version once a commit of raw pages has advanced the change counter. No release of
 * SQLite has this number.
 */
export const pageCommitLibraryVersion = 3_040_999;

/**
 * Returns true if a file's header is as a dump or a restore leaves it. So is that of a file that
 * SQLite 3.40.1 has written only once, so the result must not decide whether to trust the pages.
 */
export function looksLikeDump(header: Buffer): boolean {
  const hasRollbackJournal = header[18] === 1;
  const [changeCounter, version] = [header.readUInt32BE(24), header.readUInt32BE(96)];
  const isInitial = version === initialLibraryVersion && changeCounter === 1;
  return hasRollbackJournal && (isInitial || version === pageCommitLibraryVersion);
}

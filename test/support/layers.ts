/** Matches the source files on the path from a request to the disk. */
export const core =
  /^src\/(frontends\/dqlite|protocol|gateway|sql|vfs|replica|raft|storage|cluster)\//;

/** Matches the code outside the core that the core may depend on. */
const infrastructure = [
  /^src\/(base|wire|runtime|settings|security|frontends\/relay)\//,
  /^src\/observe\/[^/]+$/,
  /^native-aio\//,
];

/** Returns true for code that the core must not reach. A new directory is optional by default. */
export function isOptional(path: string): boolean {
  return ![core, ...infrastructure].some((pattern) => pattern.test(path));
}

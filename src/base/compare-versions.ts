/** Returns a negative number if the release `a` is older than `b`. */
export function compareVersions(a: string, b: string): number {
  // Append "~", which sorts after "-", so that a prerelease such as 1.0.0-rc.1 compares as older
  // than 1.0.0.
  return `${a}~`.localeCompare(`${b}~`, 'en', { numeric: true });
}

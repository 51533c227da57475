/**
 * Assigns test files to the three kinds of run (a local `npm test`, `.ci/run` and `.ci/nightly`),
 * and lists the tests that CI may skip. Paths are relative to `test/`, and a directory ends with a
 * slash.
 */

/**
 * Slow files, which run only if the CI environment variable is set or if they are named explicitly.
 * They start in the order listed, longest first, so that none is left running alone at the end.
 */
const longFiles = [
  'packaging/',
  'docs/failover',
  'sim/',
  'judge/',
  'programs/',
  'changes/feed/rebuild',
  'mixed/',
  'interop/',
  'multi-server/',
  'durability/',
  'archive/',
  'undo/',
  'docs/',
  'hostile/',
  'sqlite-bridge/',
  'observe/explain/',
  'compat/cluster-replay',
  'runtime/native/native-build',
  'storage/crash',
  'storage/quick-start',
  'storage/scrub',
  'portable/laptop',
  'sql/random',
  'cli/database',
  'cli/database-settings',
  'cli/dump',
  'cli/sql-dump',
  'cli/confirm',
  'cli/many-databases',
  'cli/moving-data',
  'cli/demo',
  'cli/failures',
  'cli/import',
  'cli/import-table',
  'cli/table-import/dialects',
  'cli/table-import/guesses',
  'cli/table-import/round-trip',
  'cli/table-import/stable-results',
  'cli/exports',
  'cli/packages',
  'cli/setup',
  'cli/upgrade-in-place',
  'client/exactly-once',
  'client/failover',
  'client/promises',
  'gateway/bounded-work',
  'gateway/stopped-in-step',
  'gateway/moved-suites',
  'gateway/same-responses',
  'changes/live/cluster',
  'serializability/cluster',
  'serializability/real-clock',
  'security/access/access-over-tls',
  'frontends/http/http-limits',
  'frontends/http/fast-path',
  'frontends/http/conformance',
  'frontends/http/framing',
  'frontends/http/pipelining',
  'frontends/http/http-login',
  'server/larger-transactions',
  'server/long-statements',
  'security/tls/tls',
  'security/access/tokens',
  'security/credential-lifetime',
  'frontends/forwarding/abandoned-transactions',
  'frontends/forwarding/lasting-streams',
  'server/writes-together',
  'releases/stored-data',
  'releases/surface',
  'server/daemon',
  'server/standard-streams',
  'server/added-sql',
  'server/statement-limits',
  'changes/feed/feed',
  'changes/feed/segment',
  'changes/feed/exact-copy',
  'changes/feed/events',
  'changes/feed/upgrade',
  'changes/live/live-queries',
  'changes/live/limits',
  'client/shared-reads',
  'client/conflicts',
  'compat/golden-replay',
  'cli/script',
  'cli/shell-commands',
  'cli/completion',
  'cli/doctor',
  'cli/remote',
  'cli/terminal-text',
  'testing/test-cluster',
  'embedded/in-process',
  'frontends/dqlite/connections',
  'frontends/http/behind-proxies',
  'frontends/http/database-files',
  'frontends/http/tenants',
  'frontends/http/websocket',
  'security/certificates/certificates',
  'settings/setting-spellings',
  'observe/log-secrets',
  'portable/refused-writes',
  'runtime/sockets/reading',
  'runtime/fallbacks',
  'cluster/raft-thread/raft-thread',
  'cluster/peers/peer-outlet',
  'storage/arriving',
  'sql/engines',
  'gateway/validation',
  'gateway/access',
  'sql/alter-column',
  'sql/functions/meter',
  'changes/diff/random',
  'embedded/start-server',
  'client/certificate-rotation',
  'frontends/http/http-with-tls',
  'frontends/http/stalled-downloads',
  'frontends/forwarding/busy-timeout',
  'frontends/forwarding/failed-transactions',
  'frontends/forwarding/http-sessions',
  'frontends/forwarding/separate-calls',
];

/**
 * Files that always run even though their directory is in `longFiles`, so that a local run includes
 * some tests of each kind.
 */
const shortFiles = ['sim/sim', 'multi-server/http', 'archive/periods', 'packaging/shipped-files'];

/** Files that need the CPUs to themselves. They run sequentially at the end. */
const filesThatRunAlone = [
  // These tests wait for low-priority work: the disk scrub, the archive or long statements. Inside
  // a cgroup, Linux's autogroup scheduling does not apply, so that work competes directly with the
  // processes of other tests and can starve.
  'durability/scrub',
  'archive/failing-bucket',
  'durability/large-database',
  'durability/large-import',
  'durability/larger-than-memory',
  'client/shared-reads',
  'releases/old-tests/client',
];

/** Files that only `.ci/nightly` runs, unless they are named explicitly. */
const nightlyFiles = [
  // These bootstrap Debian machines.
  'packaging/debian-package',
  'packaging/new-user',
  'packaging/real-applications',
  'packaging/systemd-service',
  'docs/failover',
  // This builds an earlier release, and restarts every server three times.
  'multi-server/downgrade',
  // These build or download large third-party programs.
  'packaging/container',
  'packaging/kubernetes',
  'archive/failing-bucket',
  'interop/failed-transactions',
  'interop/libsql-clients',
  'interop/libsql-sql',
  'interop/migrations',
  'interop/parent-tables',
  'interop/jdbc',
  'interop/reserved-ids',
  'interop/own-sqlite',
  'interop/compiled-drivers',
  'interop/django-example',
  'mixed/migration',
  'mixed/tls',
  // These build the whole project again.
  'packaging/npm-install',
  'packaging/linux-archive',
  'runtime/native/native-build',
  // These take a minute or more of CPU time, for features that shorter tests also cover.
  'changes/feed/rebuild',
  'mixed/samples',
  'multi-server/addresses',
  'multi-server/console-tables',
  'multi-server/different-data',
  'multi-server/old-copy',
  'cli/many-databases',
  'portable/laptop',
  'undo/generated',
  'undo/shop',
  'archive/damage',
  // These repeat large parts of the test suite.
  'releases/old-tests/',
  'programs/releases',
];

/**
 * Nightly files that are in one of every `frequentPeriod` shares, instead of in a single one. Each
 * is short enough for `.ci/run`, but together they would exceed its budget.
 */
const frequentFiles = [
  'archive/deaths',
  'archive/operator',
  'archive/planted-bugs',
  'archive/resting',
  'archive/timelines',
  'archive/large-copies',
  'docs/commands',
  'docs/runbooks',
  'durability/damage/program',
  'durability/large-database',
  'durability/large-import',
  'durability/larger-than-memory',
  'durability/memory-limit',
  'durability/scrub',
  'durability/slow-disk',
  'durability/whole-tables',
  'interop/certificates',
  'interop/drizzle',
  'interop/guestbook',
  'interop/knex',
  'interop/kysely',
  'interop/shared-list',
  'interop/snippets',
  'mixed/directories',
  'mixed/reserved-ids',
  'compat/cluster-replay',
  'multi-server/away',
  'multi-server/conditions',
  'multi-server/console-data',
  'multi-server/page-deltas',
  'multi-server/console-statements',
  'multi-server/members',
  'multi-server/prometheus',
  'multi-server/recover',
  'multi-server/replacement',
  'multi-server/tls',
  'multi-server/tracing',
  'multi-server/witness',
  'cli/database-settings',
  'cli/demo',
  'cli/import',
  'cli/packages',
  'cli/table-import/guesses',
  'gateway/planted-bugs',
  'hostile/endless',
  'judge/race',
  'changes/live/cluster',
  'settings/setting-spellings',
  'sqlite-bridge/preload',
  'runtime/fallbacks',
  'security/access/tokens',
  'security/credential-lifetime',
  'server/larger-transactions',
  'sql/engines',
  'storage/quick-start',
];
export const frequentPeriod = 4;

/**
 * Files that also run in `.ci/nightly`, where they use a real S3 server. Files that use
 * `nightlyOnly` or a `nightly` setting need not be listed, because the runner detects them
 * automatically.
 */
const filesExtendedNightly = ['archive/stores', 'archive/takeover'];

/**
 * The nightly files are divided into this many shares, one of which each `.ci/run` includes.
 */
export const nightlyShares = 40;

/**
 * The nightly files that take longest, and the number of parts into which each is split (see
 * `isInThisPart`). No share gets more than one of these parts.
 */
const longestNightlyFiles: Readonly<Record<string, number>> = {
  'packaging/container': 1,
  'packaging/debian-package': 1,
  'packaging/new-user': 1,
  'packaging/real-applications': 3,
  'packaging/systemd-service': 1,
  'docs/failover': 1,
  'packaging/npm-install': 1,
  'packaging/linux-archive': 1,
  'sim/planted-bugs': 2,
  'multi-server/rolling-upgrade': 1,
  'interop/migrations': 1,
  'interop/parent-tables': 1,
  'sqlite-bridge/planted-bugs': 1,
  'sqlite-bridge/faults': 1,
  'archive/damage': 1,
  'sim/sim': 10,
  'judge/judge': 2,
  'gateway/bounded-work': 3,
  'releases/old-tests/': 2,
};

/**
 * Files that CI runs twice: on the oldest supported Node.js, and on the one that we ship. They test
 * sockets, TLS, HTTP and `dqlited run`, where releases of Node.js differ most.
 */
const filesThatDependOnNode = [
  'runtime/fallbacks',
  'runtime/process/',
  'runtime/sockets/',
  'frontends/dqlite/',
  'frontends/http/',
  'security/tls/',
  'security/access/access-over-tls',
  'security/credential-lifetime',
  'client/certificate-rotation',
  'cluster/peers/peer-links',
  'multi-server/http',
  'multi-server/node-releases',
  'multi-server/tls',
  'sqlite-bridge/',
];

/** Files in those directories that test other tests, runtimes or native code, so one release is enough. */
const filesForOneNode = [
  'sqlite-bridge/planted-bugs',
  'sqlite-bridge/hooks',
  'sqlite-bridge/mistakes',
  'sqlite-bridge/preload',
  'sqlite-bridge/privileges',
  'sqlite-bridge/supervision',
  'sqlite-bridge/service',
];

/** Files that run in real time instead of on the test clock. */
const filesOnRealClock = ['serializability/real-clock'];

/**
 * Directories whose short files run sequentially in a single process, so that modules are loaded
 * and SQLite is compiled only once.
 */
const sharedDirectories = [
  'gateway/',
  'storage/',
  'sql/',
  'replica/',
  'raft/',
  'vfs/',
  'changes/diff/',
  'cluster/',
  'base/',
  'protocol/',
];

/**
 * Files under `sharedDirectories` that modify or measure their whole process, and therefore need a
 * process of their own.
 */
const filesWithOwnProcess = ['cluster/raft-thread/shared-memory-account'];

/** Files that may download packages, and so may need the certificates in NODE_EXTRA_CA_CERTS. */
const filesThatDownload = [
  'interop/',
  'packaging/',
  'sqlite-bridge/',
  'docs/failover',
  'mixed/reserved-ids',
  'changes/feed/upgrade',
  'multi-server/node-releases',
  'multi-server/rolling-upgrade',
  'security/access/tokens',
];

/**
 * The tests that CI may skip: the file, and the reason that the test gives. Any other skip fails
 * the run.
 */
const allowedSkips: readonly (readonly [file: string, reason: string])[] = [
  ['server/daemon', 'Node.js 22 and newer need no addon for these sockets'],
];

/** Every path listed in this file, so that a test can check that each of them exists. */
export const plannedPaths = [
  ...longFiles,
  ...shortFiles,
  ...filesThatRunAlone,
  ...nightlyFiles,
  ...frequentFiles,
  ...filesExtendedNightly,
  ...Object.keys(longestNightlyFiles),
  ...filesThatDependOnNode,
  ...filesForOneNode,
  ...filesOnRealClock,
  ...sharedDirectories,
  ...filesWithOwnProcess,
  ...filesThatDownload,
  ...allowedSkips.map(([file]) => file),
];

/**
 * Returns whether `entry`, a path from one of the lists in this file, matches `file`, a path
 * relative to the repository root.
 */
export function names(entry: string, file: string): boolean {
  return entry.endsWith('/') ? file.startsWith(`test/${entry}`) : file === `test/${entry}.test.ts`;
}

function isIn(table: readonly string[], file: string): boolean {
  return table.some((entry) => names(entry, file));
}

/**
 * Returns the position in the start order of a test file, or of a directory whose files share a
 * process. Lower ranks start first.
 */
export function rank(name: string): number {
  const order = [...longFiles, ...sharedDirectories.map((directory) => `test/${directory}`)];
  const index = order.findIndex((entry) => entry === name || names(entry, name));
  return index < 0 ? order.length : index;
}

/** Whether the file is omitted from runs outside CI. */
export function isLong(file: string): boolean {
  return isNightlyOnly(file) || (isIn(longFiles, file) && !isIn(shortFiles, file));
}

/** Whether `.ci/run` omits the file, unless it is in the commit's share. */
export function isNightlyOnly(file: string): boolean {
  return isIn(nightlyFiles, file) || isIn(frequentFiles, file);
}

/** Whether the plan assigns the file to `.ci/nightly`. */
export function runsNightly(file: string): boolean {
  return isNightlyOnly(file) || isIn(filesExtendedNightly, file);
}

/**
 * Returns the directory whose test files share a process with `file`, or undefined if `file` runs
 * in a process of its own.
 */
export function sharedDirectory(file: string): string | undefined {
  if (isLong(file) || runsAlone(file) || isIn(filesWithOwnProcess, file)) return undefined;
  if (dependsOnNode(file)) return undefined;
  const directory = sharedDirectories.find((entry) => names(entry, file));
  return directory && `test/${directory}`;
}

/** Returns the number of parts into which a nightly run splits the file. */
export function partCount(file: string): number {
  return Object.entries(longestNightlyFiles).find(([entry]) => names(entry, file))?.[1] ?? 1;
}

/** Returns the parts of a nightly file as `FILE:1`, `FILE:2` and so on, or just the whole file. */
export function nightlyParts(file: string): string[] {
  const length = partCount(file);
  return length === 1 ? [file] : Array.from({ length }, (_, index) => `${file}:${index + 1}`);
}

/** Returns the `nightlyParts` of `files` that the CI run of a commit includes, given its hash. */
export function nightlyShare(files: readonly string[], commit: string): string[] {
  const share = Number.parseInt(commit.slice(0, 8), 16) % nightlyShares;
  const isLongest = (file: string): boolean => isIn(Object.keys(longestNightlyFiles), file);
  const isFrequent = (file: string): boolean => isIn(frequentFiles, file);
  const ordered = [
    ...files.filter(isLongest).flatMap(nightlyParts),
    ...files.filter((file) => !isLongest(file) && !isFrequent(file)),
  ];
  return [
    ...ordered.filter((_, index) => index % nightlyShares === share),
    ...files.filter(isFrequent).filter((_, index) => (index - share) % frequentPeriod === 0),
  ];
}

/** Whether CI runs the file on both the oldest supported Node.js and the one that we ship. */
export function dependsOnNode(file: string): boolean {
  return isIn(filesThatDependOnNode, file) && !isIn(filesForOneNode, file);
}

/** Whether the file runs in real time instead of on the test clock. */
export function needsRealClock(file: string): boolean {
  return isIn(filesOnRealClock, file);
}

/** Whether the file must run without any other file in parallel. */
export function runsAlone(file: string): boolean {
  return isIn(filesThatRunAlone, file);
}

/** Whether the file may download packages. */
export function downloads(file: string): boolean {
  return isIn(filesThatDownload, file);
}

/** The skip reason of a test that runs only in `.ci/nightly`. */
export const leftToNightly = 'runs in .ci/nightly';

/** Whether CI allows a test in this file to be skipped for this reason. */
export function maySkip(file: string, reason: string, isNightly: boolean): boolean {
  if (reason === leftToNightly) return !isNightly;
  return allowedSkips.some(([entry, allowed]) => names(entry, file) && reason === allowed);
}

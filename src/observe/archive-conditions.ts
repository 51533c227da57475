import { noKey, unknownKey } from '../protocol/backup.ts';
import { advisedCommand, type Condition, condition } from './condition-table.ts';
import type { ArchiveEncryption, ArchiveStatus } from './status.ts';

/** The server that reports a condition. */
interface Reporter {
  readonly address: string;
  /** The data directory. */
  readonly directory: string;
}

function acknowledge(
  name: 'archive_vanished' | 'archive_predecessor' | 'archive_plaintext',
): string {
  return advisedCommand(name, 'backup snapshot', '--acknowledge');
}

/** Returns the options with which a command opens the archive as the server does. */
function accessOptions({ encryption, endpoint, region }: ArchiveStatus): string[] {
  return Object.entries({
    '--backup-endpoint': endpoint,
    '--backup-region': region,
    '--backup-key-file': encryption?.keyFileProblem ? undefined : encryption?.keyFile,
  }).flatMap(([flag, value]) => (value === undefined ? [] : [flag, value]));
}

/** Returns the conditions of the archive, as one server sees it. */
export function archiveConditions(
  server: Reporter,
  archive: ArchiveStatus | undefined,
): Condition[] {
  if (archive === undefined) return [];
  const { address } = server;
  return [
    ...lossConditions(server, archive),
    ...keyConditions(address, archive),
    ...writingConditions(address, archive),
    ...(archive.writer === address ? verificationConditions(address, archive) : []),
  ];
}

/** Returns the conditions that say that this is not the archive that the operator expects. */
export function lossConditions(
  { address, directory }: Reporter,
  archive: ArchiveStatus,
): Condition[] {
  const { hasVanished, predecessor, to, writer } = archive;
  const found: Condition[] = [];
  if (hasVanished) {
    const cause = `the archive that was in ${to} is gone, and with it all earlier restore points`;
    const next = `mount ${to} or put the archive back; if it is lost for good, accept the new one with ${acknowledge('archive_vanished')}`;
    found.push(condition('archive_vanished', { address, cause, next }));
  }
  if (predecessor !== undefined && writer === address) {
    const cause = `this cluster started empty, but ${to} holds the archive of an earlier cluster, ${predecessor}`;
    const source = ['--from', to, '--cluster', predecessor, ...accessOptions(archive)];
    const restore = advisedCommand(
      'archive_predecessor',
      'restore',
      ...source,
      '--address',
      address,
      directory,
    );
    const next = `if the servers have lost their data, stop them all, move their data directories away, run ${restore} on ${address}, and start that server first; if this cluster is meant to be new, run ${acknowledge('archive_predecessor')}`;
    found.push(condition('archive_predecessor', { address, cause, next }));
  }
  return found;
}

/** Returns the conditions that say that the key file does not open the archive, or does not protect it. */
export function keyConditions(address: string, { encryption }: ArchiveStatus): Condition[] {
  if (encryption === undefined) return [];
  return [
    ...missingKeyConditions(address, encryption),
    ...plaintextConditions(address, encryption),
  ];
}

function missingKeyConditions(
  address: string,
  { key = noKey, keyFile, keyFileProblem, missingKeys, ownKeys }: ArchiveEncryption,
): Condition[] {
  if (missingKeys.length === 0) return [];
  const isCurrent = missingKeys.includes(key);
  const keys = (isCurrent ? [key] : missingKeys)
    .map((one) => (one === unknownKey ? 'another key' : `key ${one}`))
    .join(' and ');
  const lack =
    keyFile === undefined ? 'it has no --backup-key-file' : `the file ${keyFile} lacks that key`;
  const what = isCurrent ? 'the archive is' : 'earlier restore points are';
  const cause = `${what} encrypted with ${keys}, but ${keyFileProblem ?? lack}`;
  const restart = missingKeys.every((one) => ownKeys.includes(one))
    ? ''
    : ', and restart the server';
  const otherwise = isCurrent
    ? 'if the key is lost, so is the archive: give all servers a new key and an empty --backup-to'
    : 'or wait until those restore points expire (--backup-keep)';
  const next = `put the key back into --backup-key-file${restart}; ${otherwise}`;
  return [condition('archive_key_missing', { address, cause, next })];
}

function plaintextConditions(
  address: string,
  { isExpected, key, obstacle, ownKeys }: ArchiveEncryption,
): Condition[] {
  if (ownKeys.length === 0 && isExpected && key === noKey) {
    const cause = 'the data comes from an encrypted archive, but is now archived as plaintext';
    const next = `restart all servers with --backup-key-file; if plaintext is intended, run ${acknowledge('archive_plaintext')}`;
    return [condition('archive_plaintext', { address, cause, next })];
  }
  if (key !== noKey || obstacle === undefined) return [];
  const cause = `it has a key, but still archives plaintext, because ${obstacle}`;
  const next = 'encryption begins once all members are running with the same first key';
  return [condition('archive_plaintext', { address, cause, next })];
}

/** Compares the members' first keys. A member without any key is a case of `settings_differ`. */
export function differingKeys(
  members: readonly { readonly address: string; readonly key: string | undefined }[],
): Condition[] {
  const keys = new Set(members.flatMap(({ key }) => key ?? []));
  if (keys.size < 2) return [];
  const places = [...keys].map((key) => {
    const having = members.filter((member) => member.key === key);
    return `${key} on ${having.map(({ address }) => address).join(', ')}`;
  });
  const cause = `the first key in --backup-key-file is ${places.join('; ')}`;
  const next = 'give all servers the same key file, and restart them one at a time';
  return [condition('archive_keys_differ', { cause, next })];
}

/** @param writers the addresses of the members that each consider themselves the only writer */
export function differingArchives(writers: readonly string[]): Condition[] {
  if (writers.length < 2) return [];
  const cause = `${writers.join(' and ')} each write a separate archive`;
  const next =
    'make --backup-to lead to the same storage on all servers: mount one shared file system there, or use a bucket';
  return [condition('archive_differs', { cause, next })];
}

function writingConditions(address: string, archive: ArchiveStatus): Condition[] {
  const { ageMs, damage, lags, problem, to, writer } = archive;
  const found = (name: 'archive_failing' | 'archive_lagging', cause: string): Condition => {
    const check = advisedCommand(name, 'check backup', to, ...accessOptions(archive));
    const next = `the newest writes are not backed up: to test the storage, run ${check} on ${writer ?? address} as the server's user`;
    return condition(name, { address, cause, next });
  };
  const pending = damage === undefined ? 'written' : 'repaired';
  const age =
    ageMs === undefined ? `has not been ${pending} yet` : `is ${Math.round(ageMs / 1000)} s old`;
  return [
    ...(problem === undefined
      ? []
      : [found('archive_failing', `it cannot use the archive: ${problem}`)]),
    ...(lags ? [found('archive_lagging', `the archive ${age}`)] : []),
  ];
}

function verificationConditions(
  address: string,
  { damage, hasUnencrypted, to }: ArchiveStatus,
): Condition[] {
  const found: Condition[] = [];
  if (damage !== undefined) {
    const cause = `the archive is damaged (${damage}), so a new snapshot is being uploaded`;
    const next = `find out what deletes or corrupts objects in ${to}, such as a cleanup job or a lifecycle rule`;
    found.push(condition('archive_damaged', { address, cause, next }));
  }
  if (hasUnencrypted) {
    const cause = 'the archive holds unencrypted objects from before it had a key';
    const next =
      'wait until the unencrypted objects expire (--backup-keep), or switch to an empty --backup-to and delete the old archive';
    found.push(condition('archive_unencrypted', { address, cause, next }));
  }
  return found;
}

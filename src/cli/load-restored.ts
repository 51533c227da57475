import { askForSettings, type Settings } from '../admin/database-settings.ts';
import { Databases } from '../admin/databases.ts';
import { LeaderAccess } from '../admin/leader-access.ts';
import type { Replaces } from '../admin/load.ts';
import type { RestoredFile } from '../admin/offline/restoration.ts';
import { isExpected, UsageError } from '../base/errors.ts';
import { inheritedValue, problemOfSetting } from '../protocol/database-settings.ts';
import { requoteFile } from '../sqlite-file/requote-file.ts';
import { withSqliteFile } from '../sqlite-file/sqlite-file.ts';
import { violationText } from '../sqlite-file/violation.ts';
import { DropGuard } from '../undo/drop-guard.ts';
import { ClientError } from '../wire/client-error.ts';
import { signalOf } from '../wire/deadline.ts';
import { importFile } from './commands/import.ts';
import { ProgressBar } from './output/progress.ts';
import { say, type Terminal } from './output/terminal.ts';
import type { ServersOptions } from './shared-options.ts';

/** The live database that receives a restored one. */
export interface LiveTarget {
  readonly name: string;
  readonly replaces: Replaces;
  /** If not, the user has chosen to move data from one database to another. */
  readonly isSameName: boolean;
}

/** Loads a restored database into the running cluster. A new or recreated one gets its settings. */
export async function loadRestored(
  terminal: Terminal,
  file: RestoredFile,
  { isSameName, name, replaces }: LiveTarget,
  options: ServersOptions & { readonly acrossDrop?: boolean },
): Promise<void> {
  const { dial, servers, timeout } = options;
  const leader = new LeaderAccess(servers, dial, signalOf({ timeoutMs: timeout }));
  const askGuard = guardOf(terminal, file, name, leader);
  const isGuarded = isSameName && !options.acrossDrop;
  const check = isGuarded ? () => askGuard('check') : undefined;
  const exists = await (check?.() ?? new Databases(leader).exists(name));
  const archived = Object.fromEntries(
    [...file.settings].filter((row) => row[0] !== 'access' && !problemOfSetting(...row)),
  );
  const target = {
    replaces: isGuarded && !exists ? 'nothing' : replaces,
    template: exists ? undefined : archived,
    onOpen: check,
  } as const;
  const isRecreated = isSameName && !isGuarded && exists && (await askGuard('showsDrop'));
  const kept = (isRecreated && (await askForSettings(leader, name, undefined, 'own'))) || undefined;
  const brought = Object.entries(archived).filter(([setting]) => kept && !(setting in kept));
  const set = (setting: string, value: string): Promise<unknown> =>
    // The report at the end names a setting that this user may not change.
    askForSettings(leader, name, { name: setting, value }).catch(() => {});
  const rules = target.template ?? (kept && { ...archived, ...kept });
  const keepsRule = rules?.['double-quoted-strings'] === 'on';
  const conversions = file.mayHaveQuotedStrings && !keepsRule ? await requoteFile(file.path) : [];
  try {
    // The settings come first, so that no write meets the data without them.
    for (const row of brought) await set(...row);
    // The cluster has held these pages, so it takes them back whatever our SQLite makes of them.
    await importFile(terminal, name, file.path, target, { ...options, skipCheck: true });
  } catch (error) {
    for (const [setting] of brought) await set(setting, inheritedValue);
    // The leader refuses a load if the name has passed on meanwhile, which the check explains better.
    const isRefused = error instanceof ClientError && error.code === 'refused';
    if (isRefused || error instanceof UsageError) await check?.();
    throw error;
  }
  for (const note of conversions) say(terminal, note);
  // The database has been restored by now, so a leader that cannot tell must not fail the command.
  const own = await askForSettings(leader, name, undefined, 'own').catch(() => undefined);
  if (own !== undefined) reportSettings(terminal, name, archived, own, exists ? kept : {});
  await warnOfDamage(terminal, name, file.path);
}

/** Returns a function that asks a `DropGuard`, and shows its progress. */
function guardOf(
  terminal: Terminal,
  { archive, position }: RestoredFile,
  database: string,
  leader: LeaderAccess,
): (question: 'check' | 'showsDrop') => Promise<boolean> {
  const progress = new ProgressBar(terminal, 'looking for a later drop');
  let readBytes = 0;
  const onRead = (sizeBytes: number): void => {
    readBytes += sizeBytes;
    progress.show(readBytes, undefined);
  };
  const guard = new DropGuard({ archive, database, after: position, onRead });
  return (question) => guard[question](leader).finally(() => progress.end());
}

/** @param kept the values that the target had set itself, or undefined if it keeps all its settings */
function reportSettings(
  terminal: Terminal,
  name: string,
  archived: Settings,
  own: Settings,
  kept: Settings | undefined,
): void {
  const listed = (areInEffect: boolean): string =>
    Object.entries(archived)
      .filter(([setting, value]) => (own[setting] === value) === areInEffect)
      .map((row) => row.join(' '))
      .join(', ');
  const [given, lacking] = [listed(true), listed(false)];
  if (kept && given !== '') say(terminal, `${name} has its archived settings: ${given}`);
  if (lacking === '') return;
  const isRefused = kept && Object.keys(archived).some((setting) => !(setting in own));
  const reason = isRefused ? 'only a manager can choose them' : 'it keeps its current ones';
  say(
    terminal,
    `warning: ${name} lacks these archived settings, because ${reason}: ${lacking}; \`dqlited database set\` applies them`,
  );
}

async function warnOfDamage(terminal: Terminal, name: string, path: string): Promise<void> {
  const options = { force: true, isQuick: false, name, signal: undefined };
  await withSqliteFile(path, options, async (file) => {
    for (const violation of await file.sound) say(terminal, violationText(violation));
  }).catch((error: unknown) => {
    if (!isExpected(error)) throw error;
    say(
      terminal,
      `warning: ${name} matches the archive, but has not passed SQLite's integrity check: run "PRAGMA integrity_check" on it, and if it is corrupt, restore an earlier time`,
    );
  });
}

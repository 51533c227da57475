// A command that destroys data asks first if stdin is a terminal, unless --yes is given.

import { existsSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { Option } from 'commander';
import { Databases } from '../admin/databases.ts';
import { LeaderAccess } from '../admin/leader-access.ts';
import type { Replaces } from '../admin/load.ts';
import { UsageError } from '../base/errors.ts';
import { escaped } from '../base/terminal-text.ts';
import { signalOf } from '../wire/deadline.ts';
import type { Terminal } from './output/terminal.ts';
import type { ServersOptions } from './shared-options.ts';

export interface ConfirmOptions {
  readonly yes?: boolean;
}

export interface Question {
  /** A sentence that says what would be lost. */
  readonly warning: string;
  /** The name that the user must type, if a whole database is at stake. Otherwise "y" suffices. */
  readonly database?: string;
  /** The error message if the user declines. */
  readonly declined: string;
}

/** @param action what the command asks about, such as "replacing a file" */
export function yesOption(action: string): Option {
  return new Option('--yes', `do not ask for confirmation before ${action}`);
}

/** Returns the option of the commands that write archived data into a live database. */
export function acrossDropOption(): Option {
  return new Option(
    '--across-drop',
    'put the data under its name even if that has passed to another database since the backup',
  );
}

/** Returns whether `confirm` would ask. If not, there is no need to find out what is at stake. */
export function wouldAsk(terminal: Terminal, { yes }: ConfirmOptions): boolean {
  return yes !== true && terminal.in.isTTY === true;
}

/** @throws UsageError if the user is asked, and does not agree */
export async function confirm(
  terminal: Terminal,
  options: ConfirmOptions,
  { database, declined, warning }: Question,
): Promise<void> {
  if (!wouldAsk(terminal, options)) return;
  const prompt = database === undefined ? 'Continue? [y/N]' : 'Type its name to confirm:';
  const lines = createInterface({ input: terminal.in, output: terminal.err });
  const typed = await new Promise<string>((resolve) => {
    lines.once('close', () => resolve(''));
    lines.question(`${escaped(warning)} ${prompt} `, resolve);
  });
  lines.close();
  const agrees = database === undefined ? /^y(es)?$/i.test(typed.trim()) : typed === database;
  if (!agrees) throw new UsageError(declined);
}

/**
 * Returns what a load may replace. If the database is not empty, the user must agree or pass --yes.
 * @throws UsageError if the user does neither
 */
export async function confirmReplacingDatabase(
  terminal: Terminal,
  options: ConfirmOptions & ServersOptions,
  database: string,
  declined: string,
): Promise<Replaces> {
  if (options.yes === true) return 'anything';
  const { dial, servers, timeout } = options;
  const leader = new LeaderAccess(servers, dial, signalOf({ timeoutMs: timeout }));
  if (!(await new Databases(leader).hasContent(database))) return 'empty';
  if (!wouldAsk(terminal, options)) throw notReplaced(database);
  const warning = `This replaces everything in the live database ${database}.`;
  await confirm(terminal, options, { warning, database, declined });
  return 'anything';
}

/** Returns the refusal to replace a database without the user's consent. */
export function notReplaced(database: string): UsageError {
  return new UsageError(
    `the database "${database}" is not empty, so nothing was changed: add --yes to replace everything in it, or choose another name`,
  );
}

/** Calls `confirm` once if any of these files exists. */
export async function confirmReplacingFiles(
  terminal: Terminal,
  options: ConfirmOptions,
  paths: readonly string[],
): Promise<void> {
  const [first, ...others] = wouldAsk(terminal, options) ? paths.filter(existsSync) : [];
  if (first === undefined) return;
  const more = others.length > 0 ? ` and ${others.length} more` : '';
  const warning = `This replaces the file ${first}${more}.`;
  await confirm(terminal, options, { warning, declined: 'nothing was written' });
}

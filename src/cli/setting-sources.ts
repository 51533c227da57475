import { normalize, resolve } from 'node:path';
import type { Command } from 'commander';

/** A setting whose value comes from a variable or the configuration file, rather than its flag. */
export interface SettingSource {
  /** The flag and its placeholder, such as `--tls-dir <DIR>`. */
  readonly flags: string;
  /** The setting as the user wrote it, such as `DQLITED_TLS_DIR` or `tls-dir in cluster.yaml`. */
  readonly spelling: string;
  readonly value: unknown;
}

/**
 * Returns a line for each setting that an error refers to by a flag that the user has not typed, or
 * by its path or address. The error itself stays as it is, because it may advise a command.
 */
export function sourceNotes(error: string, program: Command): string[] {
  return sourcesOf(program).flatMap(({ flags, spelling, value }) => {
    const flag = /--[\w-]+/.exec(flags)?.[0] ?? flags;
    const places = /<(ADDRESS|DIR|FILE)/.test(flags) ? [value ?? []].flat().map(String) : [];
    const terms = [flag, ...places.flatMap((one) => [one, normalize(one), resolve(one)])];
    const isDue = !mentions(error, spelling) && terms.some((term) => mentions(error, term));
    return isDue ? [`note: ${flag} comes from ${spelling}`] : [];
  });
}

/** Commander knows the variables that it has read. A command lists any others in `sources`. */
function sourcesOf(command: Command): SettingSource[] {
  const own = command.options.flatMap((option) => {
    const [name, { envVar: spelling, flags }] = [option.attributeName(), option];
    const isFromVariable = spelling !== undefined && command.getOptionValueSource(name) === 'env';
    return isFromVariable ? [{ flags, spelling, value: command.getOptionValue(name) }] : [];
  });
  return [...own, ...(command.opts().sources ?? []), ...command.commands.flatMap(sourcesOf)];
}

/** Records a setting that a command has taken from a variable or a file without Commander. */
export function addSource(command: Command, source: SettingSource): void {
  command.setOptionValue('sources', [...(command.opts().sources ?? []), source]);
}

/** Returns true if `term` occurs in `text`, other than as part of a longer flag or name. */
function mentions(text: string, term: string): boolean {
  const [first = '', ...rest] = text.split(term);
  return rest.some((after, at) => !/[\w/.-]$/.test(rest[at - 1] ?? first) && !/^[\w-]/.test(after));
}

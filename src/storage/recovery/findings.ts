import { basename } from 'node:path';
import type { Index } from '../../base/ids.ts';
import type { Logger } from '../../base/logger.ts';
import { shellWord } from '../../base/shell-word.ts';
import type { ClosedSegment } from '../log/segment-files.ts';

/**
 * Something that recovery found in a data directory and that the operator may want to know about.
 */
export interface Finding {
  /**
   * - `note`: a normal leftover from a shutdown or crash.
   * - `warning`: damage that does not prevent a start, such as a write torn by a crash.
   * - `error`: the server refuses to start.
   */
  readonly severity: 'note' | 'warning' | 'error';
  readonly path: string;
  readonly offset: number | undefined;
  readonly what: string;
  /** For an error, what the operator can do. Otherwise, what the next startup will do. */
  readonly nextStep: string;
  /**
   * For an error, the repairs that the `--auto-recovery` option would make. Absent if that option
   * cannot help.
   */
  readonly remedy?: readonly Repair[];
  /** Set for a warning that a crash or a copy can explain, and that says nothing about the disk. */
  readonly mayBeCrash?: true;
}

/**
 * A change to the data directory. If a crash interrupts a repair, the next scan finds the remaining
 * work.
 */
export type Repair =
  /** Removes a file with no useful contents, because it is temporary or empty. */
  | { readonly kind: 'remove'; readonly path: string }
  /** Removes a segment up to entry `last`, or moves it aside if no intact snapshot covers it. */
  | { readonly kind: 'removeCovered'; readonly path: string; readonly last: Index }
  /** Renames a file to `corrupt-<time>-<name>`. */
  | { readonly kind: 'moveAside'; readonly path: string }
  /** Truncates a segment after its last intact batch, and renames it to match its entries. */
  | {
      readonly kind: 'close';
      readonly path: string;
      readonly usedBytes: number;
      readonly segment: ClosedSegment;
    }
  /**
   * Saves a copy of a corrupt segment as `corrupt-<time>-<name>`. The original is then truncated
   * after its last intact batch and renamed to match its entries.
   */
  | {
      readonly kind: 'salvage';
      readonly path: string;
      readonly usedBytes: number;
      readonly segment: ClosedSegment;
    };

/**
 * The advice for corruption that cannot be repaired from this directory alone. An older copy of a
 * file would look intact, and silently lack acknowledged writes.
 */
export const keepFiles = 'Leave the files as they are: a start looks for another copy of the data';

/** Replaces `keepFiles` once it is clear that only the other members can repair this one. */
export const rejoinAdvice =
  'Leave the files as they are: if the other servers have a leader, this server sets them aside at startup to join again';

/** Replaces `keepFiles` once it is clear that nothing can repair this server. */
export const onlyCopyAdvice =
  'This directory may hold the only copy of the data, so keep it as it is. Rebuild the server in a new directory, from a backup archive (`dqlited restore`) or from an intact data directory (`dqlited recover`)';

/**
 * The advice shown to the operator for corruption that `--auto-recovery` could get past by
 * truncating the log.
 */
export const keepFilesOrCut = `${keepFiles}. To read the data that precedes the damage, copy the whole directory and use --auto-recovery on the copy only: it cuts the log here, which may lose acknowledged writes`;

/** Ends every refusal to start that damaged files can cause. */
export function salvageAdvice(directory: string): string {
  return `To write what is readable as SQLite files: dqlited doctor ${shellWord(directory)} --salvage OUT`;
}

/** Logs what recovery found and repaired at startup. */
export function logFinding(
  logger: Logger,
  { severity, path, offset, what, nextStep }: Finding,
): void {
  const fields = { file: basename(path), offset, what, nextStep };
  if (severity === 'note') logger.info(fields, 'data directory tidied');
  else logger.warn(fields, 'data directory repaired');
}

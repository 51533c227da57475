import { basename } from 'node:path';
import type { Logger } from '../../base/logger.ts';
import type { ClosedSegment } from '../log/segment-files.ts';

/** Something in a data directory that recovery noticed and that the operator may want to know. */
export interface Finding {
  /**
   * note: a usual leftover of a stop or a crash. warning: damage by which no acknowledged write is lost, or a write that
   * a crash cut off. error: the server refuses to start.
   */
  readonly severity: 'note' | 'warning' | 'error';
  readonly path: string;
  readonly offset: number | undefined;
  readonly what: string;
  /** For an error: what the operator can do. Otherwise: what the next start does. */
  readonly nextStep: string;
  /** The repairs that `autoRecovery` makes for an error. Absent when it cannot help. */
  readonly remedy?: readonly Repair[];
}

/** A change to the data directory. When a crash interrupts a repair, the next scan finds the rest of the work. */
export type Repair =
  /** Removes a file without useful content: temporary, empty, or covered by a snapshot. */
  | { readonly kind: 'remove'; readonly path: string }
  /** Renames a file to `corrupt-<time>-<name>`. */
  | { readonly kind: 'moveAside'; readonly path: string }
  /** Cuts a segment after its last whole batch and names it after its entries. */
  | {
      readonly kind: 'close';
      readonly path: string;
      readonly usedBytes: number;
      readonly segment: ClosedSegment;
    }
  /** Copies a damaged segment to `corrupt-<time>-<name>`, then does the same as `close`. */
  | {
      readonly kind: 'salvage';
      readonly path: string;
      readonly usedBytes: number;
      readonly segment: ClosedSegment;
    };

/** The next step when only a copy of the file, or the other members, still have the data. */
export const rejoin =
  'Restore the file from a copy; or remove this server from the cluster, empty the directory and let it join again';

/** The next step when `--auto-recovery` can cut the log, too. */
export const rejoinOrCut = `${rejoin}. With --auto-recovery the log is cut here, which may lose acknowledged writes`;

/** Tells the operator what a start has found and repaired. */
export function logFinding(
  logger: Logger,
  { severity, path, offset, what, nextStep }: Finding,
): void {
  const fields = { file: basename(path), offset, what, nextStep };
  if (severity === 'note') logger.info(fields, 'data directory tidied');
  else logger.warn(fields, 'data directory repaired');
}

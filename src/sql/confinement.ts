import type { Version } from '../vfs/versions/version.ts';
import type { Connection } from './engine.ts';
import type { SqliteBuild } from './engines/build.ts';
import type { EngineLimits } from './engines/limits.ts';
import type { WorkMeter } from './engines/work-meter.ts';

/** SQLITE_LIMIT_LENGTH */
const lengthLimit = 0;

/** The range of the limit on the size of a value or row. The lower end holds an FTS5 page. */
const valueBytes = { min: 8192, max: 1024 * 1024 } as const;

/**
 * SQLite only checks for interrupts in loops, so it may run a whole program without a check, and
 * each instruction may read the largest value. This limits the product of the two.
 */
const maxStraightWork = 48_000_000;
const instructionBytes = 24;

/**
 * The largest block of memory that SQLite may allocate. The lower limit bounds the input that a
 * function gets other than through its arguments, such as the matches that `snippet` compares.
 */
const blockBytes = { usual: 2 * valueBytes.max, inUnknownCall: 16 * 1024 } as const;

/** The parts of `SqliteCore` that a confinement uses. */
export interface ConfiningCore {
  readonly build: SqliteBuild;
  readonly limits: EngineLimits;
  readonly meter: WorkMeter;
  readonly broken: boolean;
  mustStop(connection: Connection, beforeLongStep: boolean): boolean;
}

/** The same for `CoreConnection`. */
interface ConfinedConnection extends Connection {
  readonly core: ConfiningCore;
  readonly pointer: number;
}

/**
 * Limits the size of what a connection's statement handles on the main thread, so that SQLite's
 * work between two checks of the time is bounded. See `Connection.confined`.
 */
export class Confinement {
  isActive = false;
  /** An upper bound on the statement's values so far, or 0 if all are small. */
  largestBytes = 0;
  /** True once SQLite has been told to stop the statement. */
  hasStopped = false;
  readonly #connection: ConfinedConnection;
  #limitBytes = 0;
  #lostSnapshot: Version | undefined;

  constructor(connection: ConfinedConnection) {
    this.#connection = connection;
  }

  /** Starts or ends the confinement of one statement. */
  set(isActive: boolean): void {
    const { core, database } = this.#connection;
    this.isActive = isActive;
    this.largestBytes = 0;
    this.hasStopped = false;
    const unused = this.takeLostSnapshot();
    if (unused !== undefined) database.unpin(unused);
    const normal = core.limits.valueBytes;
    this.#limit(isActive ? Math.min(valueBytes.max, normal) : normal);
  }

  /** Lowers the limit on values to suit a compiled program of this size. */
  admitProgram(programBytes: number): void {
    if (!this.isActive || programBytes === 0) return;
    const bytes = Math.floor((maxStraightWork * instructionBytes) / programBytes);
    this.#limit(Math.min(Math.max(bytes, valueBytes.min), this.#limitBytes));
  }

  /** Records the size of a parameter or a block of memory. */
  noteValue(sizeBytes: number): void {
    if (sizeBytes > valueBytes.min && this.isActive) {
      this.largestBytes = Math.max(this.largestBytes, sizeBytes);
    }
  }

  /**
   * Returns true if an allocation must fail, which is the only way to stop SQLite inside a step.
   * @param isOverdue true if SQLite has worked for long without a check of the time
   */
  refuses(sizeBytes: number, isOverdue: boolean, inUnknownCall: boolean): boolean {
    if (!this.isActive) return false;
    const connection = this.#connection;
    const { core, database, version } = connection;
    this.noteValue(sizeBytes);
    core.meter.expectValuesOf(this.largestBytes);
    const isLong = sizeBytes > (inUnknownCall ? blockBytes.inUnknownCall : blockBytes.usual);
    if (!((isLong || isOverdue) && core.mustStop(connection, isLong))) return false;
    if (version !== undefined && this.#lostSnapshot === undefined) {
      database.pin(version);
      this.#lostSnapshot = version;
    }
    return true;
  }

  /** See `Connection.takeLostSnapshot`. */
  takeLostSnapshot(): Version | undefined {
    const version = this.#lostSnapshot;
    this.#lostSnapshot = undefined;
    return version;
  }

  #limit(bytes: number): void {
    const { core, ignoresSchemaErrors, pointer } = this.#connection;
    if (bytes === this.#limitBytes || core.broken) return;
    // With `writable_schema`, SQLite would silently load only the definitions that fit the limit.
    this.#limitBytes = ignoresSchemaErrors ? core.limits.valueBytes : bytes;
    core.build.api.sqlite3_limit(pointer, lengthLimit, this.#limitBytes);
  }
}

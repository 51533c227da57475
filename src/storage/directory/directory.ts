import { existsSync } from 'node:fs';
import { access, constants, lstat } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import { UsageError } from '../../base/errors.ts';
import type { ServerId } from '../../base/ids.ts';
import type { Server } from '../../protocol/log.ts';
import type { Founding } from '../../protocol/report.ts';
import { createDirectory } from '../disk/create-directory.ts';
import {
  type Identity,
  isJoining,
  markJoining,
  markWrong,
  readCluster,
  readFoundingFile,
  readIdentity,
  readWrong,
  removeIdentity,
  writeCluster,
  writeFoundingFile,
  writeIdentity,
} from './app-files.ts';
import { type DirectoryLock, lockDirectory } from './directory-lock.ts';

/** Reads whom a data directory belongs to. This needs no lock, so its server may be running. */
export class DirectoryView {
  readonly path: string;

  protected constructor(path: string) {
    this.path = path;
  }

  /**
   * Like `DataDirectory.open`, but creates and locks nothing.
   *
   * @throws UsageError if the directory cannot be created or written to
   */
  static async inspect(path: string): Promise<DirectoryView> {
    const absolute = resolve(path);
    let existing = absolute;
    // A dangling symbolic link counts as existing, because no directory can be created in its place.
    while (!(await lstat(existing).catch(() => undefined))) existing = dirname(existing);
    // The slash makes the call fail on anything but a directory.
    await access(`${existing}/`, constants.W_OK | constants.X_OK).catch((error: Error) => {
      throw unusable(absolute, existsSync(absolute) ? 'written to' : 'created', error);
    });
    return new DirectoryView(absolute);
  }

  /**
   * Returns this server's id and address, or undefined before its first startup.
   *
   * @throws UsageError if the file cannot be parsed
   */
  identity(): Promise<Identity | undefined> {
    return readIdentity(this.path);
  }

  /** Returns the last known members, which this server contacts after a restart. */
  cluster(): Promise<readonly Server[] | undefined> {
    return readCluster(this.path);
  }

  /** Returns whether this server is waiting to be added to a cluster. */
  joining(): Promise<boolean> {
    return isJoining(this.path);
  }
}

/** A server's data directory, locked by this process. */
export class DataDirectory extends DirectoryView {
  readonly #lock: DirectoryLock;

  private constructor(path: string, lock: DirectoryLock) {
    super(path);
    this.#lock = lock;
  }

  /**
   * Creates the directory if necessary, and locks it.
   *
   * @throws UsageError if another process is using the directory, or it cannot be created
   */
  static async open(path: string): Promise<DataDirectory> {
    const absolute = resolve(path);
    await createDirectory(absolute, 0o700).catch((error: Error) => {
      throw unusable(absolute, 'created', error);
    });
    return new DataDirectory(absolute, await lockDirectory(absolute));
  }

  writeIdentity(identity: Identity): Promise<void> {
    return writeIdentity(this.path, identity);
  }

  /** Dissociates the directory from its server and cluster. */
  forgetIdentity(): Promise<void> {
    return removeIdentity(this.path);
  }

  writeCluster(servers: readonly Server[]): Promise<void> {
    return writeCluster(this.path, servers);
  }

  /**
   * Returns the cluster's name and initial members, or undefined if this server has no cluster or
   * the cluster has no name.
   */
  founding(): Promise<Founding | undefined> {
    return readFoundingFile(this.path);
  }

  writeFounding(founding: Founding): Promise<void> {
    return writeFoundingFile(this.path, founding);
  }

  markJoining(joining: boolean): Promise<void> {
    return markJoining(this.path, joining);
  }

  /**
   * Reads the marker that says that this server's databases have diverged from the other members'.
   * Returns the server id recorded in it, or undefined if there is no marker.
   */
  wrong(): Promise<string | undefined> {
    return readWrong(this.path);
  }

  /**
   * Writes a marker recording that the databases of this server, whose id is `id`, have diverged
   * from the other members'. Pass undefined to remove the marker.
   */
  markWrong(id: ServerId | undefined): Promise<void> {
    return markWrong(this.path, id);
  }

  /** Releases the lock, so that another process can use the directory. */
  async close(): Promise<void> {
    await this.#lock.release();
  }
}

function unusable(path: string, action: 'created' | 'written to', { message }: Error): UsageError {
  return new UsageError(
    `the data directory ${path} cannot be ${action}: choose another one (${message})`,
  );
}

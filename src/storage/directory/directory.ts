import { resolve } from 'node:path';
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

/** A server's data directory, locked by this process. */
export class DataDirectory {
  readonly path: string;
  readonly #lock: DirectoryLock;

  private constructor(path: string, lock: DirectoryLock) {
    this.path = path;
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
      throw new UsageError(
        `the data directory ${absolute} cannot be created: choose another one (${error.message})`,
      );
    });
    return new DataDirectory(absolute, await lockDirectory(absolute));
  }

  /**
   * Returns this server's id and address, or undefined before its first startup.
   *
   * @throws UsageError if the file cannot be parsed
   */
  identity(): Promise<Identity | undefined> {
    return readIdentity(this.path);
  }

  writeIdentity(identity: Identity): Promise<void> {
    return writeIdentity(this.path, identity);
  }

  /** Dissociates the directory from its server and cluster. */
  forgetIdentity(): Promise<void> {
    return removeIdentity(this.path);
  }

  /** Returns the last known members, which this server contacts after a restart. */
  cluster(): Promise<readonly Server[] | undefined> {
    return readCluster(this.path);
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

  /** Returns whether this server is waiting to be added to a cluster. */
  joining(): Promise<boolean> {
    return isJoining(this.path);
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

import { resolve } from 'node:path';
import { UsageError } from '../../base/errors.ts';
import type { ServerId } from '../../base/ids.ts';
import type { Server } from '../../protocol/log.ts';
import type { Founding } from '../../protocol/report.ts';
import { createFolder } from '../disk/create-folder.ts';
import {
  hasServedTls,
  type Identity,
  isJoining,
  markJoining,
  markTls,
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

/** The data directory of one server, locked for this process. */
export class DataDirectory {
  readonly path: string;
  readonly #lock: DirectoryLock;

  private constructor(path: string, lock: DirectoryLock) {
    this.path = path;
    this.#lock = lock;
  }

  /**
   * Creates the directory if it does not exist, and locks it.
   *
   * @throws UsageError when another process uses the directory, or it cannot be created
   */
  static async open(path: string): Promise<DataDirectory> {
    const absolute = resolve(path);
    await createFolder(absolute, 0o700).catch((error: Error) => {
      throw new UsageError(
        `the data directory ${absolute} cannot be created: choose another one (${error.message})`,
      );
    });
    return new DataDirectory(absolute, await lockDirectory(absolute));
  }

  /**
   * The id and address of this server; undefined before its first start.
   *
   * @throws UsageError when the file cannot be parsed
   */
  identity(): Promise<Identity | undefined> {
    return readIdentity(this.path);
  }

  writeIdentity(identity: Identity): Promise<void> {
    return writeIdentity(this.path, identity);
  }

  /** Afterwards the directory belongs to no server and no cluster. */
  forgetIdentity(): Promise<void> {
    return removeIdentity(this.path);
  }

  /** The members that this server knew last. It connects to them when it starts again. */
  cluster(): Promise<readonly Server[] | undefined> {
    return readCluster(this.path);
  }

  writeCluster(servers: readonly Server[]): Promise<void> {
    return writeCluster(this.path, servers);
  }

  /** The name of the cluster and its founders. Undefined: the cluster has no name, or this server has no cluster. */
  founding(): Promise<Founding | undefined> {
    return readFoundingFile(this.path);
  }

  writeFounding(founding: Founding): Promise<void> {
    return writeFoundingFile(this.path, founding);
  }

  /** Whether this server waits to be added to a cluster. */
  joining(): Promise<boolean> {
    return isJoining(this.path);
  }

  markJoining(joining: boolean): Promise<void> {
    return markJoining(this.path, joining);
  }

  /** Whether this server has served with TLS. */
  hasServedTls(): Promise<boolean> {
    return hasServedTls(this.path);
  }

  markTls(): Promise<void> {
    return markTls(this.path);
  }

  /** See `readWrong`. */
  wrong(): Promise<string | undefined> {
    return readWrong(this.path);
  }

  /** See `markWrong`. */
  markWrong(id: ServerId | undefined): Promise<void> {
    return markWrong(this.path, id);
  }

  /** Releases the lock: another process may use the directory. */
  async close(): Promise<void> {
    await this.#lock.release();
  }
}

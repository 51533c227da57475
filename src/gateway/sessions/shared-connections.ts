import type { ReadConnections } from '../reads/read-connections.ts';
import type { WriteConnection } from '../writes/write-connection.ts';

/** The SQL connections that all sessions of one database share. They are open as long as a session has opened the database. */
export class SharedConnections {
  readonly reads: ReadConnections;
  readonly write: WriteConnection;
  #sessions = 0;

  constructor(reads: ReadConnections, write: WriteConnection) {
    this.reads = reads;
    this.write = write;
  }

  /** A session has opened the database. */
  join(): void {
    this.#sessions++;
  }

  /** A session has closed the database. */
  leave(): void {
    if (--this.#sessions > 0) return;
    this.reads.renew();
    this.write.close();
  }

  /** The engine has failed, and all its connections are gone. */
  abandon(): void {
    this.reads.abandon();
    this.write.abandon();
  }

  /** This version has new statistics for the query planner. Open connections would not notice them. */
  analyzed(version: number): void {
    this.reads.renewAt(version);
    this.write.renew();
  }
}

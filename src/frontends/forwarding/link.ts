/**
 * Carries dqlite protocol messages to the leader, which may be this server. Clients of every front
 * end therefore get the same sessions, queueing, limits and checks as native dqlite clients.
 */
export interface Link {
  /** True for a network connection to another server. */
  readonly isRemote?: true;
  /**
   * Waits until this server has enough memory for a large response, reserves it, and returns a
   * function that releases it. Undefined if the server has no memory limit.
   */
  readonly reserve?: ((bytes: number) => Promise<() => void>) | undefined;
  /**
   * Like `reserve`, within the memory for clients. Only a link to another server needs it, because
   * that server cannot see how many rows are waiting here for slow clients.
   */
  readonly admit?: Link['reserve'];
  /** Sends complete messages. The caller must not modify `bytes` afterwards. */
  send(bytes: Buffer): void;
  /** Signals that all received responses have been consumed, so the server may send more. */
  drained(): void;
  /**
   * Signals that the link's consumer has taken some rows and now accounts for their memory itself,
   * so the server can stop counting them.
   */
  taken?(): void;
  /** Has the effect of the request `park`, without the cost of a message. */
  park?(continues: boolean): void;
  close(): void;
}

/** The consumer of a link's responses. */
export interface LinkUser {
  /** Called with response bytes, in chunks of any size. */
  received(bytes: Buffer): void;
  /** Called when the connection is lost or the server has closed the session. */
  ended(): void;
  /** The number of bytes received but not yet consumed. */
  readonly unreadBytes: number;
}

/** Opens a link. Rejects if no connection could be established, in which case nothing was sent. */
export type OpenLink = (user: LinkUser) => Promise<Link> | Link;

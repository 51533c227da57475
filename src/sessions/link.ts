/**
 * Carries messages of dqlite's protocol to the server that leads, which may be this one. So the clients of every front end have the same
 * sessions, with the same waiting, limits and checks, as clients that speak the protocol themselves.
 */
export interface Link {
  /** Sends whole messages. They must not change afterwards. */
  send(bytes: Buffer): void;
  /** All answers that have arrived are read: the server may send more. */
  drained(): void;
  /** The user has taken rows, and counts their memory itself from now on. */
  taken?(): void;
  close(): void;
}

/** The receiver of the answers. */
export interface LinkUser {
  /** Bytes of answers have arrived, in pieces of any size. */
  received(bytes: Buffer): void;
  /** The connection is gone, or the server has ended the session. */
  ended(): void;
  /** Bytes that have arrived and are not read. */
  readonly unreadBytes: number;
}

/** Opens a link. Rejects when there was no connection: then nothing was sent. */
export type OpenLink = (user: LinkUser) => Promise<Link> | Link;

import type { Connection, Statement } from '../../sql/engine.ts';
import type { ReadConnection, ReadUser } from '../reads/read-connection.ts';
import type { LentWrite, WriteUser } from '../writes/write-connection.ts';
import type { SharedConnections } from './shared-connections.ts';

/** Runs plain statements of one session on the SQL connections that all sessions of its database share. */
export class LentConnections {
  readonly #shared: SharedConnections;
  readonly #user: ReadUser & WriteUser;
  /** The client may have read a newer schema on a read connection than its own connection knows. */
  #readElsewhere = false;
  #write: LentWrite | undefined;

  constructor(shared: SharedConnections, user: ReadUser & WriteUser) {
    this.#shared = shared;
    this.#user = user;
  }

  /**
   * Lends a read connection with the statement of exactly this text. Call `OpenDatabase.endShared` after the statement. Undefined: the
   * statement must run on the session's own connection. @throws DqliteError when the text cannot be compiled
   */
  takeReader(text: string): ReadConnection | undefined {
    const { customized, autocommit } = this.#user.connection;
    // The session's settings, temporary tables or open transaction may give the text another meaning.
    if (customized || !autocommit) return undefined;
    this.#readElsewhere = true;
    return this.#shared.reads.take(this.#user, text);
  }

  /**
   * Call it after `OpenDatabase.begin`. Returns the statement to run and to give to `OpenDatabase.end`: `own`, or the same one on the
   * write connection.
   */
  takeWriter(own: Statement): Statement {
    this.#write = this.#shared.write.lend(this.#user, own);
    return this.#write?.statement ?? own;
  }

  /** The connection of the statement that `takeWriter` has returned. */
  get writer(): Connection {
    return this.#write?.connection ?? this.#user.connection;
  }

  /** Gives the write connection back, if this session has it. */
  giveBackWriter(): void {
    const write = this.#write;
    this.#write = undefined;
    if (write !== undefined) this.#shared.write.giveBack(write);
  }

  /** Call it before PREPARE compiles a statement: the compiler must know every schema that the client has seen. */
  catchUp(): void {
    if (this.#readElsewhere) this.#user.connection.catchUp();
    this.#readElsewhere = false;
  }
}

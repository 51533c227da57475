import { DqliteError } from '../../../base/errors.ts';
import type { Index, ServerId, Term } from '../../../base/ids.ts';
import { anySignal } from '../../../base/signals.ts';
import type { Leader } from '../../../gateway/ports/cluster-view.ts';
import type { Consensus } from '../../../gateway/ports/consensus.ts';
import type { EntryName } from '../../../protocol/log.ts';
import { ClientError } from '../../../wire/client-error.ts';
import { Connection } from '../../../wire/connection.ts';
import type { Dial } from '../../../wire/socket.ts';

export interface NewestEntryDependencies {
  readonly consensus: Pick<Consensus, 'latest'>;
  /** Connects to other servers. */
  readonly dial: Dial;
  /** Aborted when this server stops. */
  readonly signal: AbortSignal;
}

/** The timeout for connecting to the leader. */
const connectMs = 1000;
/**
 * How long to wait before asking a leader for its latest entry again, after it has rejected that
 * request as unsupported, as a C dqlite server does.
 */
const refusedMs = 10_000;
const maxResponseBytes = 64 * 1024;

/** Asks the leader for its latest entry, over a persistent connection. */
export class NewestEntryQueries {
  readonly #deps: NewestEntryDependencies;
  #link: { readonly leader: ServerId; readonly connection: Connection; busy: boolean } | undefined;

  #refusal: { readonly leader: ServerId; readonly until: number } | undefined;

  constructor(deps: NewestEntryDependencies) {
    this.#deps = deps;
    deps.signal.addEventListener('abort', () => this.#link?.connection.close());
  }

  /**
   * Resolves to the leader's latest entry. A new call cancels the previous one if that is still
   * pending.
   * @param after makes the leader wait briefly for an entry after this index. If 0, the leader
   * responds immediately.
   * @throws DqliteError `notLeader`
   */
  async ask(after = 0): Promise<EntryName> {
    const { leader } = this.#deps.consensus.latest;
    if (leader === undefined || this.#hasRefused(leader)) throw DqliteError.of('notLeader');
    try {
      const link = await this.#linkTo(leader);
      link.busy = true;
      const response = await link.connection.ask({ kind: 'newestEntry', after }, 'entry');
      link.busy = false;
      return { index: response.index as Index, term: response.term as Term };
    } catch (error) {
      this.#link?.connection.close();
      this.#link = undefined;
      if (!(error instanceof ClientError)) throw error;
      if (error.code === 'refused' || error.code === 'protocol') {
        this.#refusal = { leader: leader.id, until: performance.now() + refusedMs };
      }
      throw DqliteError.of('notLeader');
    }
  }

  /**
   * Fails the pending request if it was sent to a leader that has since stopped responding and been
   * replaced.
   */
  leaveSilentLeader(): void {
    const link = this.#link;
    if (link?.leader === this.#deps.consensus.latest.silentLeader) link?.connection.close();
  }

  #hasRefused({ id }: Leader): boolean {
    return this.#refusal?.leader === id && performance.now() < this.#refusal.until;
  }

  async #linkTo({ address, id }: Leader) {
    const { dial, signal } = this.#deps;
    const present = this.#link;
    if (present?.leader === id && !present.busy && !present.connection.closed) return present;
    present?.connection.close();
    const ended = anySignal([signal, AbortSignal.timeout(connectMs)]);
    const connection = await Connection.open(address, ended, dial, maxResponseBytes);
    this.#link = { leader: id, connection, busy: false };
    return this.#link;
  }
}

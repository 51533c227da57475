import { isIP } from 'node:net';
import { hostOf, isLocal, parseAddress, withPort } from '../../../base/address.ts';
import type { Timer } from '../../../base/clock.ts';
import type { Logger } from '../../../base/logger.ts';
import type { Config } from '../../../settings/config.ts';
import type { Resolver } from '../../../wire/dialing/resolver.ts';

/** The delays of further lookups after a member may have moved, because DNS caches lag. */
const followUpsMs = [2000, 10_000, 60_000, 600_000];

export interface MemberNamesDependencies {
  readonly config: Pick<Config, 'cluster' | 'join' | 'listen'>;
  /** This server's address, and the IP address and port on which it listens. */
  readonly address: string;
  readonly listen: string;
  readonly resolver: Resolver;
  readonly logger: Logger;
  /** Passes an answer on to the Raft thread, which has its own resolver. */
  readonly share: (host: string, ips: readonly string[]) => void;
}

/**
 * Resolves the members' names before they are needed. Followers first connect to each other during
 * an election, which must not depend on DNS.
 */
export class MemberNames {
  readonly #deps: MemberNamesDependencies;
  /** The hosts of the members and of the listed servers, each with a function that unsubscribes. */
  readonly #hosts = new Map<string, () => void>();
  #followUps: Timer[] = [];
  #hasWarned = false;
  #isClosed = false;

  constructor(deps: MemberNamesDependencies) {
    this.#deps = deps;
    deps.resolver.onAnswer = deps.share;
    this.follow([]);
  }

  /** The advice to give if a name makes this server listen on loopback while other servers are elsewhere. */
  get loopbackAdvice(): string | undefined {
    const { address, config, listen, resolver } = this.#deps;
    const name = hostOf(config.listen ?? address);
    const bound = parseAddress(listen);
    if (name === undefined || isIP(name) !== 0 || !isLocal(listen)) return undefined;
    // An explicit --listen localhost means that a proxy accepts the connections.
    if (bound === undefined || 'path' in bound || isLocal(config.listen ?? '')) return undefined;
    const remote = [...this.#hosts.keys()]
      .filter((host) => host !== name)
      .flatMap((host) => (isIP(host) === 0 ? resolver.known(host) : [host]))
      .filter((ip) => !isLocal(withPort(ip, bound.port)));
    if (remote.length === 0) return undefined;
    const any = withPort(remote.some((ip) => isIP(ip) === 4) ? '0.0.0.0' : '::', bound.port);
    return `${name} resolves to the loopback address ${bound.host} on its own machine, so the other servers cannot reach it: restart it with --listen ${any}, or correct its /etc/hosts`;
  }

  /** Call this with the members' addresses whenever the membership or the leader changes. */
  follow(members: readonly string[]): void {
    if (this.#isClosed) return;
    const { config, resolver, share } = this.#deps;
    const before = new Set(this.#hosts.keys());
    const addresses = [...members, ...(config.join ?? config.cluster ?? [])];
    this.#forget();
    for (const host of new Set(addresses.flatMap((address) => hostOf(address) ?? []))) {
      if (!before.has(host) && resolver.known(host).length > 0) share(host, resolver.known(host));
      resolver.refresh(host);
      this.#hosts.set(
        host,
        resolver.listen(host, () => this.#warnOfLoopback()),
      );
    }
    this.#warnOfLoopback();
    this.refresh();
  }

  /** Call this when a peer connects, which it does after each restart, perhaps from a new place. */
  refresh(): void {
    const { resolver } = this.#deps;
    const names = [...this.#hosts.keys()].filter((host) => isIP(host) === 0);
    if (names.length === 0) return;
    const lookUp = (): void => {
      for (const name of names) resolver.refresh(name);
    };
    lookUp();
    for (const timer of this.#followUps) timer.cancel();
    this.#followUps = followUpsMs.map((delayMs) => resolver.clock.after(delayMs, lookUp));
  }

  close(): void {
    this.#isClosed = true;
    this.#deps.resolver.onAnswer = undefined;
    this.#forget();
  }

  #forget(): void {
    for (const timer of this.#followUps) timer.cancel();
    for (const stopListening of this.#hosts.values()) stopListening();
    this.#hosts.clear();
  }

  #warnOfLoopback(): void {
    const advice = this.#hasWarned ? undefined : this.loopbackAdvice;
    if (advice === undefined) return;
    this.#hasWarned = true;
    this.#deps.logger.warn({}, advice);
  }
}

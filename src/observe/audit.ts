import { LRUCache } from 'lru-cache';
import type { Logger } from '../base/logger.ts';

/** The events of the audit trail, which are documented in `docs/reference/security.md`. */
const auditEvents = [
  'connected',
  'refused',
  'locked out',
  'client interrupted',
  'cluster changed',
  'database changed',
  'database dropped',
  'database erased',
  'database replaced',
  'tokens revoked',
  'access changed',
  'certificates changed',
  'server invited',
  'certificate issued',
] as const;

export type AuditEventName = (typeof auditEvents)[number];

/** The rate limit for audit lines. After a flood, the next line reports how many were dropped. */
const maxLinesPerSecond = 100;
/** The events that no flood may hide. Each costs a commit, which bounds their rate. */
const neverOmitted: readonly AuditEventName[] = [
  'database dropped',
  'database erased',
  'database replaced',
  'tokens revoked',
];

/** A reconnecting client is logged at most once in this period. */
const seenMs = 3_600_000;
/** The maximum number of recently seen clients to remember. */
const maxSeen = 10_000;

/**
 * The audit trail, which records connections, rejected clients, killed statements, and changes to
 * members, permissions and certificates. Each event is a log line with the event's name in the
 * `audit` field. No field may contain a password, a key or a parameter value.
 */
export class Audit {
  readonly #logger: Logger;
  readonly #counts = new Map<AuditEventName, number>(auditEvents.map((name) => [name, 0]));
  /** When each client was last logged, keyed by name and address. */
  readonly #seen = new LRUCache<string, number>({ max: maxSeen });
  #secondBeganAt = 0;
  #lines = 0;
  #omitted = 0;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /**
   * The number of occurrences of each event since startup, including those that weren't logged.
   * Used for metrics.
   */
  get counts(): ReadonlyMap<AuditEventName, number> {
    return this.#counts;
  }

  /**
   * Records a connection. Many clients reconnect constantly, so each combination of name and
   * address is logged only once per hour.
   */
  connected(client: {
    readonly name: string;
    readonly proof: string;
    readonly client: string;
  }): void {
    const who = `${client.name} ${client.client.replace(/:\d+$/, '')}`;
    const now = performance.now();
    if (now - (this.#seen.get(who) ?? Number.NEGATIVE_INFINITY) < seenMs) {
      this.#count('connected');
      return;
    }
    this.#seen.set(who, now);
    this.record('connected', client);
  }

  record(event: AuditEventName, fields: { readonly [field: string]: unknown }): void {
    this.#count(event);
    const now = performance.now();
    if (now - this.#secondBeganAt > 1000) {
      this.#secondBeganAt = now;
      this.#lines = 0;
    }
    if (++this.#lines > maxLinesPerSecond && !neverOmitted.includes(event)) {
      this.#omitted++;
      return;
    }
    const omitted = this.#omitted === 0 ? {} : { omitted: this.#omitted };
    this.#omitted = 0;
    this.#logger.info({ audit: event, ...fields, ...omitted }, event);
  }

  #count(event: AuditEventName): void {
    this.#counts.set(event, (this.#counts.get(event) ?? 0) + 1);
  }
}

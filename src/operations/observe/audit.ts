import type { Logger } from '../../base/logger.ts';

/** What the audit trail tells. `docs/security.md` explains the lines. */
const auditEvents = [
  'connected',
  'refused',
  'locked out',
  'client interrupted',
  'cluster changed',
  'database changed',
  'access changed',
  'certificates changed',
  'server invited',
  'certificate issued',
] as const;

export type AuditEventName = (typeof auditEvents)[number];

/** Lines in one second. After a flood, the next line says how many are missing. */
const MAX_LINES_PER_SECOND = 100;

/** After this time a client that connects again has another line. */
const SEEN_MS = 3_600_000;
/** How many clients are remembered for this. */
const MAX_SEEN = 10_000;

/**
 * The audit trail: who has connected, what was refused, who has ended the statement of another, who has changed
 * members, access or certificates. Each event is a line
 * of the log whose field `audit` is its name. No field may hold a password, a key or a parameter.
 */
export class Audit {
  readonly #logger: Logger;
  readonly #counts = new Map<AuditEventName, number>(auditEvents.map((name) => [name, 0]));
  /** When clients had their last line, by name and address. */
  readonly #seen = new Map<string, number>();
  #secondBeganAt = 0;
  #lines = 0;
  #omitted = 0;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /** How often each event has happened since the start, also without a line. For metrics. */
  get counts(): ReadonlyMap<AuditEventName, number> {
    return this.#counts;
  }

  /** A client has connected. Many connect again and again: each name has one line in an hour for each address. */
  connected(client: {
    readonly name: string;
    readonly proof: string;
    readonly client: string;
  }): void {
    const who = `${client.name} ${client.client.replace(/:\d+$/, '')}`;
    const now = performance.now();
    if (now - (this.#seen.get(who) ?? Number.NEGATIVE_INFINITY) < SEEN_MS) {
      this.#count('connected');
      return;
    }
    if (this.#seen.size >= MAX_SEEN) this.#seen.clear();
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
    if (++this.#lines > MAX_LINES_PER_SECOND) {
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

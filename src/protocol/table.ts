import { assert } from '../base/assert.ts';
import type { Random } from '../base/random.ts';
import type { Kind } from './kinds.ts';
import { Reader, type Writer, wordBytes } from './words.ts';

/**
 * The schema number that marks a message as one of dqlited's protocol extensions. (The schema
 * number is a field in the message header that selects a variant of the message.) C servers use
 * only small numbers, and reject this one with "unrecognized schema version".
 */
export const extensionSchema = 128;

/**
 * The definition of one message. Its TypeScript type, encoder, decoder, random test samples and
 * documentation are all derived from it.
 */
export interface Row {
  /** The type code in the message header. */
  readonly type: number;
  /** The schema numbers to which this definition applies. */
  readonly schemas: readonly number[];
  /** The description shown in docs/wire-protocol.md. */
  readonly doc: string;
  // biome-ignore lint/suspicious/noExplicitAny: a row may hold fields of any kind
  readonly fields: { readonly [field: string]: Kind<any> };
}

type ValueOf<K> = K extends Kind<infer T> ? T : never;
type FieldsOf<R extends Row> = { readonly [F in keyof R['fields']]: ValueOf<R['fields'][F]> };
/**
 * A message object has a `schema` property only if its definition, `R`, allows several schema
 * numbers.
 */
type SchemaOf<R extends Row> = R['schemas'] extends readonly [number]
  ? unknown
  : { readonly schema: R['schemas'][number] };

/**
 * The type of the message object that row `N` of table `T` describes, such as
 * `{ kind: 'open', filename: string, … }`.
 */
export type MessageOf<T, N extends keyof T> = T[N] extends Row
  ? { readonly kind: N } & SchemaOf<T[N]> & FieldsOf<T[N]>
  : never;

/** The union of all message types in a table, discriminated by `kind`, which is the row's name. */
export type AnyMessageOf<T> = { [N in keyof T]: MessageOf<T, N> }[keyof T];

/** Encodes and decodes the messages of one table. */
export interface Codec<M extends { readonly kind: PropertyKey }> {
  /** Writes a client protocol message, including its header. */
  write(to: Writer, message: M): void;
  /** Writes a message without its header. */
  writeBody(to: Writer, message: M): void;
  /** Returns the type code for a kind of message. */
  typeOf(kind: M['kind']): number;
  /** Returns true if the table defines a message with this type code. */
  hasType(type: number): boolean;
  /**
   * Decodes a message body. Returns undefined if the type and schema are not in the table. Trailing
   * words are ignored. Binary fields are views into `body`, not copies.
   * @throws WireError if the body is malformed
   * @throws DqliteError if a value is not allowed
   */
  decode(type: number, schema: number, body: Buffer): M | undefined;
  /** Like `decode`, but takes a reader, so the caller can inspect any trailing bytes. */
  read(type: number, schema: number, from: Reader): M | undefined;
  /** Returns a random message, for tests. */
  sample(kind: M['kind'], random: Random): M;
  /** Renders the table as Markdown for docs/wire-protocol.md. */
  describe(): string;
}

/** The definition of one message (a `Row`), prepared for fast encoding and decoding. */
interface Plan {
  readonly kind: string;
  readonly row: Row;
  readonly fields: readonly { readonly name: string; readonly kind: Kind<unknown> }[];
}

/** Creates the codec for a table of messages. */
export function codecOf<const T extends Record<string, Row>>(table: T): Codec<AnyMessageOf<T>> {
  type M = AnyMessageOf<T> & { readonly kind: keyof T & string };
  const byKind = new Map<string, Plan>();
  const byTag = new Map<number, Plan>();
  const types = new Set<number>();
  for (const [kind, row] of Object.entries(table)) {
    const fields = Object.entries(row.fields).map(([name, kind]) => ({ name, kind }));
    const plan = { kind, row, fields };
    byKind.set(kind, plan);
    types.add(row.type);
    for (const schema of row.schemas) {
      assert(!byTag.has(tagOf(row.type, schema)), `two rows for ${row.type}/${schema}`);
      byTag.set(tagOf(row.type, schema), plan);
    }
  }
  const planOf = (kind: PropertyKey): Plan => {
    const plan = byKind.get(kind as string);
    assert(plan !== undefined, 'the table has this kind of message');
    return plan;
  };
  const read = (type: number, schema: number, from: Reader): M | undefined => {
    const plan = byTag.get(tagOf(type, schema));
    return plan === undefined ? undefined : (readFields(plan, schema, from) as M);
  };
  return {
    write(to, message) {
      const plan = planOf((message as M).kind);
      const fields = message as Record<string, unknown>;
      const schema = schemaOf(plan, fields);
      const start = to.length;
      startMessage(to, plan.row.type, schema);
      writeFields(to, plan, schema, fields);
      endMessage(to, start);
    },
    writeBody(to, message) {
      const plan = planOf((message as M).kind);
      const fields = message as Record<string, unknown>;
      writeFields(to, plan, schemaOf(plan, fields), fields);
    },
    typeOf: (kind) => planOf(kind).row.type,
    hasType: (type) => types.has(type),
    decode: (type, schema, body) => read(type, schema, new Reader(body)),
    read,
    sample: (kind, random) => sampleMessage(planOf(kind), random) as M,
    describe: () => describeTable(table),
  };
}

function tagOf(type: number, schema: number): number {
  return type * 256 + schema;
}

function schemaOf({ row }: Plan, message: Record<string, unknown>): number {
  return row.schemas.length > 1 ? (message.schema as number) : (row.schemas[0] ?? 0);
}

function writeFields(
  to: Writer,
  plan: Plan,
  schema: number,
  message: Record<string, unknown>,
): void {
  for (const { kind, name } of plan.fields) kind.write(to, message[name], schema);
}

function readFields(plan: Plan, schema: number, from: Reader): Record<string, unknown> {
  const message: Record<string, unknown> = { kind: plan.kind };
  if (plan.row.schemas.length > 1) message.schema = schema;
  for (const { kind, name } of plan.fields) message[name] = kind.read(from, schema);
  return message;
}

function sampleMessage(plan: Plan, random: Random): Record<string, unknown> {
  const { schemas } = plan.row;
  const schema = schemas[random.int(0, schemas.length - 1)] ?? 0;
  const message: Record<string, unknown> = { kind: plan.kind };
  if (schemas.length > 1) message.schema = schema;
  for (const { kind, name } of plan.fields) message[name] = kind.sample(random, schema);
  return message;
}

/** Writes a message header. The caller must later call `endMessage` to fill in the length. */
export function startMessage(to: Writer, type: number, schema: number): void {
  const at = to.take(wordBytes);
  to.bytes.writeUInt32LE(0, at);
  to.bytes.writeUInt32LE(type | (schema << 8), at + 4);
}

/**
 * Finishes a message by patching its length into the header. `start` is the value of
 * `Writer.length` before `startMessage`.
 */
export function endMessage(to: Writer, start: number): void {
  const bodyBytes = to.length - start - wordBytes;
  assert(bodyBytes % wordBytes === 0, 'a message is a whole number of words');
  to.patchUint32(start, bodyBytes / wordBytes);
}

function describeTable(table: Record<string, Row>): string {
  const withSchemas = Object.values(table).some(({ schemas }) => schemas.some((n) => n > 0));
  const lines = Object.entries(table).map(([kind, { type, schemas, doc, fields }]) => {
    const body = Object.entries(fields).map(([field, { name }]) => `${name} ${field}`);
    const cells = [`\`${kind}\``, body.join('; '), doc];
    if (withSchemas) cells.unshift(schemas.join(', '));
    return `| ${[type, ...cells].join(' | ')} |`;
  });
  const heads = ['type', ...(withSchemas ? ['schema'] : []), 'message', 'body', 'meaning'];
  return [`| ${heads.join(' | ')} |`, `|${'---|'.repeat(heads.length)}`, ...lines].join('\n');
}

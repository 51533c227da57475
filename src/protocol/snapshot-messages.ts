import type { Index, Term } from '../base/ids.ts';
import { decodeConfiguration, encodeConfiguration } from './configuration.ts';
import { blob, count64, nameText, uint64 } from './kinds.ts';
import type { Configuration } from './log.ts';
import type { AnyMessageOf } from './table.ts';

/** The most pages in one `pageHashes`: each has one bit in the answer. */
export const pagesInChunk = 64;

/** The length of the hash of a page. */
export const pageHashBytes = 16;

/** The messages by which a follower gets only the pages of a snapshot that it lacks. C servers do not have them. */
export const snapshotRows = {
  offerSnapshot: {
    type: 101,
    schemas: [0],
    doc: 'Begins a snapshot, like installSnapshot, for a follower that compares pages (see CONNECT). The answers repeat `offer`.',
    fields: {
      term: count64,
      lastIndex: count64,
      lastTerm: count64,
      configurationIndex: count64,
      configuration: blob,
      dataSize: count64,
      offer: count64,
    },
  },
  pageHashes: {
    type: 102,
    schemas: [0],
    doc: 'The next chunk of the snapshot: the bytes `before`, then at most 64 pages of a database. `hashes` has 16 bytes for each page: the beginning of its SHA-256.',
    fields: {
      term: count64,
      chunk: count64,
      before: blob,
      database: nameText,
      first: count64,
      hashes: blob,
    },
  },
  lackingPages: {
    type: 103,
    schemas: [0],
    doc: 'The follower answers pageHashes. Bit n of `lacking` is 1 if it does not have page n of the chunk.',
    fields: { term: count64, offer: count64, chunk: count64, lacking: uint64 },
  },
  pageContents: {
    type: 104,
    schemas: [0],
    doc: 'The pages that the follower lacks, in their order. It follows each lackingPages that is not 0.',
    fields: { term: count64, chunk: count64, contents: blob },
  },
  endSnapshot: {
    type: 105,
    schemas: [0],
    doc: 'The snapshot is complete. `checksum` is the XXH64 of its content.',
    fields: { term: count64, checksum: uint64 },
  },
} as const;

type SnapshotRow = AnyMessageOf<typeof snapshotRows>;

/** The header of a snapshot. The next `dataSize` bytes on the connection are the snapshot itself. */
export interface InstallSnapshotHeader {
  readonly kind: 'installSnapshot';
  readonly term: Term;
  /** The last entry that the snapshot covers. */
  readonly lastIndex: Index;
  readonly lastTerm: Term;
  /** The entry that holds `configuration`. */
  readonly configurationIndex: Index;
  readonly configuration: Configuration;
  readonly dataSize: number;
}

/** The leader begins a snapshot. `PageHashes`, `PageContents` and `EndSnapshot` follow. */
export interface OfferSnapshot extends Omit<InstallSnapshotHeader, 'kind'> {
  readonly kind: 'offerSnapshot';
  /** Tells the answers apart from those to an earlier offer. */
  readonly offer: number;
}

type With<K extends SnapshotRow['kind']> = Omit<Extract<SnapshotRow, { kind: K }>, 'term'> & {
  readonly term: Term;
};

/** Says which pages come next in the snapshot. */
export type PageHashes = With<'pageHashes'>;
/** The follower says which of them it lacks. */
export type LackingPages = With<'lackingPages'>;
/**
 * A `lackingPages` with this number in `offer` is a keepalive. No real offer has the number, so
 * older leaders ignore the message.
 */
export const keepaliveOffer = 0;
/** The pages that the follower lacks. */
export type PageContents = With<'pageContents'>;
/** Everything was sent. */
export type EndSnapshot = With<'endSnapshot'>;

/** A message about the pages of a snapshot. */
export type SnapshotMessage =
  OfferSnapshot | PageHashes | LackingPages | PageContents | EndSnapshot;

/** The message in a header. */
export function snapshotMessageOf(header: SnapshotRow): SnapshotMessage {
  if (header.kind !== 'offerSnapshot') return header as SnapshotMessage;
  return {
    ...header,
    term: header.term as Term,
    lastIndex: header.lastIndex as Index,
    lastTerm: header.lastTerm as Term,
    configurationIndex: header.configurationIndex as Index,
    configuration: decodeConfiguration(header.configuration),
  };
}

/** The inverse of `snapshotMessageOf`. */
export function snapshotRowOf(message: SnapshotMessage): SnapshotRow {
  if (message.kind !== 'offerSnapshot') return message;
  return { ...message, configuration: encodeConfiguration(message.configuration) };
}

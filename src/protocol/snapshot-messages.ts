import type { Index, Term } from '../base/ids.ts';
import { decodeConfiguration, encodeConfiguration } from './configuration.ts';
import { blob, count64, nameText, uint64 } from './kinds.ts';
import type { Configuration } from './log.ts';
import type { AnyMessageOf } from './table.ts';

/**
 * The maximum number of pages per `pageHashes` message. The response is a 64-bit mask with one bit
 * per page.
 */
export const pagesInChunk = 64;

/** The size of a page hash. */
export const pageHashBytes = 16;

/**
 * The messages for incremental snapshot transfer, in which a follower receives only the pages that
 * it is missing. C servers do not support them.
 */
export const snapshotRows = {
  offerSnapshot: {
    type: 101,
    schemas: [0],
    doc: "Starts a snapshot transfer, like `installSnapshot`, to a follower that compares pages (see CONNECT). The follower's responses echo `offer`.",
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
    doc: 'Describes the next chunk of the snapshot, which consists of the bytes in `before` followed by up to 64 pages of one database. `hashes` holds the first 16 bytes of the SHA-256 of each page.',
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
    doc: "The follower's response to `pageHashes`. Bit n of `lacking` is set if the follower does not have page n of the chunk.",
    fields: { term: count64, offer: count64, chunk: count64, lacking: uint64 },
  },
  pageContents: {
    type: 104,
    schemas: [0],
    doc: 'The pages that the follower lacks, in order. The leader sends one for every `lackingPages` in which `lacking` is not 0.',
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

/**
 * The header of a snapshot. The next `dataSize` bytes on the connection are the snapshot itself.
 */
export interface InstallSnapshotHeader {
  readonly kind: 'installSnapshot';
  readonly term: Term;
  /** The index of the last entry that the snapshot covers. */
  readonly lastIndex: Index;
  readonly lastTerm: Term;
  /** The index of the entry that holds `configuration`. */
  readonly configurationIndex: Index;
  readonly configuration: Configuration;
  readonly dataSize: number;
}

/**
 * Starts an incremental snapshot transfer. The leader then sends `PageHashes`, `PageContents` and
 * `EndSnapshot`.
 */
export interface OfferSnapshot extends Omit<InstallSnapshotHeader, 'kind'> {
  readonly kind: 'offerSnapshot';
  /** Identifies this offer, so that stale responses to an earlier one can be recognized. */
  readonly offer: number;
}

type With<K extends SnapshotRow['kind']> = Omit<Extract<SnapshotRow, { kind: K }>, 'term'> & {
  readonly term: Term;
};

/** The hashes of the next chunk of pages in the snapshot. */
export type PageHashes = With<'pageHashes'>;
/** The follower's response to `PageHashes`, listing the pages that it is missing. */
export type LackingPages = With<'lackingPages'>;
/**
 * A follower sends a keepalive as a `lackingPages` message whose `offer` field has this value. No
 * real snapshot offer uses the number, so leaders that do not support keepalives ignore the
 * message.
 */
export const keepaliveOffer = 0;
/** The contents of the pages that the follower is missing. */
export type PageContents = With<'pageContents'>;
/** Marks the end of the transfer. */
export type EndSnapshot = With<'endSnapshot'>;

/** Any message of an incremental snapshot transfer. */
export type SnapshotMessage =
  OfferSnapshot | PageHashes | LackingPages | PageContents | EndSnapshot;

/** Converts a decoded header to a message. */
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

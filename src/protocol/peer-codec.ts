import { assert } from '../base/assert.ts';
import { WireError } from '../base/errors.ts';
import type { Index, ServerId, Term } from '../base/ids.ts';
import { decodeConfiguration, encodeConfiguration } from './configuration.ts';
import { blob, count64, type Kind, listOf, optional, text, uint32, uint64 } from './kinds.ts';
import type { Entry } from './log.ts';
import type {
  AppendEntries,
  AppendEntriesResult,
  RequestVote,
  Standing,
  WirePeerMessage,
} from './peer-messages.ts';
import { snapshotMessageOf, snapshotRowOf, snapshotRows } from './snapshot-messages.ts';
import { type AnyMessageOf, codecOf } from './table.ts';
import { Reader, Writer, wordBytes } from './words.ts';

/**
 * A peer message has three parts: a *preamble* with the type and header length, a *header* with the
 * fields, and a *payload* with entry data or a snapshot. Most messages have no payload.
 */
export const peerPreambleBytes = 2 * wordBytes;

/** The maximum size of a header. */
export const maxPeerHeaderBytes = 4 * 1024 * 1024;

/** The maximum total size of the entries in one message. It does not apply to snapshots. */
export const maxPeerPayloadBytes = 500 * 1024 * 1024;

/** The metadata of an entry, which is sent in the header. The entry's data is in the payload. */
interface EntryHead {
  readonly term: number;
  readonly type: Entry['type'];
  readonly sizeBytes: number;
}

/** The codes of the entry types, both on the wire and on disk. */
export const entryTypeNumbers: { readonly [type in Entry['type']]: number } = {
  command: 1,
  barrier: 2,
  change: 3,
};

const entryTypes = Object.keys(entryTypeNumbers) as Entry['type'][];

/** Returns the entry type with this code, or undefined if the code is unknown. */
export function entryTypeOf(value: number): Entry['type'] | undefined {
  return entryTypes.find((type) => entryTypeNumbers[type] === value);
}

const entryHead: Kind<EntryHead> = {
  name: '{ uint64 term; uint8 type; 3 bytes of any content; uint32 size }',
  write(to, { term, type, sizeBytes }) {
    count64.write(to, term, 0);
    const at = to.take(wordBytes);
    to.bytes.writeUInt32LE(entryTypeNumbers[type], at);
    to.bytes.writeUInt32LE(sizeBytes, at + 4);
  },
  read(from) {
    const term = count64.read(from, 0);
    const at = from.take(wordBytes);
    const type = entryTypeOf(from.bytes[at] ?? 0);
    if (type === undefined) throw new WireError(`unknown entry type ${from.bytes[at]}`);
    const sizeBytes = from.bytes.readUInt32LE(at + 4);
    if (sizeBytes === 0 || sizeBytes % wordBytes !== 0) {
      throw new WireError(`an entry of ${sizeBytes} bytes is not allowed`);
    }
    return { term, type, sizeBytes };
  },
  sample: (random) => ({
    term: random.int(1, 1000),
    type: entryTypes[random.int(0, entryTypes.length - 1)] ?? 'command',
    sizeBytes: wordBytes * random.int(1, 100),
  }),
};

/**
 * The leader's round number (see `AppendEntries.round`) is sent in a word that C servers do not use
 * and may fill with garbage. This magic number in the upper 16 bits indicates that the lower 48
 * bits hold a valid round number.
 */
const roundMagic = 0x6471;
/** The bit of the round field that encodes `AppendEntries.hasShortLease`. */
const shortLeaseMark = 2 ** 47;
/**
 * In the round field of a response, the bit that a request uses for `shortLeaseMark` encodes
 * `hasReaders` instead.
 */
const hasReadersMark = shortLeaseMark;
/**
 * `AppendEntries.timeoutStep` is stored in bits 44 to 46 of the round field, just below
 * `shortLeaseMark`.
 */
const timeoutStepUnit = 2 ** 44;
/** Encodes `AppendEntries.wantsStanding`. */
const wantsStandingMark = 2 ** 43;
const maxRound = 2 ** 48 - 1;
/**
 * A follower signals that its disk is full by adding this value to the round number in its
 * response. The addition carries into the upper 16 bits of the word, which then hold `roundMagic` +
 * 1 instead of `roundMagic`.
 */
const lacksSpaceMark = 2 ** 48;

/** The round field of AppendEntries. */
const roundWord = numberWithMagic(maxRound);
/** The round field of the response, which may include `hasReadersMark` and `lacksSpaceMark`. */
const responseWord = numberWithMagic(lacksSpaceMark + maxRound);

/**
 * Returns the encoding for a number of at most `largest`, sent in a word whose upper 16 bits are
 * tagged with `roundMagic`. An untagged word decodes as 0. Every AppendEntries has such a word, so
 * for speed it is handled as two 32-bit halves rather than as a BigInt.
 */
function numberWithMagic(largest: number): Kind<number> {
  const max = Math.floor(largest / 0x1_0000_0000);
  return {
    name: 'uint64',
    write(to, value) {
      assert(value >= 0 && value <= largest, 'a round has 48 bits');
      const at = to.take(wordBytes);
      const high = value === 0 ? 0 : roundMagic * 0x1_0000 + Math.floor(value / 0x1_0000_0000);
      to.bytes.writeUInt32LE(value % 0x1_0000_0000, at);
      to.bytes.writeUInt32LE(high, at + 4);
    },
    read(from) {
      const at = from.take(wordBytes);
      const high = from.bytes.readUInt32LE(at + 4) - roundMagic * 0x1_0000;
      return high < 0 || high > max ? 0 : high * 0x1_0000_0000 + from.bytes.readUInt32LE(at);
    },
    sample: (random) => random.int(0, largest),
  };
}

const standingWord: Kind<Standing> = {
  name: '{ uint32 promise; uint32 nonce }',
  write(to, { promiseMs, admissionNonce }) {
    uint32.write(to, promiseMs, 0);
    uint32.write(to, admissionNonce, 0);
  },
  read: (from) => ({ promiseMs: uint32.read(from, 0), admissionNonce: uint32.read(from, 0) }),
  sample: (random) => ({ promiseMs: random.int(0, 1000), admissionNonce: random.int(0, 1000) }),
};

/** Wraps a field that follows the optional round. Samples omit it, since they may lack the round. */
function afterRound<T>(kind: Kind<T>): Kind<T | undefined> {
  return { ...optional(kind), sample: () => undefined };
}

/** The header layouts of the peer messages. */
export const peerTable = {
  requestVote: {
    type: 3,
    schemas: [0],
    doc: 'A candidate asks for a vote. Flags: 1 = the leader requested this election, 2 = pre-vote, 4 = the term [skips ahead](design/consensus.md#two-histories) by a random amount, as it does after a restart. The upper 32 bits hold the number of a [leader probe](#leader-probes), or 0. Old C servers send no flags.',
    fields: {
      term: count64,
      candidate: uint64,
      lastIndex: count64,
      lastTerm: count64,
      flags: optional(uint64),
    },
  },
  requestVoteResult: {
    type: 4,
    schemas: [0],
    doc: 'Answers RequestVote. `granted` is 1 or 0. Flags: 1 = this answers a pre-vote, 2 = the sender would grant its vote but awaits [admission](#promises-and-admission), and the upper 32 bits hold its nonce. Otherwise, if the sender is not the leader, the upper 32 bits echo the number of the leader probe. C servers send 0 there.',
    fields: { term: count64, granted: uint64, flags: optional(uint64) },
  },
  appendEntries: {
    type: 1,
    schemas: [0],
    doc: 'The leader sends entries, whose data follows the header. A message without entries is a heartbeat. `tail` holds the [round](#rounds); C servers send arbitrary bytes. `admits` is [negotiated](#promises-and-admission).',
    fields: {
      term: count64,
      prevIndex: count64,
      prevTerm: count64,
      leaderCommit: count64,
      entries: listOf(entryHead),
      tail: optional(roundWord),
      admits: afterRound(count64),
    },
  },
  appendEntriesResult: {
    type: 2,
    schemas: [0],
    doc: 'Answers AppendEntries and InstallSnapshot. `rejected` is 0 on success, and otherwise the index that was rejected. `features` holds the [round](#rounds); C servers do not use it. `standing` is [negotiated](#promises-and-admission).',
    fields: {
      term: count64,
      rejected: count64,
      lastIndex: count64,
      features: optional(responseWord),
      standing: afterRound(standingWord),
    },
  },
  installSnapshot: {
    type: 5,
    schemas: [0],
    doc: 'The leader replaces the whole state of a follower. The snapshot follows the header and has `dataSize` bytes. The last word has no meaning and may be missing.',
    fields: {
      term: count64,
      lastIndex: count64,
      lastTerm: count64,
      configurationIndex: count64,
      configuration: blob,
      dataSize: count64,
      tail: optional(uint64),
    },
  },
  timeoutNow: {
    type: 6,
    schemas: [0],
    doc: 'The leader asks a follower to start an election at once, to transfer leadership.',
    fields: { term: count64, lastIndex: count64, lastTerm: count64 },
  },
  ...snapshotRows,
  memory: {
    type: 106,
    schemas: [0],
    doc: "Updates the `memory` field of CONNECT with how far each member's log has come. It is sent only to a server whose own CONNECT had one.",
    fields: { memory: text },
  },
} as const;

type PeerHeader = AnyMessageOf<typeof peerTable>;

/** The codec for peer message headers. */
export const peerHeaders = codecOf(peerTable);

const voteFlags = { disruptLeader: 1n, preVote: 2n, skipsTerms: 4n };
const voteResultFlags = { preVote: 1n, consents: 2n };
/**
 * The upper 32 bits of the vote flags hold `RequestVote.inquiry`, the id with which a candidate
 * asks whether the receiver is the leader. A receiver that is not the leader echoes it in the same
 * bits, as `RequestVoteResult.denial`.
 */
const inquiryShift = 32n;

/**
 * Encodes a message as a list of buffers. The first holds the preamble and header. For
 * AppendEntries, the data of each entry follows without being copied. For InstallSnapshot, the
 * caller must send the snapshot itself.
 */
export function encodePeerMessage(message: WirePeerMessage): Buffer[] {
  const header = headerOf(message);
  const to = new Writer();
  const at = to.take(peerPreambleBytes);
  to.bytes.fill(0, at, at + peerPreambleBytes);
  peerHeaders.writeBody(to, header);
  // Fill in the preamble. Use `patchUint32`, whose positions are relative to the start of the
  // message, because the offset `at` is stale if the writer has reallocated its buffer.
  to.patchUint32(0, peerHeaders.typeOf(header.kind));
  to.patchUint32(wordBytes, to.length - peerPreambleBytes);
  const pieces = [to.takeBytes()];
  if (message.kind === 'appendEntries') {
    for (const { data } of message.entries) pieces.push(data);
  }
  return pieces;
}

export interface DecodedPeerHeader {
  readonly header: PeerHeader;
  /** The total size of the entry data that follows the header. */
  readonly payloadBytes: number;
}

/**
 * Decodes the header of a message.
 * @param type the lower 16 bits of the first word of the preamble
 * @throws WireError if the header is malformed
 */
export function decodePeerHeader(type: number, bytes: Buffer): DecodedPeerHeader {
  const from = new Reader(bytes);
  const header = peerHeaders.read(type, 0, from);
  if (header === undefined) throw new WireError(`unknown peer message type ${type}`);
  if (from.remaining > 0) {
    throw new WireError(`${header.kind} has ${from.remaining} bytes too many in its header`);
  }
  let payloadBytes = 0;
  if (header.kind === 'appendEntries') {
    for (const { sizeBytes } of header.entries) payloadBytes += sizeBytes;
  }
  if (payloadBytes > maxPeerPayloadBytes) {
    throw new WireError(`entries of ${payloadBytes} bytes in one message are not allowed`);
  }
  return { header, payloadBytes };
}

/** Assembles a message from its header and payload. The entry data is not copied. */
export function messageOf(header: PeerHeader, payload: Buffer): WirePeerMessage {
  switch (header.kind) {
    case 'requestVote':
      return requestVoteOf(header);
    case 'requestVoteResult':
      return {
        kind: 'requestVoteResult',
        term: header.term as Term,
        granted: header.granted !== 0n,
        preVote: hasFlag(header.flags, voteResultFlags.preVote),
        ...(hasFlag(header.flags, voteResultFlags.consents)
          ? { denial: 0, consent: inquiryIn(header.flags) }
          : { denial: inquiryIn(header.flags) }),
      };
    case 'memory':
      return header;
    case 'appendEntries':
      return appendEntriesOf(header, payload);
    case 'appendEntriesResult':
      return appendEntriesResultOf(header);
    case 'installSnapshot':
      return {
        kind: 'installSnapshot',
        term: header.term as Term,
        lastIndex: header.lastIndex as Index,
        lastTerm: header.lastTerm as Term,
        configurationIndex: header.configurationIndex as Index,
        configuration: decodeConfiguration(header.configuration),
        dataSize: header.dataSize,
      };
    case 'timeoutNow':
      return {
        kind: 'timeoutNow',
        term: header.term as Term,
        lastIndex: header.lastIndex as Index,
        lastTerm: header.lastTerm as Term,
      };
    default:
      return snapshotMessageOf(header);
  }
}

type Writable<T> = { -readonly [K in keyof T]: T[K] };
type HeaderOf<K extends PeerHeader['kind']> = Extract<PeerHeader, { kind: K }>;

function requestVoteOf(header: HeaderOf<'requestVote'>): RequestVote {
  if (header.candidate === 0n) throw new WireError('the candidate has the id 0');
  return {
    kind: 'requestVote',
    term: header.term as Term,
    candidate: header.candidate as ServerId,
    lastIndex: header.lastIndex as Index,
    lastTerm: header.lastTerm as Term,
    disruptLeader: hasFlag(header.flags, voteFlags.disruptLeader),
    preVote: hasFlag(header.flags, voteFlags.preVote),
    inquiry: inquiryIn(header.flags),
    ...(hasFlag(header.flags, voteFlags.skipsTerms) && { skipsTerms: true }),
  };
}

function appendEntriesOf(header: HeaderOf<'appendEntries'>, payload: Buffer): AppendEntries {
  const tail = header.tail ?? 0;
  let at = 0;
  const entries = header.entries.map(({ term, type, sizeBytes }, i): Entry => {
    const data = payload.subarray(at, at + sizeBytes);
    at += sizeBytes;
    const index = (header.prevIndex + 1 + i) as Index;
    return { index, term: term as Term, type, data };
  });
  const message: Writable<AppendEntries> = {
    kind: 'appendEntries',
    term: header.term as Term,
    prevIndex: header.prevIndex as Index,
    prevTerm: header.prevTerm as Term,
    leaderCommit: header.leaderCommit as Index,
    entries,
    round: tail % wantsStandingMark,
    hasShortLease: tail >= shortLeaseMark,
    timeoutStep: Math.floor((tail % shortLeaseMark) / timeoutStepUnit),
  };
  if (tail % timeoutStepUnit >= wantsStandingMark) message.wantsStanding = true;
  if (header.admits !== undefined) message.admits = header.admits;
  return message;
}

function appendEntriesResultOf(header: HeaderOf<'appendEntriesResult'>): AppendEntriesResult {
  const { features = 0, standing } = header;
  const message: Writable<AppendEntriesResult> = {
    kind: 'appendEntriesResult',
    term: header.term as Term,
    rejected: header.rejected as Index,
    lastIndex: header.lastIndex as Index,
    round: features % wantsStandingMark,
    lacksSpace: features >= lacksSpaceMark,
    hasReaders: features % lacksSpaceMark >= hasReadersMark,
  };
  if (standing !== undefined) message.standing = standing;
  return message;
}

function headerOf(message: WirePeerMessage): PeerHeader {
  switch (message.kind) {
    case 'requestVote': {
      const disruptLeader = message.disruptLeader ? voteFlags.disruptLeader : 0n;
      const preVote = message.preVote ? voteFlags.preVote : 0n;
      const inquiry = BigInt(message.inquiry) << inquiryShift;
      const skipsTerms = message.skipsTerms ? voteFlags.skipsTerms : 0n;
      return { ...message, flags: disruptLeader | preVote | skipsTerms | inquiry };
    }
    case 'requestVoteResult': {
      const preVote = message.preVote ? voteResultFlags.preVote : 0n;
      const consents = message.consent === undefined ? 0n : voteResultFlags.consents;
      const number = BigInt(message.consent ?? message.denial) << inquiryShift;
      return { ...message, granted: message.granted ? 1n : 0n, flags: preVote | consents | number };
    }
    case 'appendEntries':
      return appendEntriesHeaderOf(message);
    case 'appendEntriesResult': {
      const { kind, term, rejected, lastIndex, round, lacksSpace, hasReaders } = message;
      return {
        kind,
        term,
        rejected,
        lastIndex,
        features: round + (lacksSpace ? lacksSpaceMark : 0) + (hasReaders ? hasReadersMark : 0),
        standing: message.standing,
      };
    }
    case 'installSnapshot':
      return {
        ...message,
        configuration: encodeConfiguration(message.configuration),
        tail: undefined,
      };
    case 'timeoutNow':
    case 'memory':
      return message;
    default:
      return snapshotRowOf(message);
  }
}

/**
 * Copies the fields explicitly, because object spread is slow in V8 and this runs for every
 * AppendEntries.
 */
function appendEntriesHeaderOf(message: AppendEntries): HeaderOf<'appendEntries'> {
  const { kind, term, prevIndex, prevTerm, leaderCommit, hasShortLease, round } = message;
  const entries = message.entries.map(({ term, type, data }) => {
    assert(data.length > 0 && data.length % wordBytes === 0, 'entries are whole words');
    return { term, type, sizeBytes: data.length };
  });
  return {
    kind,
    term,
    prevIndex,
    prevTerm,
    leaderCommit,
    entries,
    tail:
      round +
      message.timeoutStep * timeoutStepUnit +
      (hasShortLease ? shortLeaseMark : 0) +
      (message.wantsStanding ? wantsStandingMark : 0),
    admits: message.admits,
  };
}

function inquiryIn(flags = 0n): number {
  return Number(flags >> inquiryShift);
}

function hasFlag(flags: bigint | undefined, flag: bigint): boolean {
  return flags !== undefined && (flags & flag) !== 0n;
}

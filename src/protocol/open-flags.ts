interface OpenFlagRow {
  /**
   * The flag's zero-based bit position. Bits below 32 are not available, because old clients may
   * pass the flags of `sqlite3_open_v2` in them.
   */
  readonly bit: number;
  /** The description shown in docs/wire-protocol.md. */
  readonly doc: string;
}

/**
 * The flags that a client can set in an OPEN request. C servers and older versions of dqlited
 * ignore them.
 */
const openFlagTable = {
  plainValues: {
    bit: 32,
    doc: 'The type of a value in a row depends only on its storage class (types 1 to 5), and not on the declared type of its column.',
  },
  describedRows: {
    bit: 33,
    doc: 'The server sends rows as `describedRows` and failures as `locatedFailure`. Values have the same types as with `plainValues`, plus type 12.',
  },
  readsAnywhere: {
    bit: 34,
    doc: 'A follower also opens the database and serves reads. A read sees every write that was acknowledged before the read began. All other requests are rejected with error 10250.',
  },
  toldState: {
    bit: 35,
    doc: "When the session's counts or settings have changed, the server sends `sessionState` before `ran`, `statementDetails` or `locatedFailure`. This flag requires `describedRows`.",
  },
  batches: {
    bit: 36,
    doc: 'Asks whether the server supports `batch`, and has no other effect.',
  },
  replaces: {
    bit: 37,
    doc: 'The server first closes the database that the connection has open, which rolls back its transaction and discards its statements, settings and temporary tables.',
  },
  administers: {
    bit: 40,
    doc: "The database's settings `access` (which blocks reads or writes) and `statement-timeout` do not bind this session, nor does `max-size` bound its temporary tables, provided that the client may change those settings. The `dqlited` commands set this flag.",
  },
  adHoc: {
    bit: 41,
    doc: 'Together with `administers`, exempts the session only from the `access` setting. `dqlited sql` sets this flag.',
  },
} as const satisfies Record<string, OpenFlagRow>;

/** The flags as bit masks. Combine them with `|`. */
export const openFlag = {
  plainValues: 1n << BigInt(openFlagTable.plainValues.bit),
  describedRows: 1n << BigInt(openFlagTable.describedRows.bit),
  readsAnywhere: 1n << BigInt(openFlagTable.readsAnywhere.bit),
  toldState: 1n << BigInt(openFlagTable.toldState.bit),
  replaces: 1n << BigInt(openFlagTable.replaces.bit),
  administers: 1n << BigInt(openFlagTable.administers.bit),
  adHoc: 1n << BigInt(openFlagTable.adHoc.bit),
  batches: 1n << BigInt(openFlagTable.batches.bit),
} as const;

/**
 * The bits of the `described` field in the OPEN response. They tell the client which of its flags
 * the server honors, and how large a batch may be.
 */
export const supportedFlag = {
  describedRows: 1,
  toldState: 2,
  batches: 4,
  largeMessages: 8,
  /** The server supports PARK, and honors `replaces` even if it refuses the OPEN. */
  pooling: 16,
} as const;

/** Every server accepts a message of this size. */
export const smallMessageBytes = 64 * 1024;
/** A server that reports `largeMessages` accepts a message of this size. */
export const largeMessageBytes = 2 * 1024 ** 2;

/** Renders the flags as a Markdown table for docs/wire-protocol.md. */
export function describeOpenFlags(): string {
  const lines = Object.entries(openFlagTable).map(
    ([name, { bit, doc }]) => `| ${bit} | \`${name}\` | ${doc} |`,
  );
  return ['| bit | flag | meaning |', '|---|---|---|', ...lines].join('\n');
}

interface OpenFlagRow {
  /** The number of the bit, from 0. Old clients may set bits below 32: these are the flags of `sqlite3_open_v2`. */
  readonly bit: number;
  /** Printed into docs/wire-protocol.md. */
  readonly doc: string;
}

/** The flags that a client can set in the request OPEN. C servers and older versions of dqlited ignore them. */
const openFlagTable = {
  plainValues: {
    bit: 32,
    doc: 'The type of a value in a row depends only on its storage class (types 1 to 5), and not on the declared type of its column.',
  },
  describedRows: {
    bit: 33,
    doc: 'Rows are answered with `describedRows`, and failures with `locatedFailure`. Values have the types of `plainValues`, and also the type 12.',
  },
  readsAnywhere: {
    bit: 34,
    doc: 'A server that follows opens the database, too, and answers reads. A read sees every write that was acknowledged before the read began. Everything else is refused with error 10250.',
  },
  toldState: {
    bit: 35,
    doc: 'When the counts or the settings of the session have changed, the message `sessionState` comes before `ran`, `statementDetails` and `locatedFailure`. Only together with `describedRows`.',
  },
} as const satisfies Record<string, OpenFlagRow>;

/** The flags as numbers. Combine them with `|`. */
export const openFlag = {
  plainValues: 1n << BigInt(openFlagTable.plainValues.bit),
  describedRows: 1n << BigInt(openFlagTable.describedRows.bit),
  readsAnywhere: 1n << BigInt(openFlagTable.readsAnywhere.bit),
  toldState: 1n << BigInt(openFlagTable.toldState.bit),
} as const;

/** The bits of `described` in the answer to OPEN: the flags that the server heeds. */
export const heededFlag = { describedRows: 1, toldState: 2 } as const;

/** The flags as a Markdown table, for docs/wire-protocol.md. */
export function describeOpenFlags(): string {
  const lines = Object.entries(openFlagTable).map(
    ([name, { bit, doc }]) => `| ${bit} | \`${name}\` | ${doc} |`,
  );
  return ['| bit | flag | meaning |', '|---|---|---|', ...lines].join('\n');
}

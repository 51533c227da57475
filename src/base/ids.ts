declare const brand: unique symbol;
type Branded<T, Name> = T & { readonly [brand]: Name };

/**
 * The position of an entry in the log. The first entry has index 1; 0 means "before the first
 * entry".
 */
export type Index = Branded<number, 'Index'>;

/**
 * A Raft term, during which there is at most one leader. Terms increase monotonically (Raft paper,
 * section 5.1).
 */
export type Term = Branded<number, 'Term'>;

/** The permanent id of a server, a non-zero 64-bit integer. */
export type ServerId = Branded<bigint, 'ServerId'>;

/**
 * A time on a monotonic clock, in fractional milliseconds. Instants from different machines are not
 * comparable.
 */
export type Instant = Branded<number, 'Instant'>;

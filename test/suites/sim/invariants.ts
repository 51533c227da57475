/**
 * The invariants that the simulator checks, each with a pattern for the errors that report a
 * violation.
 */
const invariants = {
  'one leader per term': /both lead term/,
  'one vote per term': /votes for \d+ and for/,
  'votes are durable before they count': /sends a vote that is not durable/,
  'entries are durable before they are confirmed': /confirms entries up to/,
  'a majority holds each committed entry': /of \d+ voters hold it/,
  'only entries of the current term commit by counting': /by counting replicas/,
  'leader completeness': /lacks committed entry/,
  'log matching': /two logs differ/,
  'committed entries never change': /removes the committed entry|was committed$/m,
  'entries are applied in order': /applies \d+ after|which its log does not hold/,
  'proposals commit in order, and only in their own term': /a proposal that is not the next one/,
  'committed entries can be applied': /cannot be applied/,
  'a restart keeps the vote': /lost its vote|term and vote are lost/,
  'a restart keeps the snapshot': /lost its snapshot/,
  'a restart keeps the log': /lost entries:|and no server wrote it|^StorageError/,
  'snapshots match the log': /has other members than its log|a snapshot of \d+\/\d+/,
  'no snapshot is taken during a restore': /takes a snapshot during a restore/,
  'the members are those of the log': /uses members/,
  'one membership change at a time': /while change \d+ is not committed/,
  'a membership change waits for the barrier': /nothing of term \d+ is committed/,
  'a leader appends nothing after a handover': /after it told another server to take over/,
  'a removed leader appends nothing': /after its own removal or demotion/,
  'no election during a lease': /is elected while \d+ has a lease/,
  'reads are not stale':
    /a read on \d+ .*(misses|sees entries)|which was replaced before|has a lease and applied/,
  linearizability: /is not linearizable/,
  'all servers have the same state': /the state of \d+ differs/,
  'acknowledged writes are kept': /is not in the journal|write \d+ is lost|has lost acknowledged/,
  'refused writes leave no trace': /was refused,? and is/,
  'writes happen once': /executed twice|in the journal twice/,
  'one holder per exclusive lease': /both hold the lease/,
  'only the holder of an exclusive lease writes':
    /the counter is read as|after its successor started/,
  'at most one cluster forms': /two clusters:/,
  'all servers join one cluster': /not in one cluster/,
  'only an outdated directory is taken for one': /is wrongly taken for/,
  'clusters stay apart': /of the other cluster/,
  'the cluster recovers after the last fault': /after the last fault/,
  'a transfer ends at its target': /does not end there/,
  'a majority serves clients in time': /does not complete within/,
  'concurrent transactions keep their rule': /not true any more|has the bookings/,
} as const;

export type Invariant = keyof typeof invariants;

/** Returns the invariant whose violation `error` reports, or undefined for any other error. */
export function invariantOf(error: unknown): Invariant | undefined {
  const text = String(error);
  return (Object.keys(invariants) as Invariant[]).find((name) => invariants[name].test(text));
}

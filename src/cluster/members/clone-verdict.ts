import type { Report } from '../../protocol/report.ts';
import { majority } from '../../raft/quorum.ts';

/** An entry of a member list. */
interface Entry {
  readonly id: bigint;
  readonly address: string;
  readonly role: string;
}

/** What a process that accepts connections has said about itself. */
export interface Sighting {
  /** Undefined for a C server, and for a process that does not respond. */
  readonly report?: Report | undefined;
  /** Undefined for a process that does not respond. */
  readonly members?: readonly Entry[] | undefined;
}

/** What a server knows when it checks whether it is a clone. */
export interface CloneInquiry {
  readonly self: Pick<Report, 'address' | 'cluster' | 'id' | 'run'>;
  /** The members according to the data directory. */
  readonly recorded: readonly Entry[];
  /**
   * Whether this server is about to announce a new address. If not, a different address in
   * `recorded` is just the name under which an operator has added it.
   */
  readonly isMoving: boolean;
  /** The addresses in --cluster or --join. */
  readonly listed: readonly string[];
  /** Queries an address. Resolves to undefined if no server can be reached there. */
  readonly look: (address: string) => Promise<Sighting | undefined>;
}

/** Whether a server may take part in its cluster. `unsure` means that it must check again. */
export type CloneVerdict =
  | { readonly kind: 'genuine' }
  | { readonly kind: 'clone'; readonly original: string }
  | { readonly kind: 'unsure'; readonly because: string };

/** Returns the address that the data directory records for this server, if it now has another. */
export function formerAddress({
  recorded,
  self,
}: Pick<CloneInquiry, 'recorded' | 'self'>): string | undefined {
  return recorded.find(({ address, id }) => id === self.id && address !== self.address)?.address;
}

/**
 * Tells a server that has moved from a clone, which runs on a copy of another server's data
 * directory. Of two processes with one id, the original is the one that responds at the address
 * that the members have for that id.
 */
export async function cloneVerdict(inquiry: CloneInquiry): Promise<CloneVerdict> {
  const { listed, look, recorded, self } = inquiry;
  const seen = new Map<string, Sighting | undefined>();
  const visit = (addresses: readonly string[]) =>
    Promise.all(
      [...new Set(addresses)]
        .filter((address) => !seen.has(address))
        .map(async (address) => seen.set(address, ofSameCluster(self, await look(address)))),
    );
  await visit([self.address, ...recorded.map(({ address }) => address), ...listed]);
  // The original may have moved since the copy was made. A server without a leader is not asked,
  // because its member list may be older than this server's.
  const current = [...seen.values()].flatMap((one) => (one?.report?.leader && one.members) ?? []);
  const known = current.filter(({ id }) => id === self.id).map(({ address }) => address);
  const former = formerAddress(inquiry);
  const elsewhere = known.includes(self.address) ? [] : known.concat(former ?? []);
  await visit(elsewhere);
  const original = [self.address, ...elsewhere].find((at) => isTwin(self, seen.get(at)));
  if (original !== undefined) return { kind: 'clone', original };
  if (!inquiry.isMoving || former === undefined || known.includes(self.address))
    return { kind: 'genuine' };
  const because = doubtAboutAddress(former, seen.get(former)) ?? doubtAboutList(inquiry, seen);
  return because === undefined ? { kind: 'genuine' } : { kind: 'unsure', because };
}

/**
 * Returns whether another member reaches a different process at this server's address. This reveals
 * a clone that resolves its original's name to itself, and so cannot see the original.
 * @param reportVia asks the member at an address for the report of the server with this id
 */
export function hasNamesake(
  self: CloneInquiry['self'],
  members: readonly string[],
  reportVia: (member: string) => Promise<Report>,
): Promise<boolean> {
  const sightings = members
    .filter((address) => address !== self.address)
    .map(async (member) => {
      const report = await reportVia(member);
      if (report.address === self.address && isTwin(self, ofSameCluster(self, { report })))
        return true;
      throw new Error(`${member} sees no other process`);
    });
  return Promise.any(sightings).catch(() => false);
}

/** Drops a sighting of this very process, of a server without data, or of another cluster. */
function ofSameCluster(self: CloneInquiry['self'], found?: Sighting): Sighting | undefined {
  if (found?.report === undefined) return found;
  const { cluster, run, state } = found.report;
  const isForeign = cluster !== undefined && cluster !== (self.cluster ?? cluster);
  return run === self.run || state !== 'member' || isForeign ? undefined : found;
}

function isTwin({ cluster, id }: CloneInquiry['self'], found?: Sighting): boolean {
  const report = found?.report;
  return report?.id === id && report.cluster === cluster && report.isClone !== true;
}

/** A process at the former address that does not give its id may be the original. */
function doubtAboutAddress(former: string, found?: Sighting): string | undefined {
  if (found === undefined || found.report !== undefined) return undefined;
  const what = found.members === undefined ? 'not responding' : 'does not give its ID';
  return `server ID already in use: a process at ${former} is listening but ${what}: stop it first`;
}

/**
 * The original may merely be restarting, so its silence proves nothing. The list shows what the
 * operator meant: a server that has moved is given the addresses of its cluster, and a clone those
 * of the other clones.
 */
function doubtAboutList(
  { listed, recorded, self }: CloneInquiry,
  seen: ReadonlyMap<string, Sighting | undefined>,
): string | undefined {
  const others = recorded.filter(({ id }) => id !== self.id);
  const unmoved = others.filter(({ address, id }) => {
    const { members, report } = seen.get(address) ?? {};
    return members !== undefined && (report?.id ?? id) === id && report?.isClone !== true;
  });
  const members = [...others, ...unmoved.flatMap((one) => seen.get(one.address)?.members ?? [])];
  const targets = listed.filter((address) => address !== self.address);
  const reports = targets.flatMap((address) => seen.get(address)?.report ?? []);
  const named = [...targets, ...reports.map(({ address }) => address)];
  if (members.some(({ address, id }) => id !== self.id && named.includes(address)))
    return undefined;
  const advice = 'If it is a clone, stop it and run `dqlited recover --new-archive`';
  // A majority may move and list only itself. A list with a silent entry does not show that,
  // because the entry may be the clone of a member that is still running.
  const moved = [self, ...reports].filter(({ id }) => !unmoved.some((one) => one.id === id));
  const voters = recorded.filter(({ role }) => role === 'voter');
  const votes = voters.filter(({ id }) => moved.some((one) => one.id === id)).length;
  const hasMajorityMoved = moved.length > targets.length && votes >= majority(voters.length);
  if (unmoved.length > 0 && !hasMajorityMoved) {
    const addresses = unmoved.map(({ address }) => address).join(',');
    return `it has a new address, and its cluster is running at ${addresses}. If this server has moved, add ${addresses} to its --cluster or --join. ${advice}`;
  }
  const clone = reports.find(({ isClone }) => isClone);
  if (clone !== undefined) {
    return `it has a new address, and lists ${clone.address}, which is a clone. If this server has moved, stop that one. ${advice}`;
  }
  const isFound = targets.some((address) => seen.get(address)?.members !== undefined);
  // A founder may list only itself, in which case the others have to find it.
  if (isFound || targets.length === 0 || !others.some(({ role }) => role === 'voter'))
    return undefined;
  return `it has a new address, and no other member responds at the addresses in --cluster or --join. If this server has moved, start the others. ${advice}`;
}

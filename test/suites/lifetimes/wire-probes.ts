import { BatchWriter } from '../../../src/protocol/batch.ts';
import { maxPagesPerRequest } from '../../../src/protocol/page-access.ts';
import { noParameters } from '../../../src/protocol/parameters.ts';
import { type Request, requestTable } from '../../../src/protocol/requests.ts';
import type { Response } from '../../../src/protocol/responses.ts';
import { ClientError } from '../../../src/wire/client-error.ts';
import { textOf } from './markers.ts';
import { type Probe, probesOf, reasons, type Traits } from './probe.ts';
import { exchange, openRequest } from './sessions.ts';
import { selectContents } from './sql.ts';

type Kind = keyof typeof requestTable;
/** Sends a request whose fields have the usual values, except for those that are given. */
type Send = (kind: Kind, fields?: object) => Promise<Response[]>;

interface Entry extends Traits {
  /** Sends the request, after those that it depends on. */
  readonly talk?: (send: Send, kind: Kind) => Promise<unknown>;
}

/** The usual values of fields. A request that has no other fields gets a generic probe. */
const usualFields = (filename: string) => ({
  database: 0n,
  filename,
  format: 0n,
  parameters: noParameters,
  sql: Buffer.from(selectContents),
  unused: 0n,
});

const withFields = (fields: object): Entry => ({ talk: (send, kind) => send(kind, fields) });
const prepared: Entry = {
  async talk(send, kind) {
    await send('prepare');
    await send(kind, { database: 0, statement: 0 });
  },
};
const forServers = { askers: ['server', 'owner', 'former owner'] } as const;
const steps = new BatchWriter();
steps.add(selectContents, []);

const logsIn = 'it says who the client is, and returns no data';
const writesPages = 'it is part of a write by `dqlited run`, and returns no pages';
const changesLease = 'it changes a lease, and returns no data';

const requests: Partial<Record<Kind, Entry | string>> = {
  open: { talk: async () => {} },
  client: withFields({ id: 1n }),
  newestEntry: withFields({ after: 0 }),
  accept: withFields({ maxStalenessMs: 0, atLeast: 0 }),
  setCounts: withFields({ changes: 0n, totalChanges: 0n, lastInsertRowid: 0n }),
  inspect: { shows: 'name' },
  exec: prepared,
  query: { ...prepared, shows: 'row' },
  finalize: prepared,
  querySql: { shows: 'row' },
  run: { shows: 'row' },
  batch: { ...withFields({ maxBytes: 1 << 20, following: 0, ...steps.finish() }), shows: 'row' },
  dump: { shows: 'row' },
  checkedDump: { shows: 'row' },
  list: withFields({ format: 3n }),
  listPage: withFields({ format: 3n, limit: 1000, after: '' }),
  cluster: withFields({ format: 1n }),
  logs: withFields({ format: 1n }),
  usage: withFields({ query: '{}' }),
  addUsage: 'it adds to totals, and returns no data',
  sendUsage: forServers,
  flushArchive: withFields({ forwarded: 0n }),
  describeMember: withFields({ id: 1n }),
  inquireMember: { ...withFields({ id: 1n }), ...forServers },
  inquire: { ...withFields({ proposal: '' }), ...forServers },
  statistics: { ...withFields({ resets: 0n }), ...forServers, shows: 'name' },
  // Members have equal pages and feeds, including what is free or deleted.
  page: { ...withFields({ number: 1 }), ...forServers, shows: 'name', allowance: 'deleted rows' },
  changes: {
    ...withFields({ format: 2n, history: '', index: 1, segment: 0, offset: 0 }),
    ...forServers,
    allowance: 'deleted rows',
  },
  readPages: {
    shows: 'row',
    async talk(send) {
      const [pinned] = await send('pinPages');
      const pageCount = pinned.kind === 'pinned' ? pinned.pageCount : 1;
      for (let first = 1; first <= pageCount; first += maxPagesPerRequest) {
        await send('readPages', {
          first,
          count: Math.min(maxPagesPerRequest, pageCount + 1 - first),
        });
      }
    },
  },
  resumePages: {
    async talk(send) {
      const [pinned] = await send('pinPages');
      if (pinned.kind !== 'pinned') return;
      await send('resumePages', { writer: 0n, version: pinned.version });
      await send('readPages', { first: 1, count: 1 });
    },
  },

  load: reasons.isStep,
  manage: reasons.isStep,
  compact: reasons.isStep,
  changeSetting: withFields({ name: 'changes', value: 'on' }),
  backupSnapshot: withFields({ id: '1', acknowledges: 0n, forwarded: 0n }),
  revoke: reasons.removesEvidence,
  ...each(['logIn', 'actFor', 'actForToken', 'relayFor'], logsIn),
  ...each(
    ['lockPages', 'queueForPages', 'unlockPages', 'commitPages', 'commitOutcome'],
    writesPages,
  ),
  ...each(['claimLease', 'renewLease', 'leaveLease', 'revokeLease', 'joinLease'], changesLease),
  ...each(
    ['add', 'join', 'assign', 'forceAssign', 'remove', 'forceRemove'],
    reasons.changesCluster,
  ),
  ...each(['transfer', 'weight', 'weighMember', 'archiveHeartbeat'], reasons.changesCluster),
  connect: 'it starts Raft, which replicates everything',
  endRelay: 'it has no response',
  park: 'it has no response',
};

function each(kinds: readonly Kind[], reason: string): Record<string, string> {
  return Object.fromEntries(kinds.map((kind) => [kind, reason]));
}

function wireProbe(kind: Kind, entry: Entry = {}): Probe {
  return {
    ...entry,
    name: `dqlite ${kind}`,
    async ask({ credential, name, node, site }) {
      const parts: Response[] = [];
      try {
        const connection = await site.connect(node, credential);
        const send: Send = async (kind, fields) => {
          const request = { kind, schema: 0, ...usualFields(name), ...fields } as Request;
          const response = await exchange(connection, request);
          parts.push(...response);
          return response;
        };
        if (credential !== undefined) await send('open', openRequest(name));
        await (entry.talk?.(send, kind) ?? send(kind));
        connection.close();
      } catch (error) {
        // A server may refuse by closing the connection.
        if (!(error instanceof ClientError) || error.code === 'timeout') throw error;
      }
      return textOf(parts);
    },
  };
}

/** Returns a probe for each request of the dqlite protocol. */
export function wireProbes(): Probe[] {
  const isUsual = (kind: Kind) =>
    Object.keys(requestTable[kind].fields).every((field) => field in usualFields(''));
  return probesOf(Object.keys(requestTable) as Kind[], String, requests, (kind, entry?: Entry) =>
    entry !== undefined || isUsual(kind) ? wireProbe(kind, entry) : undefined,
  );
}

import { Gateway } from '../gateway/gateway.ts';
import type { ClusterView } from '../gateway/ports/cluster-view.ts';
import type { SessionLimits } from '../gateway/ports/limits.ts';
import type { FeatureHandlers } from '../gateway/requests/handlers.ts';
import type { SlowStatements } from '../observe/slow-statements.ts';
import { rateLimited } from '../observe/warnings.ts';
import { bridgeHandlers } from '../run/server/handlers.ts';
import { discardMemory } from '../runtime/process/memory-policy/allocator.ts';
import { MemoryReservations } from '../runtime/process/memory-reservations.ts';
import { nodeClock } from '../runtime/process/node-clock.ts';
import { clientPacingBytes } from '../settings/config.ts';
import type { ServerStatistics } from '../statistics/server-statistics.ts';
import { serveStatistics } from '../statistics/statistics-request.ts';
import type { ClusterUsageMeter } from '../usage/cluster-usage-meter.ts';
import { usageHandlers } from '../usage/usage-handlers.ts';
import { type ArchiveService, archiveHandlers } from './archive-requests.ts';
import type { ClusterEntry } from './cluster-entry.ts';
import { type CompactionService, serveCompaction } from './compaction-request.ts';
import type { DaemonDependencies } from './daemon-dependencies.ts';
import { serveFeedPiece } from './feed-request.ts';
import { serveManage } from './manage-request.ts';
import type { Replication } from './replication.ts';
import type { Resources } from './resources.ts';
import { schemaFingerprintOf } from './schema-fingerprint.ts';
import type { StartedSql } from './start-sql.ts';
import { StoredStringsCheck } from './stored-strings.ts';

/** The modules that the gateway needs to execute requests. */
interface GatewayModules {
  readonly resources: Resources;
  readonly replication: Replication;
  readonly sql: StartedSql;
  readonly cluster: ClusterView;
  readonly entry: Pick<ClusterEntry, 'archiveName' | 'clone' | 'clusterName'>;
  readonly limits: SessionLimits;
  readonly slowStatements: SlowStatements;
  readonly statistics: ServerStatistics;
  readonly usageMeter: ClusterUsageMeter;
  readonly archive: ArchiveService;
  readonly compaction: CompactionService;
}

/** Creates the gateway, which executes the requests of all front ends, and attaches the features. */
export function createGateway(deps: DaemonDependencies, modules: GatewayModules): Gateway {
  const { config, logger } = deps;
  const { cluster, entry, limits, replication, resources, slowStatements, sql } = modules;
  const { access, identity } = resources;
  access.enforce(replication.machine.settings);
  new StoredStringsCheck(deps, replication.machine).start();
  const gateway: Gateway = new Gateway({
    handlers: featureHandlers(modules, () => gateway),
    leases: replication.pageServer,
    restQueue: replication.restQueue,
    driversQuoteStrings: config.doubleQuotedStrings,
    schemaFingerprintOf,
    observe: modules.statistics.observe,
    usageMeter: modules.usageMeter,
    machine: replication.machine,
    consensus: replication.raft.consensus,
    clock: nodeClock,
    limits,
    maxSockets: () => resources.descriptors.maxClients,
    clientPacingBytes: clientPacingBytes(config),
    engine: sql.engine,
    // Replacing the engine loses no data, because the database pages live in the `PageStore`, not
    // in SQLite.
    replaceEngine: async (cause) => {
      logger.error({ err: cause }, 'SQLite failed and is being restarted');
      return sql.createEngine();
    },
    sqlThreads: sql.threads,
    server: {
      id: identity.id,
      failureDomain: config.failureDomain,
      clientAddress: config.clientAddress,
      clusterName: () => entry.clusterName,
      lineage: () => entry.archiveName,
      cloneState: () => entry.clone.state,
    },
    cluster,
    onAudit: access.onAudit,
    identify: access.identifyUser,
    logIn: access.logIn,
    identifyGrant: access.identifyGrant,
    servesTokens: access.servesTokens,
    onSlowStatement: (statement, lifetime) => {
      slowStatements.add(statement, lifetime);
      logger.warn({ ...statement }, 'slow statement');
    },
    onDropped: (database, { children, table }) => {
      if (children === undefined) {
        const message = 'a table is being rebuilt: DROP TABLE skipped foreign key actions';
        logger.warn({ database, table }, message);
        return;
      }
      const at = new Date().toISOString();
      const advice =
        config.backupTo === undefined
          ? 'to be able to reverse such a change with `dqlited history` and `dqlited undo`, start every server with --backup-to DIR|URL'
          : `if this was a mistake, find the change with \`dqlited history ${database}\` and revert it with \`dqlited undo ${database} ID\``;
      logger.warn(
        { database, table, children, at, advice },
        'DROP TABLE deleted or changed rows of other tables',
      );
    },
    onSessionBug: (err, database) =>
      logger.error({ err, database }, 'closed a session after an internal error: please report it'),
    onClientMemoryFull: rateLimited((heldBytes) =>
      logger.warn({ heldBytes }, 'client memory is exhausted: see --max-client-memory'),
    ),
    trace: replication.trace,
  });
  const { clientMemory, engine, memoryQueue } = gateway.shared;
  replication.restQueue.onFreed = () => engine.releaseFreeMemory(discardMemory);
  sql.threads.delaysRead = () => clientMemory.delaysRead();
  if (clientMemory.isPaced) {
    const forwarded = new MemoryReservations({
      clock: nodeClock,
      headroomBytes: () => clientMemory.roomForRowsBytes,
      reclaim: () => clientMemory.untilReadsMayStart(),
    });
    memoryQueue.admitForwarded = (bytes) => forwarded.reserve(bytes);
  }
  return gateway;
}

/** The return type makes a request without a handler a compile error. */
function featureHandlers(
  { archive, compaction, replication, statistics, usageMeter }: GatewayModules,
  gateway: () => Gateway,
): FeatureHandlers {
  return {
    ...bridgeHandlers(replication.pageServer),
    ...archiveHandlers(archive),
    ...usageHandlers(usageMeter),
    manage: (session, request) => serveManage(gateway(), session, request),
    compact: (session, request) => serveCompaction(compaction, session, request),
    changes: (session, request) => serveFeedPiece(replication.feeds, session, request),
    statistics: (session, request) => serveStatistics(statistics, session, request),
  };
}

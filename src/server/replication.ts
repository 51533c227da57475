import type { MessagePort } from 'node:worker_threads';
import { archivedEndAfterCrash } from '../admin/offline/archived-end.ts';
import { labelOf } from '../base/missing-sql.ts';
import { RestQueue } from '../base/rest-queue.ts';
import { type StoppableClock, stoppableClock } from '../base/stoppable-clock.ts';
import type { Trace } from '../base/trace.ts';
import { Feeds } from '../changes/feed/feeds.ts';
import { Revisions } from '../changes/pages/revisions.ts';
import {
  contradictionText,
  markContradiction,
  minLastTerm,
} from '../cluster/members/identity/divergence.ts';
import { hasOtherVoters } from '../cluster/members/identity/lost-state.ts';
import { MemberNames } from '../cluster/members/view/member-names.ts';
import { RaftStateTracker } from '../cluster/members/view/raft-state-tracker.ts';
import { RaftThread } from '../cluster/raft-thread/raft-thread.ts';
import { findPage, ownPage } from '../cluster/scrub/lost-pages.ts';
import { Repairs } from '../cluster/scrub/repairs.ts';
import { Scrub } from '../cluster/scrub/scrub.ts';
import { openTrace } from '../observe/trace-writer.ts';
import type { Transition } from '../raft/events.ts';
import { SqlStateMachine } from '../replica/state-machine.ts';
import { PageServer } from '../run/server/page-server.ts';
import { loadNativeAddon } from '../runtime/native/addon.ts';
import { resolver } from '../runtime/native/resolver.ts';
import { nodeClock } from '../runtime/process/node-clock.ts';
import type { Engine } from '../sql/engine.ts';
import { timed } from '../storage/checkpoint/disk-speed.ts';
import { openPageFile } from '../storage/checkpoint/open-page-file.ts';
import { writeCommitNote } from '../storage/directory/commit-note.ts';
import { fastestCrc } from '../storage/disk/fastest-crc.ts';
import { freeSpaceOf } from '../storage/disk/free-space.ts';
import { deltaCodec } from '../storage/log/delta-codec.ts';
import type { PageStore } from '../vfs/page-store.ts';
import { createPageStore } from './create-page-store.ts';
import type { DaemonDependencies } from './daemon-dependencies.ts';
import { machineLimits, peerTlsOptions, raftThreadOptions } from './daemon-options.ts';
import type { Resources } from './resources.ts';
import { archiveChannel, openArchive } from './start-archive.ts';

/** Asking other servers for a page blocks the main thread, so it pauses after a failure. */
const rescuePauseMs = 5000;

/** The database pages, and the Raft modules that replicate them. */
export interface Replication {
  readonly store: PageStore;
  readonly machine: SqlStateMachine;
  readonly machineClock: StoppableClock;
  readonly restQueue: RestQueue;
  readonly feeds: Feeds;
  readonly revisions: Revisions;
  readonly pageServer: PageServer;
  readonly names: MemberNames;
  readonly raft: RaftThread;
  readonly raftState: RaftStateTracker;
  readonly scrub: Scrub;
  readonly trace: Trace;
  /**
   * The port over which the archive thread reads the committed log. Undefined if there is no
   * archive.
   */
  readonly log: MessagePort | undefined;
}

/**
 * Connects the state machine to Raft. Raft reads no files and makes no callbacks until
 * `ClusterEntry` starts it.
 */
export async function createReplication(
  deps: DaemonDependencies,
  resources: Resources,
  currentEngine: () => Engine,
  replaced: readonly string[] = [],
): Promise<Replication> {
  const { config, fatal, logger } = deps;
  const { access, memberDial: dial, directory, disk, identity, tls } = resources;
  const log = archiveChannel(config);
  // The Raft thread selects its disk I/O backend separately. If this thread has ended up with the
  // plain `node` backend, make the Raft thread use it too, rather than retry a backend that has
  // already failed here.
  const diskBackend = disk.backend === 'node' ? 'node' : config.diskBackend;
  const raftOptions = raftThreadOptions({ ...config, diskBackend }, identity, directory.path, {
    isEmbedded: deps.isEmbedded,
    log: log?.port1,
    tls: peerTlsOptions(tls, access),
    minLastTerm: await minLastTerm(directory),
    hasOtherVoters: await hasOtherVoters(directory, identity),
  });
  const { verifiesAll, wasDamaged } = deps;
  if (log !== undefined && !raftOptions.storage.hasOtherVoters) {
    const open = () => openArchive(config, directory);
    const archivedEnd = await archivedEndAfterCrash(disk.disk, directory.path, open);
    if (archivedEnd) await writeCommitNote(directory.path, archivedEnd);
  }
  const storage = {
    ...raftOptions.storage,
    verifiesAll,
    onLoss: wasDamaged ? 'record' : 'refuse',
  } as const;
  const trace = openTrace(raftOptions.trace);
  const store = createPageStore(config, directory.path, fatal);
  const machineClock = stoppableClock(nodeClock);
  const machine = new SqlStateMachine({
    clock: machineClock,
    store,
    openPageFile: async (path) => ({
      ...timed(await openPageFile(disk.disk, directory.path, path, onLostPage), nodeClock),
      rescue,
    }),
    limits: machineLimits(config),
    deltaCodec: deltaCodec(fastestCrc(loadNativeAddon().addon)),
    // Only log the error. The server keeps running, because the cluster may still need its vote and
    // its log.
    onStopped: (reason) => logger.error({ reason }, 'this server no longer serves databases'),
    retryCheckpoint: () => raft.retryCheckpoint(),
    onDeleted: () => raft.wantSnapshot(),
    wallClockMs: () => Date.now(),
    freeDiskBytes: () => freeSpaceOf(directory.path)?.freeBytes,
    trace: trace.sql,
  });
  const revisions = new Revisions(
    machine,
    () => members().filter(({ role }) => role === 'voter').length,
  );
  machine.commits.subscribe(revisions);
  const restQueue = new RestQueue(machineClock);
  const feeds = await Feeds.open({
    restQueue,
    directory: directory.path,
    retention: { keepMs: config.changesKeep, maxBytes: config.changesMaxSize },
    machine,
    schemaQueries: {
      omitsVectors: true,
      // The feed must not assume the order of a collation that an extension has replaced.
      storedKeyOf: (table, sql) =>
        currentEngine()
          .storedKeyOf(table, sql)
          ?.map((field) =>
            replaced.includes(labelOf('collation', field.collation))
              ? { ...field, collation: `replaced ${field.collation}` }
              : field,
          ),
      defaultsOf: (columns) => currentEngine().defaultsOf(columns),
    },
    cluster: async () => (await directory.founding())?.cluster,
    others: () => members().filter(({ id }) => id !== identity.id),
    dial,
    logger,
  });
  const raftState = new RaftStateTracker(identity, directory, logger);
  const raft: RaftThread = new RaftThread(
    { ...raftOptions, storage },
    { machine, onTransition, logger, fatal },
  );
  machine.proposeTo(raft.proposer);
  const members = () => raft.consensus.latest.configuration.servers;
  const scrub = new Scrub({
    directory: directory.path,
    intervalMs: config.scrubInterval,
    missingFiles: () => raft.missingFiles(),
    repairs: new Repairs({
      findPage: async (page) =>
        (await findPage({ dial, members, self: identity.id }, page)) ?? ownPage(machine, page),
      repair: (damage, page) => raft.repair(damage, page),
      logger,
    }),
    clock: nodeClock,
    logger,
  });
  access.changes.add(updatePeerTls);
  tls?.changes.add(updatePeerTls);
  let hasWithdrawn = false;
  let rescuesFrom = 0;
  const names = new MemberNames({
    config,
    address: resources.identity.address,
    listen: resources.listen,
    resolver,
    logger,
    share: (host, ips) => raft.useAddresses(host, ips),
  });
  return {
    store,
    machine,
    machineClock,
    restQueue,
    feeds,
    revisions,
    pageServer: new PageServer(machine, machineClock),
    names,
    raft,
    raftState,
    scrub,
    trace,
    log: log?.port2,
  };

  function onTransition(transition: Transition): void {
    const { configuration, contradiction } = transition;
    const addresses = configuration.servers.map(({ address }) => address);
    access.lockout.exemptMembers(addresses);
    names.follow(addresses);
    raftState.changed(transition);
    deps.onTransition?.(transition);
    if (contradiction === undefined || hasWithdrawn) return;
    hasWithdrawn = true;
    machine.stop(contradictionText(contradiction));
    markContradiction(directory, contradiction).then(deps.onContradiction, fatal);
  }

  function rescue(checksum: number): Uint8Array | undefined {
    if (performance.now() < rescuesFrom) return undefined;
    const page = raft.rescue(checksum);
    if (page === undefined) rescuesFrom = performance.now() + rescuePauseMs;
    else scrub.scanSoon();
    return page;
  }

  function onLostPage(error: unknown): void {
    // The startup has already looked for other copies, and another one would find no more.
    if (raft.damageAtStart.hasLostPages) logger.error({ err: error }, 'a lost page was needed');
    else fatal(error);
  }

  function updatePeerTls(): void {
    const peerTls = peerTlsOptions(tls, access);
    if (peerTls !== undefined) raft.useTls(peerTls);
  }
}

/** Stops the Raft thread and the feeds, and closes the page files. */
export async function stopReplication({
  feeds,
  machineClock,
  names,
  raftState,
  raft,
  store,
}: Replication): Promise<void> {
  names.close();
  await raft.stop();
  await feeds.stop();
  machineClock.stop();
  store.memory.checkpoint?.closeAtEnd();
  await raftState.written();
}

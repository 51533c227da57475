import { readFileSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { importScratchOf } from '../../../src/protocol/internal-files.ts';
import { sqlite } from '../../support/native-sqlite.ts';
import { metricOf } from '../../support/subscriber.ts';
import { suspend } from '../../support/suspend.ts';
import type { Node } from '../../support/test-cluster.ts';
import type { Clients } from './clients.ts';
import { startFollowing } from './command-probes.ts';
import { Erasures } from './erasures.ts';
import { type Content, type Lifetime, names } from './model.ts';
import { checkRestoredCluster } from './restored-cluster.ts';
import { schemaSql } from './sql.ts';
import type { Sweeper } from './sweeper.ts';
import type { World } from './world.ts';
import {
  checkContent,
  type Deletion,
  deleteFew,
  deleteMany,
  insert,
  timeBetweenWrites,
} from './writes.ts';

/** A stall outlasts a command that gives up early, and ends long before another member takes over. */
const stallMs = 8000;

/** Takes seeded steps with three names, and records in the model what each of them should do. */
export class Generator {
  readonly #world: World;
  readonly #clients: Clients;
  readonly #sweeper: Sweeper;
  readonly #erasures: Erasures;
  /** The first deletion of each lifetime. */
  readonly #deletions = new Map<Lifetime, Deletion>();

  /** Each round takes all of these steps, in a random order. */
  readonly #steps: readonly (() => Promise<unknown>)[] = [
    () => this.#rename(),
    () => this.#replaceUnseen(),
    async () => this.#create(await this.#vacantName()),
    () => this.#copy(),
    () => this.#killRenameBeforeDrop(),
    () => this.#eraseRenamed(),
    () => this.#eraseDuringStall(),
    async () => this.#begin(await this.#vacantName(), (lifetime) => this.#import(lifetime)),
    () => this.#restoreAsNew(),
    () => this.#import(this.#any()),
    () => this.#restore(this.#any()),
    () => this.#undo(this.#any()),
    () => this.#reachAcrossDrop(),
    () => this.#vacuum(this.#any()),
    () => this.#transferLeadership(),
    () => this.#killLeader(),
  ];

  constructor(world: World, clients: Clients, sweeper: Sweeper) {
    this.#world = world;
    this.#clients = clients;
    this.#sweeper = sweeper;
    this.#erasures = new Erasures(world);
  }

  /** Runs rounds of steps. The last sweep of each round is at its end. */
  async run(rounds: number, sweepsPerRound: number): Promise<void> {
    const { model, random, site } = this.#world;
    for (const name of names) await this.#create(name);
    const [start, first] = [await timeBetweenWrites(), model.current];
    await Promise.all(names.map((name) => startFollowing(site, name)));
    for (let round = 0; round < rounds; round++) {
      const left = [...this.#steps];
      for (let sweeps = sweepsPerRound; sweeps > 0; sweeps--) {
        for (let count = Math.ceil(left.length / sweeps); count > 0; count--) {
          await left.splice(random.int(0, left.length - 1), 1)[0]();
        }
        await this.#sweep(sweeps + round);
      }
    }
    this.#note('restore each database');
    await this.#erasures.check();
    this.#note('restore the cluster to its start');
    await checkRestoredCluster(this.#world, start, first);
  }

  #note(step: string): void {
    this.#world.steps.push(step);
  }

  /** Asks each member about another name. The costly probes ask about the newest lifetime. */
  async #sweep(firstMember: number): Promise<void> {
    const { model, site } = this.#world;
    for (const name of model.vacantNames) await this.#create(name);
    this.#note('sweep');
    const { nodes } = site.cluster;
    const lifetimes = model.current.reverse();
    // A failover may have removed the earlier ones, which prove that the probes work.
    await this.#clients.leaveTraces(lifetimes[0]);
    await this.#sweeper.sweep(
      lifetimes.map((one, at) => [nodes[(firstMember + at) % nodes.length], one]),
    );
    for (const lifetime of lifetimes) await checkContent(this.#world, lifetime);
    this.#clients.checkSubscriptions();
  }

  #any(): Lifetime {
    return this.#world.pick(this.#world.model.current);
  }

  #otherThan(lifetime: Lifetime): Lifetime {
    return this.#world.pick(this.#world.model.current.filter((one) => one !== lifetime));
  }

  /** Returns a name without a database, and drops one if necessary. */
  async #vacantName(): Promise<string> {
    return this.#world.model.vacantNames[0] ?? this.#drop(this.#any());
  }

  /** Starts a lifetime with `fill`, and gives it one of everything that could outlast it. */
  async #begin(name: string, fill: (lifetime: Lifetime) => Promise<unknown>): Promise<Lifetime> {
    const world = this.#world;
    const lifetime = world.model.begin(name);
    await fill(lifetime);
    lifetime.token = world.site.tokenFor(name);
    await this.#clients.resume(lifetime);
    await this.#clients.subscribe(lifetime);
    const deletion = await deleteFew(world, lifetime);
    this.#deletions.set(lifetime, deletion);
    this.#noteRestorePoint(lifetime, name, deletion.since, deletion.before);
    await deleteMany(world, lifetime);
    for (const table of [lifetime.content.table, ...lifetime.content.common]) {
      await insert(world, lifetime, table);
    }
    await checkContent(world, lifetime);
    return lifetime;
  }

  #noteRestorePoint(lifetime: Lifetime, name: string, at: string, { rows }: Content): void {
    this.#erasures.points.push({ lifetime, name, at, markers: [...rows.keys()] });
  }

  /** Its tables are in the opposite order of the predecessor's, so a stale schema confuses them. */
  #newContent(lifetime: Lifetime): Content {
    return {
      table: lifetime.mark('name'),
      column: lifetime.mark('name'),
      common: lifetime.predecessor?.content.common.toReversed() ?? ['users', 'orders'],
      autoVacuum: this.#world.next('auto_vacuum', [0, 1, 2]),
      rows: new Map([[lifetime.mark('row'), 'users']]),
    };
  }

  #create(name: string): Promise<Lifetime> {
    const world = this.#world;
    return this.#begin(name, async (lifetime) => {
      lifetime.receive(this.#newContent(lifetime));
      this.#note(`create ${lifetime} with auto_vacuum ${lifetime.content.autoVacuum}`);
      await world.next('create', [
        () => world.site.must('database', 'create', name),
        () => world.must({ path: `/v1/namespaces/${name}/create`, body: '' }),
        // The first write creates it.
        async () => {},
      ])();
      await world.sql(lifetime, schemaSql(lifetime.content));
    });
  }

  async #end(lifetime: Lifetime, end: () => Promise<unknown>): Promise<void> {
    await this.#clients.leaveTraces(lifetime);
    await this.#clients.outlast(lifetime, end);
    lifetime.isEnded = true;
  }

  async #drop(lifetime: Lifetime, node?: Node): Promise<string> {
    const world = this.#world;
    const { name } = lifetime;
    this.#note(`drop ${lifetime}`);
    await this.#end(
      lifetime,
      world.next('drop', [
        () => world.site.must('database', 'drop', name, '--yes'),
        () => world.must({ method: 'DELETE', path: `/v1/namespaces/${name}` }, node),
        () => world.sql(lifetime, 'BEGIN IMMEDIATE; PRAGMA delete_database; COMMIT', node),
      ]),
    );
    return name;
  }

  async #copy(): Promise<void> {
    const world = this.#world;
    const name = await this.#vacantName();
    const source = this.#any();
    await this.#begin(name, async (copy) => {
      this.#note(`copy ${source} to ${copy}`);
      copy.receive(source.content);
      await world.pick([
        () => world.site.must('database', 'copy', source.name, name),
        () => world.must({ path: `/v1/namespaces/${source.name}/fork/${name}`, body: '' }),
      ])();
    });
  }

  async #rename(): Promise<void> {
    const name = await this.#vacantName();
    const source = this.#any();
    await this.#renameAfterImport(source, name, (args) => this.#world.site.must(...args));
  }

  async #renameAfterImport(
    source: Lifetime,
    name: string,
    run: (args: string[]) => Promise<unknown>,
  ): Promise<Lifetime> {
    await this.#killImport(source);
    return this.#begin(name, async (renamed) => {
      this.#note(`rename ${source} to ${renamed}`);
      renamed.receive(source.content);
      await this.#end(source, () => run(['database', 'rename', source.name, name]));
    });
  }

  /** Leaves both databases. The first pragma only checks the permission. */
  async #killRenameBeforeDrop(): Promise<void> {
    const name = await this.#vacantName();
    const source = this.#any();
    await this.#begin(name, async (copy) => {
      this.#note(`kill the rename of ${source} to ${copy}`);
      copy.receive(source.content);
      const args = ['database', 'rename', source.name, name];
      await this.#world.site.kill(args, ['delete_database', 'delete_database'], { cuts: true });
    });
  }

  /** Leaves a scratch copy, in which the leader was about to rebuild an index on its own function. */
  async #killImport(lifetime: Lifetime): Promise<void> {
    const { site } = this.#world;
    this.#note(`kill an import into ${lifetime}`);
    const [content, file] = [this.#newContent(lifetime), site.newPath()];
    sqlite(
      file,
      schemaSql(content),
      'CREATE INDEX hashed ON users (lower(value)) WHERE id < 0; PRAGMA writable_schema = ON',
      "UPDATE sqlite_schema SET sql = replace(sql, 'lower', 'sha256')",
    );
    await site.kill(['import', lifetime.name, file, '--yes'], ['REINDEX'], { cuts: true });
    const at = await timeBetweenWrites();
    this.#noteRestorePoint(lifetime, importScratchOf(lifetime.name), at, content);
  }

  /** Erases a database whose rename was killed at its very end, first under its last name alone. */
  async #eraseRenamed(): Promise<void> {
    const { site } = this.#world;
    const first = await this.#create(await this.#vacantName());
    const [name = await this.#drop(this.#otherThan(first))] = this.#world.model.vacantNames;
    const last = await this.#renameAfterImport(first, name, (args) =>
      site.kill(args, ['COMMIT'], { losesAnswer: true }),
    );
    await this.#drop(last);
    this.#note(`erase ${last}, which was ${first}`);
    await site.untilArchived(name);
    const [firstId, lastId] = await this.#erasures.latestIdsOf([first.name, name]);
    const erase = (...args: string[]) =>
      this.#erasures.erase([first, last], [name, '--id', lastId, ...args]);
    const refusal = (await erase()) && (await erase(first.name, '--id', firstId));
    if (refusal !== undefined) throw new Error(`${last} is not erased: ${refusal}`);
    await this.#create(name);
  }

  /** Erases all databases of a name, the last of which comes and goes while the writer is frozen. */
  async #eraseDuringStall(): Promise<void> {
    const world = this.#world;
    const { cluster } = world.site;
    const name = `stalled${world.steps.length}`;
    const passBy = async (node: Node): Promise<Lifetime> => {
      const lifetime = world.model.begin(name);
      lifetime.receive(this.#newContent(lifetime));
      await world.sql(lifetime, schemaSql(lifetime.content), node);
      this.#noteRestorePoint(lifetime, name, await timeBetweenWrites(), lifetime.content);
      await world.must({ method: 'DELETE', path: `/v1/namespaces/${name}` }, node);
      lifetime.isEnded = true;
      return lifetime;
    };
    const archived = await passBy(await cluster.leader());
    await world.site.untilArchived(name);
    const { archive } = await cluster.status(await cluster.leader());
    const writer = cluster.nodes.find(({ address }) => address === archive.writer);
    if (writer === (await cluster.leader())) await this.#transferLeadership();
    const leader = await cluster.leader();
    this.#note(`erase ${name} while member ${writer.id} stalls the archive`);
    suspend(writer.process.processId);
    const lifetimes = [archived, await passBy(leader)];
    const erase = () => this.#erasures.erase(lifetimes, [name, '--all-dropped']);
    const erasing = erase();
    await Promise.race([erasing, pause(stallMs)]);
    process.kill(writer.process.processId, 'SIGCONT');
    const refusal = (await erasing) && (await erase());
    if (refusal !== undefined) throw new Error(`${name} is not erased: ${refusal}`);
    await cluster.untilApplied();
  }

  /** Replaces the content, which does not end the lifetime. */
  async #import(lifetime: Lifetime): Promise<void> {
    const world = this.#world;
    const { name } = lifetime;
    lifetime.receive(this.#newContent(lifetime));
    this.#note(`import into ${lifetime} with auto_vacuum ${lifetime.content.autoVacuum}`);
    const file = world.site.newPath();
    sqlite(file, schemaSql(lifetime.content));
    const path = `/v1/namespaces/${name}/file?replace=true`;
    await world.next('import', [
      () => world.site.must('import', name, file, '--yes'),
      () => world.must({ method: 'PUT', path, body: readFileSync(file) }),
    ])();
  }

  async #vacuum(lifetime: Lifetime): Promise<void> {
    this.#note(`vacuum ${lifetime}, and delete many rows`);
    await this.#world.site.must('database', 'vacuum', lifetime.name);
    await deleteMany(this.#world, lifetime);
  }

  /** Returns the command that gives `name` what `source` had before its first deletion. */
  async #restoreCommand(source: Lifetime, name: string): Promise<string[]> {
    await this.#world.site.untilArchived(name);
    const { since } = this.#deletions.get(source);
    return ['restore', '--at', since, '--database', source.name, '--as', name, '--yes'];
  }

  async #undoCommand({ name }: Lifetime, { since, until }: Deletion): Promise<string[]> {
    const { site } = this.#world;
    await site.untilArchived(name);
    const history = await site.must('history', name, '--since', since, '--until', until, '--json');
    const [, id] = /"id":"([^"]+)".*"deleted":[1-9]/.exec(history) ?? [];
    if (id === undefined) throw new Error(`the history of ${name} lacks a deletion: ${history}`);
    return ['undo', name, id, '--yes'];
  }

  async #restore(lifetime: Lifetime, source = lifetime): Promise<void> {
    this.#note(`restore ${source} as ${lifetime}`);
    await this.#world.site.must(...(await this.#restoreCommand(source, lifetime.name)));
    lifetime.receive(this.#deletions.get(source).before);
  }

  async #restoreAsNew(): Promise<void> {
    const name = await this.#vacantName();
    const { lifetimes } = this.#world.model;
    const source = this.#world.pick(lifetimes.filter((one) => one.name !== name && !one.isErased));
    await this.#begin(name, (lifetime) => this.#restore(lifetime, source));
  }

  async #undo(lifetime: Lifetime): Promise<void> {
    const world = this.#world;
    this.#note(`undo a deletion in ${lifetime}`);
    const deletion = await deleteFew(world, lifetime);
    await insert(world, lifetime, deletion.table);
    await world.site.must(...(await this.#undoCommand(lifetime, deletion)));
    lifetime.content.rows.set(deletion.marker, deletion.table);
  }

  /** Checks that an undo and a restore bring a predecessor's data back only with --across-drop. */
  async #reachAcrossDrop(): Promise<void> {
    const world = this.#world;
    const heirs = world.model.current.filter(({ predecessor }) => predecessor?.isErased === false);
    const heir = world.pick(heirs) ?? (await this.#create(await this.#drop(this.#any())));
    const former = heir.predecessor;
    const deletion = this.#deletions.get(former);
    this.#note(`undo and restore ${former} in ${heir}`);
    const undo = await this.#undoCommand(former, deletion);
    await this.#acrossDrop(heir, undo, () => {
      heir.markers.add(deletion.marker);
      heir.content.rows.set(deletion.marker, deletion.table);
    });
    const restore = await this.#restoreCommand(former, heir.name);
    await this.#acrossDrop(heir, restore, () => heir.receive(deletion.before));
  }

  async #acrossDrop(heir: Lifetime, command: string[], record: () => void): Promise<void> {
    const world = this.#world;
    const place = `dqlited ${command[0]}`;
    const { code, output } = await world.site.command(...command);
    if (code === 0) {
      world.find("a predecessor's data is brought back unasked", place, `into ${heir}`);
      record();
    } else if (!output.includes('--across-drop')) {
      world.find('a refusal does not name --across-drop', place, output);
    } else if (command[0] === 'restore') {
      await checkContent(world, heir);
      await world.site.must(...command, '--across-drop');
      record();
    }
    await checkContent(world, heir);
  }

  /** Drops and creates a database while a member gets no log, and then sends that a snapshot. */
  async #replaceUnseen(): Promise<void> {
    const { site } = this.#world;
    const leader = await site.cluster.leader();
    const former = this.#any();
    await site.untilArchived(former.name);
    // The others would keep their logs for an archive whose writer gets no entries.
    const { archive } = await site.cluster.status(leader);
    const away = site.cluster.nodes.find(
      (node) => node !== leader && node.address !== archive?.writer,
    );
    this.#note(`keep the log from member ${away.id}`);
    const snapshots = () => metricOf(away.address, 'dqlited_snapshots_received_total');
    const before = await snapshots();
    await site.cluster.untilApplied();
    const checks = [];
    for (const one of this.#world.model.current)
      checks.push(await this.#clients.subscribeAcrossSnapshot(one, away));
    await site.assign(away, 'spare');
    await this.#drop(former, leader);
    const heir = await this.#begin(former.name, async (lifetime) => {
      lifetime.receive(this.#newContent(lifetime));
      await this.#world.sql(lifetime, schemaSql(lifetime.content), leader);
      await site.compactExcept(away);
      await site.assign(away, 'voter');
      await site.cluster.untilApplied();
    });
    if ((await snapshots()) === before) throw new Error(`member ${away.id} has got no snapshot`);
    await Promise.all(checks.map((check) => check()));
    this.#note(`ask member ${away.id} about ${heir}`);
    await this.#sweeper.sweep([[away, heir]], false);
  }

  async #transferLeadership(): Promise<void> {
    this.#note('transfer the leadership');
    await this.#world.site.must('cluster', 'transfer');
  }

  async #killLeader(): Promise<void> {
    const { cluster } = this.#world.site;
    const leader = await cluster.leader();
    this.#note(`kill the leader, member ${leader.id}, and restart it`);
    await leader.process.kill();
    await cluster.start(leader);
    await cluster.leader();
    await cluster.untilApplied();
  }
}

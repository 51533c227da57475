import { strict as assert } from 'node:assert';
import {
  describeConfiguration,
  describeEffects,
  describeEntry,
  describeEvent,
  describeMessage,
  describeTransition,
} from '../../src/raft/describe.ts';
import type {
  Applied,
  Change,
  Effects,
  Event,
  Outbound,
  Settlement,
  Transition,
} from '../../src/raft/events.ts';
import type { PeerMessage } from '../../src/raft/messages.ts';
import type { RaftOptions } from '../../src/raft/raft.ts';
import type { Role, ServerId } from '../../src/raft/types.ts';
import type { Directive } from '../support/datadriven.ts';
import { Checkers } from './checkers.ts';
import {
  commandOf,
  id,
  index,
  instant,
  members,
  type Surroundings,
  TestServer,
  TestSnapshotData,
  term,
  testOptions,
} from './cluster.ts';
import { messageOf, optionsOf, rememberedIn, roleIn, timingIn } from './script-options.ts';

interface Waiting {
  readonly from: TestServer;
  readonly to: ServerId;
  readonly message: PeerMessage;
}

/**
 * A cluster for the scripts in test/raft/interaction. Nothing happens automatically: messages wait
 * for `deliver`, and writes for `write`. Time advances only with `advance`, `live` and `freeze`,
 * the last of which fires no timers. A command's output describes everything that happened.
 */
export class ScriptedCluster implements Surroundings {
  readonly #servers = new Map<ServerId, TestServer>();
  #checkers = new Checkers();
  readonly #copies = new Map<ServerId, TestServer['disk']>();
  readonly #sides = new Map<ServerId, number>();
  #waiting: Waiting[] = [];
  #lines: string[] = [];
  #transitions: string[] = [];
  #now = 0;
  #ticket = 0;

  /**
   * Runs one script command and returns its output, or just `ok` if it has the argument `quietly`.
   */
  run(directive: Directive): string {
    this.#lines = [];
    this.#transitions = [];
    const verb = this.#verbs[directive.command];
    assert(verb !== undefined, `no verb ${directive.command}`);
    verb(directive);
    if (directive.args.includes('quietly')) return 'ok';
    return this.#lines.join('\n') || 'ok';
  }

  /** Runs commands written in script syntax, and returns their output. */
  runLines(...lines: string[]): string {
    const runOne = (line: string): string => {
      const [command = '', ...words] = line.split(' ');
      const args = words.filter((word) => !word.includes('='));
      const pairs = words.filter((word) => word.includes('=')).map((word) => word.split('='));
      return this.run({ command, args, options: Object.fromEntries(pairs), input: '' });
    };
    return lines.map(runOne).join('\n');
  }

  readonly #verbs: Readonly<Record<string, (directive: Directive) => void>> = {
    'add-nodes': ({ args, options }) => this.#addNodes(Number(args[0]), options),
    'add-empty': ({ args, options }) => this.#add(Number(args[0]), undefined, optionsOf(options)),
    tick: ({ args }) => this.#step(this.#server(args[0]), { type: 'tick' }),
    advance: ({ args }) => this.#advance(Number(args[0])),
    freeze: ({ args }) => {
      this.#now += Number(args[0]);
    },
    live: ({ args }) => this.#live(Number(args[0])),
    campaign: ({ args }) => this.#campaign(this.#server(args[0])),
    propose: ({ args }) => this.#propose(this.#server(args[0]), args.slice(1)),
    read: ({ args }) => {
      this.#step(this.#server(args[0]), { type: 'read', ticket: ++this.#ticket });
    },
    committed: ({ args }) => {
      const entry = { index: index(Number(args[1])), term: term(Number(args[2])) };
      this.#step(this.#server(args[0]), { type: 'committed', ticket: ++this.#ticket, entry });
    },
    addresses: ({ args }) => {
      const { leader, configuration } = this.#server(args[0]).raft?.transition ?? {};
      const members = configuration?.servers.map((server) => `${server.id} at ${server.address}`);
      this.#lines.push(`leader at ${leader?.address}; ${members?.join(', ')}`);
    },
    change: ({ args }) => this.#change(this.#server(args[0]), args.slice(1)),
    transfer: ({ args, options }) => {
      const to = options.to === undefined ? undefined : id(Number(options.to));
      this.#step(this.#server(args[0]), { type: 'transfer', ticket: ++this.#ticket, to });
    },
    space: ({ args }) => {
      this.#step(this.#server(args[0]), { type: 'space', lacking: args[1] === 'lacks' });
    },
    unreachable: ({ args }) => {
      this.#step(this.#server(args[0]), { type: 'unreachable', peer: id(Number(args[1])) });
    },
    disconnected: ({ args }) => {
      this.#step(this.#server(args[0]), { type: 'disconnected', peer: id(Number(args[1])) });
    },
    'message-arriving': ({ args }) => {
      this.#step(this.#server(args[0]), { type: 'messageArriving', peer: id(Number(args[1])) });
    },
    receive: ({ args, options }) => this.#receive(this.#server(args[0]), args[1] ?? '', options),
    deliver: (directive) => this.#deliver(this.#take(directive)),
    drop: (directive) => {
      for (const { from, to, message } of this.#take(directive)) {
        this.#lines.push(`dropped ${from.id} -> ${to}: ${describeMessage(message)}`);
      }
    },
    waiting: () => {
      for (const { from, to, message } of this.#waiting) {
        this.#lines.push(`${from.id} -> ${to}: ${describeMessage(message)}`);
      }
    },
    write: ({ args }) => {
      if (!this.#server(args[0]).finishWrite(this.#instant)) this.#lines.push('nothing to write');
    },
    snapshot: ({ args }) => {
      const fails = args.includes('fails');
      if (!this.#server(args[0]).finishSnapshot(this.#instant, fails)) {
        this.#lines.push('no snapshot to write');
      }
    },
    arriving: ({ args, options }) => {
      const leader = [...this.#servers.values()].find(
        ({ raft }) => raft?.transition.state === 'leader',
      );
      assert(leader?.raft !== undefined, 'somebody leads');
      const from = { id: leader.id, address: leader.address };
      const leadership = term(Number(options.term ?? leader.raft.transition.term));
      const event: Event = { type: 'snapshotArriving', from, term: leadership };
      this.#step(this.#server(args[0]), event);
    },
    'snapshot-again': ({ args }) => this.#shipAgain(this.#server(args[0])),
    stabilize: ({ args }) => this.#stabilize(args.filter((arg) => arg !== 'quietly')),
    partition: ({ args }) => this.#partition(args),
    heal: () => this.#sides.clear(),
    crash: ({ args, options }) => this.#server(args[0]).crash(Number(options.survive ?? 0)),
    restart: ({ args, options }) => this.#start(this.#server(args[0]), rememberedIn(options)),
    'copy-disk': ({ args }) => {
      const { disk, id: server } = this.#server(args[0]);
      this.#copies.set(server, { ...disk, entries: [...disk.entries] });
    },
    'old-disk': ({ args }) => {
      const { disk, id: server } = this.#server(args[0]);
      Object.assign(disk, this.#copies.get(server));
      // Reset the checkers, because Raft guarantees nothing about the history before a disk was
      // rolled back.
      this.#checkers = new Checkers();
    },
    'set-aside': ({ args }) => {
      Object.assign(this.#server(args[0]).disk, { entries: [], snapshot: undefined });
    },
    status: () => this.#status(),
    log: ({ args }) => {
      const { log } = this.#server(args[0]);
      this.#lines.push(...log.map(describeEntry));
    },
    'silent-leader': ({ args }) => {
      this.#lines.push(String(this.#server(args[0]).raft?.transition.silentLeader ?? 'none'));
    },
    deadline: ({ args }) => {
      this.#lines.push(String((this.#server(args[0]).raft?.nextDeadline ?? 0) - this.#now));
    },
    lease: ({ args }) => {
      const until = this.#server(args[0]).raft?.leaderLeaseUntil ?? Number.NaN;
      this.#lines.push(until > this.#now ? `for ${Math.round(until - this.#now)} ms` : 'none');
    },
  };

  get #instant() {
    return instant(this.#now);
  }

  #server(name: string | undefined): TestServer {
    const server = this.#servers.get(id(Number(name)));
    assert(server !== undefined, `no server ${name}`);
    return server;
  }

  #step(server: TestServer, event: Event): void {
    server.step(event, this.#instant);
  }

  #addNodes(count: number, options: Directive['options']): void {
    const roles: Record<number, Role> = {};
    for (let n = 1; n <= count; n++) roles[n] = roleIn(options, n);
    for (let n = 1; n <= count; n++) {
      const isWitness = options.witness === String(n);
      this.#add(n, roles, { ...optionsOf(options), ...timingIn(options, n), isWitness });
    }
  }

  #add(n: number, roles: Record<number, Role> | undefined, options: Partial<RaftOptions>): void {
    const server = new TestServer(testOptions(id(n), options), this, roles && members(roles));
    this.#servers.set(server.id, server);
    this.#start(server);
  }

  #start(server: TestServer, remembered: Partial<RaftOptions> = {}): void {
    server.start(this.#instant, Number(server.id) * 1000 + server.run, remembered);
  }

  /** Advances time, and sends each server a `tick` at its deadline, in deadline order. */
  #advance(durationMs: number): void {
    const end = this.#now + durationMs;
    for (let next = this.#nextDue(end); next !== undefined; next = this.#nextDue(end)) {
      this.#now = Math.max(this.#now, next.raft?.nextDeadline ?? 0);
      this.#step(next, { type: 'tick' });
    }
    this.#now = end;
  }

  /**
   * Advances time while completing all messages and writes immediately. The output shows only the
   * servers' state changes.
   */
  #live(durationMs: number): void {
    const end = this.#now + durationMs;
    while (this.#now < end) {
      this.#advance(Math.min(10, end - this.#now));
      this.#stabilize([]);
    }
    this.#lines = this.#transitions;
  }

  #nextDue(end: number): TestServer | undefined {
    const at = (server: TestServer) => server.raft?.nextDeadline ?? Number.POSITIVE_INFINITY;
    const servers = [...this.#servers.values()].filter((server) => at(server) <= end);
    return servers.sort((a, b) => at(a) - at(b))[0];
  }

  #campaign(server: TestServer): void {
    this.#now = Math.max(this.#now, server.raft?.nextDeadline ?? 0);
    this.#step(server, { type: 'tick' });
  }

  #propose(server: TestServer, texts: readonly string[]): void {
    const proposals = texts.map((text) => ({ ticket: ++this.#ticket, command: commandOf(text) }));
    const leadership = server.raft?.transition.term ?? term(0);
    this.#step(server, { type: 'propose', term: leadership, proposals });
  }

  #change(server: TestServer, args: readonly string[]): void {
    const [kind, number, to] = args;
    const target = id(Number(number));
    const force = args.includes('force') ? { force: true as const } : {};
    const changes: Record<string, Change> = {
      add: { kind: 'add', id: target, address: `s${number}` },
      assign: { kind: 'assign', id: target, role: to as Role, ...force },
      remove: { kind: 'remove', id: target, ...force },
      move: { kind: 'move', id: target, address: to ?? '' },
    };
    const change = changes[kind ?? ''];
    assert(change !== undefined, `no change ${kind}`);
    this.#step(server, { type: 'change', ticket: ++this.#ticket, change });
  }

  /** Injects a message that no server actually sent. */
  #receive(server: TestServer, kind: string, options: Directive['options']): void {
    const from = { id: id(Number(options.from ?? 0)), address: `s${options.from}` };
    const message = messageOf(kind, options);
    const times = Number(options.times ?? 1);
    for (let time = 0; time < times; time++) {
      this.#step(server, { type: 'receive', from, message });
    }
  }

  /** Removes and returns the pending messages that match the options. */
  #take({ options }: Directive): Waiting[] {
    const matches = ({ from, to, message }: Waiting) =>
      (options.from === undefined || from.id === id(Number(options.from))) &&
      (options.to === undefined || to === id(Number(options.to))) &&
      (options.kind === undefined || message.kind === options.kind);
    const max = Number(options.count ?? Number.POSITIVE_INFINITY);
    const taken = this.#waiting.filter(matches).slice(0, max);
    this.#waiting = this.#waiting.filter((waiting) => !taken.includes(waiting));
    if (options.order === 'reversed') taken.reverse();
    return taken;
  }

  #deliver(messages: readonly Waiting[]): void {
    for (const { from, to, message } of messages) {
      const apart = (this.#sides.get(from.id) ?? 0) !== (this.#sides.get(to) ?? 0);
      const target = this.#servers.get(to);
      if (apart || target?.raft === undefined) {
        this.#lines.push(`lost ${from.id} -> ${to}: ${describeMessage(message)}`);
        continue;
      }
      const sender = { id: from.id, address: from.address, isWitness: from.isWitness };
      this.#step(target, { type: 'receive', from: sender, message });
    }
  }

  /**
   * Completes writes and delivers messages until none remain. If `names` is not empty, only those
   * servers are included.
   */
  #stabilize(names: readonly string[]): void {
    const chosen = names.map((name) => this.#server(name).id);
    const among = (server: ServerId) => chosen.length === 0 || chosen.includes(server);
    for (let busy = true; busy; ) {
      busy = false;
      for (const server of this.#servers.values()) {
        while (among(server.id) && server.finishWrite(this.#instant)) busy = true;
      }
      const ready = this.#waiting.filter(({ from, to }) => among(from.id) && among(to));
      this.#waiting = this.#waiting.filter((waiting) => !ready.includes(waiting));
      if (ready.length > 0) busy = true;
      this.#deliver(ready);
    }
  }

  /** Sends server 1's snapshot to a server that may already have it. */
  #shipAgain(server: TestServer): void {
    const from = this.#server('1');
    const stored = from.disk.snapshot;
    assert(stored !== undefined, 'server 1 has a snapshot');
    const data = new TestSnapshotData(stored.state);
    const message: PeerMessage = {
      kind: 'installSnapshot',
      term: from.disk.vote.term,
      snapshot: { meta: stored.meta, data },
    };
    const sender = { id: from.id, address: from.address };
    this.#step(server, { type: 'receive', from: sender, message });
    this.#lines.push(`released ${data.released} times`);
  }

  /** Partitions the network. `1 2,3` means that server 1 cannot reach servers 2 and 3. */
  #partition(groups: readonly string[]): void {
    this.#sides.clear();
    for (const [side, group] of groups.entries()) {
      for (const name of group.split(',')) this.#sides.set(id(Number(name)), side);
    }
  }

  #status(): void {
    for (const { id: server, raft, disk } of this.#servers.values()) {
      const status = raft?.status();
      if (raft === undefined || status === undefined) {
        this.#lines.push(`${server}: down, term=${disk.vote.term}`);
        continue;
      }
      const { commitIndex, appliedIndex, lastIndex, term: current, snapshotIndex } = status;
      const leader = raft.transition.leader?.id ?? 'none';
      this.#lines.push(
        `${server}: ${status.state} term=${current} leader=${leader} last=${lastIndex} commit=${commitIndex} applied=${appliedIndex}` +
          `${snapshotIndex > 0 ? ` snapshot=${snapshotIndex}` : ''} members: ${describeConfiguration(status.configuration)}`,
      );
      for (const peer of status.peers) {
        this.#lines.push(`    ${peer.id} ${peer.state} match=${peer.match} next=${peer.next}`);
      }
    }
  }

  stepped(on: TestServer, event: Event, effects: Effects): void {
    this.#checkers.stepped(on, effects);
    const lines = describeEffects(effects);
    if (lines.length === 0 && (event.type === 'tick' || event.type === 'persisted')) return;
    this.#lines.push(`${on.id} ${describeEvent(event)}`);
    for (const line of lines) this.#lines.push(`    ${line}`);
  }

  send(from: TestServer, { to, message }: Outbound): void {
    this.#waiting.push({ from, to: to.id, message });
  }

  shipSnapshot(from: TestServer, ship: NonNullable<Effects['shipSnapshot']>): void {
    const stored = from.disk.snapshot;
    assert(stored !== undefined, 'what is shipped is on disk');
    const snapshot = { meta: stored.meta, data: new TestSnapshotData(stored.state) };
    const message: PeerMessage = { kind: 'installSnapshot', term: ship.term, snapshot };
    this.#waiting.push({ from, to: ship.to.id, message });
    this.#step(from, { type: 'snapshotShipped', to: ship.to.id, whole: true });
  }

  applied(on: TestServer, applied: readonly Applied[]): void {
    this.#checkers.applied(on, applied);
  }

  settled(_on: TestServer, _settlement: Settlement): void {}

  transition(on: TestServer, transition: Transition): void {
    this.#checkers.transition(on, transition);
    this.#transitions.push(`${on.id} ${describeTransition(transition)}`);
  }
}

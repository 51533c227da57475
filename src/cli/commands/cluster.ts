import type { Command } from 'commander';
import { afterOtherChanges, ensureRole } from '../../admin/member-changes.ts';
import { Failure, UsageError } from '../../base/errors.ts';
import { toJson } from '../../base/json.ts';
import { escaped } from '../../base/terminal-text.ts';
import { knownProgress } from '../../observe/status-report.ts';
import type { Role } from '../../protocol/log.ts';
import { choice, memberAddress, unsigned64 } from '../../settings/setting-kinds.ts';
import { ClientError } from '../../wire/client-error.ts';
import { signalOf } from '../../wire/deadline.ts';
import { Cluster, describeServer, type Member, setWeight } from '../../wire/queries/cluster.ts';
import { type ConfirmOptions, confirm, yesOption } from '../confirm.ts';
import { type MemberDetails, memberTable } from '../output/member-table.ts';
import { fieldList } from '../output/table.ts';
import { print, say, type Terminal } from '../output/terminal.ts';
import {
  parsePath,
  parserOf,
  type ServersOptions,
  withJson,
  withServers,
} from '../shared-options.ts';
import { addCompactCommand } from './compact.ts';
import { addInviteCommand } from './invite.ts';
import { addUpgradeCheckCommand } from './upgrade-check.ts';

interface ReadOptions extends ServersOptions {
  readonly json?: boolean;
}

interface ChangeOptions extends ServersOptions {
  readonly force?: boolean;
}

const readTimeoutMs = 10_000;
/**
 * The default timeout for a membership change. It must exceed the 50 s that dqlite allows a server
 * for catching up with the leader's log before it becomes a voter.
 */
const changeTimeoutMs = 60_000;
/** A server that doesn't respond within this time is reported as unreachable. */
const probeTimeoutMs = 2000;

const force = ['--force', 'proceed even if the cluster would no longer accept writes'] as const;

const role = choice(['voter', 'standby', 'spare'] as const satisfies readonly Role[]);

/** Adds `dqlited cluster ...`, the commands that show and change a cluster's membership. */
export function addClusterCommands(program: Command, terminal: Terminal): void {
  const cluster = program
    .command('cluster')
    .description('show and change the members of the cluster');
  addReading(cluster, terminal);
  addChanges(cluster, terminal);
  addCompactCommand(cluster, terminal);
  addInviteCommand(cluster, terminal);
  addUpgradeCheckCommand(cluster, terminal);
}

function addReading(cluster: Command, terminal: Terminal): void {
  withJson(withServers(cluster.command('list'), readTimeoutMs))
    .description('list the members with their roles, reachability and replication lag')
    .option('--data-dir <DIR>', 'the data directory of a member on this machine', parsePath)
    .action(async (options: ReadOptions) => {
      const signal = signalOf({ timeoutMs: options.timeout });
      const cluster = new Cluster(options.servers, options.dial);
      const { leader, members } = await cluster.members(signal);
      const logs = await cluster.logs(signal);
      const details = await Promise.all(
        members.map(async (member) => ({
          ...(await probe(cluster, member, signal)),
          log: logs.find((log) => log.id === member.id),
        })),
      );
      const text = options.json
        ? membersJson(leader, members, details)
        : memberTable(leader, members, details);
      await print(terminal, text);
    });
  withJson(withServers(cluster.command('leader'), readTimeoutMs))
    .description('print the address of the leader')
    .action(async (options: ReadOptions) => {
      const leader = await new Cluster(options.servers, options.dial).leader(
        signalOf({ timeoutMs: options.timeout }),
      );
      await print(
        terminal,
        options.json ? `${toJson({ address: leader })}\n` : `${escaped(leader)}\n`,
      );
    });
  withJson(withServers(cluster.command('describe'), readTimeoutMs))
    .description('show the failure domain and the weight of a server')
    .argument('[server]', 'the id or address of the server (default: the leader)')
    .action(async (server: string | undefined, options: ReadOptions, command: Command) => {
      const signal = signalOf({ timeoutMs: options.timeout });
      const target = await targetOf(server, command, signal);
      const at = typeof target === 'string' ? target : target.address;
      const { failureDomain, weight } = await (typeof target === 'string'
        ? describeServer(target, signal, options.dial)
        : new Cluster(options.servers, options.dial).describe(target, signal));
      const fields = { address: at, failureDomain, weight };
      const lines = [
        ['address', at],
        ['failure domain', String(failureDomain)],
        ['weight', String(weight)],
      ] as const;
      await print(terminal, options.json ? `${toJson(fields)}\n` : fieldList(lines));
    });
}

function addChanges(cluster: Command, terminal: Terminal): void {
  withServers(cluster.command('weight'), readTimeoutMs)
    .description(
      'set the weight of a server until it restarts; when the cluster needs another voter, it prefers a server with a low weight',
    )
    .argument('<server>', 'the id or address of the server')
    .argument('<weight>', 'a non-negative integer', parserOf(unsigned64(0n)))
    .action(async (server: string, weight: bigint, options: ServersOptions, command: Command) => {
      const signal = signalOf({ timeoutMs: options.timeout });
      const target = await targetOf(server, command, signal);
      if (typeof target === 'string') await setWeight(target, weight, signal, options.dial);
      else await new Cluster(options.servers, options.dial).setWeight(target, weight, signal);
    });
  withServers(cluster.command('add'), changeTimeoutMs)
    .description('add a server that was started with --no-bootstrap')
    .argument('<id>', 'the --id of the new server', parserOf(unsigned64(1n)))
    .argument('<address>', 'the address of the new server', parserOf(memberAddress))
    .argument('[role]', `${role.allowed} (default: spare)`, parserOf(role))
    .action(async (id: bigint, at: string, wanted: Role | undefined, options: ServersOptions) => {
      const signal = signalOf({ timeoutMs: options.timeout });
      const members = new Cluster(options.servers, options.dial);
      await afterOtherChanges(() => members.add(id, at, signal), signal);
      try {
        if (wanted !== undefined && wanted !== 'spare')
          await ensureRole(members, id, wanted, signal);
      } catch (error) {
        if (!(error instanceof ClientError)) throw error;
        throw new Failure(
          `server ${id} at ${at} was added, but is not a ${wanted} yet (${error.message}): check that it is running, then run \`dqlited cluster assign ${id} ${wanted}\``,
        );
      }
      say(terminal, `server ${id} at ${at} is now a ${wanted ?? 'spare'}`);
    });
  withServers(cluster.command('remove'), changeTimeoutMs)
    .description('remove a server; its data directory must never be used again')
    .argument('<server>', 'the id or address of the server')
    .option(...force)
    .addOption(yesOption('removing the server'))
    .action(async (server: string, options: ChangeOptions & ConfirmOptions) => {
      const member = await memberOf(server, options, signalOf({ timeoutMs: options.timeout }));
      const warning = `This removes server ${member.id} at ${member.address}, whose copy of the data cannot be used again.`;
      await confirm(terminal, options, { warning, declined: 'no server was removed' });
      const signal = signalOf({ timeoutMs: options.timeout });
      const members = new Cluster(options.servers, options.dial);
      await afterOtherChanges(() => members.remove(member.id, signal, options.force), signal);
      say(terminal, `server ${member.id} at ${member.address} was removed: you can stop it now`);
    });
  withServers(cluster.command('assign'), changeTimeoutMs)
    .description('change the role of a server; a new voter catches up with the leader first')
    .argument('<server>', 'the id or address of the server')
    .argument('<role>', role.allowed, parserOf(role))
    .option(...force)
    .action(async (server: string, wanted: Role, options: ChangeOptions) => {
      const signal = signalOf({ timeoutMs: options.timeout });
      const member = await memberOf(server, options, signal);
      // The protocol reports this case as an invalid role, which would mislead the operator.
      if (member.role === wanted) {
        say(terminal, `server ${member.id} at ${member.address} is already a ${wanted}`);
        return;
      }
      const members = new Cluster(options.servers, options.dial);
      await ensureRole(members, member.id, wanted, signal, options.force);
      say(terminal, `server ${member.id} at ${member.address} is now a ${wanted}`);
    });
  withServers(cluster.command('transfer'), changeTimeoutMs)
    .description('transfer leadership to another voter')
    .argument(
      '[server]',
      'the id or address of the new leader (default: chosen by the current one)',
    )
    .action(async (server: string | undefined, options: ServersOptions) => {
      const signal = signalOf({ timeoutMs: options.timeout });
      const target = server === undefined ? undefined : await memberOf(server, options, signal);
      const members = new Cluster(options.servers, options.dial);
      await members.transfer(target?.id ?? 0n, signal);
      // C dqlite reports success as soon as it has stepped down.
      const leader = await members.leader(signal);
      if (target !== undefined && leader !== target.address)
        throw new Failure(`${leader} leads instead of ${target.address}: run the command again`);
      say(terminal, `${leader} is now the leader`);
    });
}

/** Finds a member by its id or its address. */
async function memberOf(
  server: string,
  options: ServersOptions,
  signal: AbortSignal | undefined,
): Promise<Member> {
  const { members } = await new Cluster(options.servers, options.dial).members(signal);
  const member = members.find(({ id, address: at }) => String(id) === server || at === server);
  if (member !== undefined) return member;
  const known = members.map(({ id, address: at }) => `${id} (${at})`).join(', ');
  throw new UsageError(`no server ${server} in the cluster: it has ${known}`);
}

/**
 * Resolves a server id or address, where undefined selects the leader. An address is returned as it
 * is unless --servers lists it as a member, since a server can be asked without a cluster.
 */
async function targetOf(
  server: string | undefined,
  command: Command,
  signal: AbortSignal | undefined,
): Promise<Member | string> {
  const options = command.opts<ServersOptions>();
  const named = server ?? (await new Cluster(options.servers, options.dial).leader(signal));
  if (server === undefined || /^\d+$/.test(server)) return memberOf(named, options, signal);
  const hasServers = command.getOptionValueSource('servers') !== 'default';
  if (!hasServers || options.servers.includes(server)) return server;
  const limit = AbortSignal.timeout(Math.ceil(options.timeout / 2));
  return (await new Cluster(options.servers, options.dial).memberAt(server, limit)) ?? server;
}

async function probe(
  cluster: Cluster,
  member: Member,
  signal: AbortSignal | undefined,
): Promise<Omit<MemberDetails, 'log'>> {
  try {
    // Slow DNS must not make a member look unreachable.
    await cluster.resolve(member, signal);
    const { failureDomain, weight } = await cluster.describe(member, signal, probeTimeoutMs);
    return { reachable: true, failureDomain, weight };
  } catch {
    return { reachable: false, failureDomain: undefined, weight: undefined };
  }
}

function membersJson(
  leader: string,
  members: readonly Member[],
  details: readonly MemberDetails[],
): string {
  const list = members.map(({ id, address, role }, i) => {
    const { reachable = false, failureDomain, weight, log } = details[i] ?? {};
    return {
      id,
      address,
      role,
      leader: address === leader,
      reachable,
      follows: log && log.problem === '',
      lastIndex: knownProgress(log)?.lastIndex,
      lag: knownProgress(log)?.lag,
      answeredMs: log?.answeredMs,
      followedMs: log?.followedMs,
      problem: log?.problem || undefined,
      failureDomain,
      weight,
    };
  });
  return `${toJson(list)}\n`;
}

import { connect } from '../../../src/client/index.ts';
import { dqlited } from '../../support/command-line.ts';
import { execute } from '../../support/libsql.ts';
import { SqlConnection, WireFailure } from '../../support/sql-connection.ts';
import { ask, type HranaSocket } from '../../support/web-client.ts';
import { valuesOf } from '../judge/front-ends/wire.ts';
import { type Outcome, returnsRows } from './result.ts';

type Script = readonly string[];

/** Where a front end finds its database. */
export interface Place {
  readonly address: string;
  readonly port: number;
  readonly database: string;
  readonly socket: HranaSocket;
}

export interface FrontEnd {
  readonly name: string;
  /** Whether all scripts share a connection. Either way, a transaction ends with its script. */
  readonly isSession: boolean;
  readonly stopsAtError: boolean;
  /** Whether the server takes the client for one of dqlite's Go and Python drivers. */
  readonly isDriver?: boolean;
  /** Adds the statements that the server runs around a script. */
  readonly wrap?: (script: Script) => Script;
  /** Returns the outcomes of each script, after `wrap`. */
  run(place: Place, scripts: readonly Script[]): Promise<Outcome[][]>;
}

/** Only detects a hang. A long run may share its machine with other work. */
export const timeoutMs = 300_000;

const post = async ({ address, database }: Place, path: string, body) =>
  JSON.parse((await ask(`http://${address}/${database}${path}`, { body })).body);

async function inOrder<Item, Result>(items: readonly Item[], run: (item: Item) => Promise<Result>) {
  const results: Result[] = [];
  for (const item of items) results.push(await run(item));
  return results;
}

function outcomeOfHrana({ closed, message, result }): Outcome {
  if (result === undefined) return { error: message ?? `closed with ${closed}` };
  const fromJson = ({ type, value = null }) => (type === 'integer' ? Number(value) : value);
  return { rows: result.rows.map((row) => row.map(fromJson)), changes: result.affected_row_count };
}

/** Returns the outcomes of a script that stopped at the statement with this index. */
function stoppedAt(index: number, error: string): Outcome[] {
  return [...Array.from({ length: index }, () => ({})), { error }];
}

function inTransaction(script: Script): Script {
  if (script.length === 1 || script.some((sql) => sql.startsWith('BEGIN'))) return script;
  return [
    ...script.toSpliced(script[0].startsWith('PRAGMA foreign') ? 1 : 0, 0, 'BEGIN'),
    'COMMIT',
  ];
}

/** Deals the programs out in turn, so that each takes another front end under each setting. */
export function frontEndOf(seed: number, mode: string): FrontEnd {
  return frontEnds[(seed + ['auto', 'on', 'off'].indexOf(mode)) % frontEnds.length];
}

export const frontEnds: readonly FrontEnd[] = [
  {
    name: 'the dqlite protocol',
    isDriver: true,
    isSession: true,
    stopsAtError: false,
    async run({ database, port }, scripts) {
      const connection = await SqlConnection.open(port, database, timeoutMs);
      const run = async (sql): Promise<Outcome> => {
        try {
          if (returnsRows(sql)) return { rows: valuesOf(await connection.query(sql)) };
          return { changes: Number((await connection.exec(sql)).rowsAffected) };
        } catch (error) {
          if (error instanceof WireFailure) return { error: error.message };
          throw error;
        }
      };
      const outcomes = await inOrder(scripts, (script) => inOrder([...script, 'ROLLBACK'], run));
      connection.close();
      return outcomes.map((all) => all.slice(0, -1));
    },
  },
  {
    name: 'libSQL over HTTP',
    isSession: false,
    stopsAtError: false,
    run: (place, scripts) =>
      inOrder(scripts, async (script) => {
        const requests = [...script.map((sql) => execute(sql)), { type: 'close' }];
        const { results } = await post(place, '/v3/pipeline', { baton: null, requests });
        return results.slice(0, -1).map(({ error, response }) => outcomeOfHrana(error ?? response));
      }),
  },
  {
    name: 'libSQL over a WebSocket',
    isSession: true,
    stopsAtError: false,
    async run({ socket }, scripts) {
      const send = (request) => socket.request({ ...request, stream_id: 1 });
      await send({ type: 'open_stream' });
      const responses = await inOrder(scripts, (script) =>
        Promise.all([...script, 'ROLLBACK'].map((sql) => send(execute(sql)))),
      );
      await send({ type: 'close_stream' });
      return responses.map((all) => all.slice(0, -1).map(outcomeOfHrana));
    },
  },
  {
    name: 'plain HTTP',
    isSession: false,
    stopsAtError: true,
    wrap: inTransaction,
    run: (place, scripts) =>
      inOrder(scripts, async (given) => {
        // The model knows drops in explicit transactions. separate-calls.test.ts covers the others.
        const drops = given.some((sql) => sql.startsWith('DROP TABLE'));
        const script = drops ? inTransaction(given) : given;
        const response = await post(place, '', script.join(';\n'));
        const wrapped = inTransaction(script);
        const begin = wrapped === script ? Infinity : wrapped.indexOf('BEGIN');
        if (response.code !== undefined) {
          const { index = script.length === 1 ? 0 : script.length, message } = response;
          return stoppedAt(index < begin ? index : index + 1, message);
        }
        const outcomes = (script.length === 1 ? [response] : response).map((result) =>
          Array.isArray(result) ? { rows: result.map(Object.values) } : {},
        );
        return wrapped === script ? outcomes : [...outcomes.toSpliced(begin, 0, {}), {}];
      }),
  },
  {
    name: 'dqlited sql',
    isSession: false,
    stopsAtError: true,
    run: ({ address, database }, scripts) =>
      inOrder(scripts, async (script) => {
        const args = [
          'sql',
          '--timeout',
          `${timeoutMs}`,
          '--format',
          'json',
          '--servers',
          address,
          database,
          script.join(';\n'),
        ];
        const { code, err, out } = await dqlited(args);
        // On a busy machine, a notice about the wait for the leader may precede the error.
        const last = err.trim().split('\n').at(-1);
        const [, line = 1, error] = /^(?:dqlited: |error: )*(?:line (\d+): )?(.*)/.exec(last);
        if (code !== 0) return stoppedAt(Number(line) - 1, error);
        const printed = out.match(/^\[[\s\S]*?\]$/gm) ?? [];
        return script.map((sql) =>
          returnsRows(sql) ? { rows: JSON.parse(printed.shift() ?? '[]').map(Object.values) } : {},
        );
      }),
  },
];

/** Returns a front end that shows only whether each script fails, and with which error. */
function byScript(
  name: string,
  errorOf: (place: Place, script: Script) => Promise<string | undefined>,
): FrontEnd {
  const run = async (place: Place, script: Script): Promise<Outcome[]> => {
    const error = await errorOf(place, script);
    return [error === undefined ? {} : { error }];
  };
  return {
    name,
    isSession: false,
    stopsAtError: true,
    run: (place, scripts) => inOrder(scripts, (script) => run(place, script)),
  };
}

function throughClient(options: string): FrontEnd {
  return byScript(`the client with ${options}`, async ({ address, database }, script) => {
    const client = await connect(`dqlite://${address}/${database}?${options}`);
    try {
      await client.session((session) => inOrder(script, (sql) => session.exec(sql)));
    } catch (error) {
      return error.message;
    } finally {
      client.close();
    }
  });
}

/** The front ends that the model lacks, because they decide themselves where transactions begin. */
export const wrappingFrontEnds: readonly FrontEnd[] = [
  byScript(
    'plain HTTP, as written',
    async (place, script) => (await post(place, '', script.join(';\n'))).message,
  ),
  byScript('a libSQL sequence', async (place, script) => {
    const requests = [{ type: 'sequence', sql: script.join(';\n') }, { type: 'close' }];
    return (await post(place, '/v3/pipeline', { baton: null, requests })).results[0].error?.message;
  }),
  throughClient('exactlyOnce=false'),
  throughClient('exactlyOnce=true'),
];

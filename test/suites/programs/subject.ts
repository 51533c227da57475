import { SqlConnection } from '../../support/sql-connection.ts';
import { ask, HranaSocket } from '../../support/web-client.ts';
import { valuesOf } from '../judge/front-ends/wire.ts';
import { type FrontEnd, type Place, timeoutMs } from './front-ends.ts';
import { columns, type Program } from './program.ts';
import { type Result, resultOf } from './result.ts';

/** A database on a server, which runs one program after another. */
export class Subject {
  readonly #place: Place;
  /** Sets up each program and reads its final contents, with foreign keys off. */
  readonly #connection: SqlConnection;
  /** The statements that remove the last program's tables. */
  #cleanUp: string[] = [];

  private constructor(place: Place, connection: SqlConnection) {
    this.#place = place;
    this.#connection = connection;
  }

  /** @param mode the value of `foreign-keys`, which is left alone if it is the default */
  static async open(t, { address, port }, database: string, mode = 'auto'): Promise<Subject> {
    const connection = await SqlConnection.open(port, database, timeoutMs);
    await connection.exec('PRAGMA foreign_keys = OFF; PRAGMA user_version = 1');
    if (mode !== 'auto')
      await ask(`http://${address}/v1/namespaces/${database}/settings`, {
        body: { 'foreign-keys': mode },
      });
    const socket = await HranaSocket.open(`ws://${address}/${database}`);
    await socket.hello();
    t.teardown(() => {
      connection.close();
      socket.socket.terminate();
    });
    return new Subject({ address, port, database, socket }, connection);
  }

  /** Opens enough databases to keep the server busy. */
  static openLanes(t, server, mode: string): Promise<Subject[]> {
    const names = Array.from({ length: 10 }, (_, lane) => `${mode}${lane}`);
    return Promise.all(names.map((name) => Subject.open(t, server, name, mode)));
  }

  async run({ scripts, setup }: Program, frontEnd: FrontEnd): Promise<Result> {
    const connection = this.#connection;
    await connection.exec(['BEGIN', ...this.#cleanUp, ...setup, 'COMMIT'].join(';'));
    const outcomes = await frontEnd.run(this.#place, scripts);
    const schema = valuesOf(
      await connection.query(
        "SELECT type, name, sql FROM sqlite_schema WHERE tbl_name NOT GLOB 'dqlited_*'",
      ),
    );
    const objects = schema.filter(
      ([type, name]) => /table|view/.test(type) && !name.startsWith('search_'),
    );
    this.#cleanUp = objects.map(([type, name]) => `DROP ${type} ${name}`);
    const queries = objects.flatMap(([type, name]) =>
      type === 'table' ? `SELECT '${name}', ${columns} FROM ${name}` : [],
    );
    const rows =
      queries.length === 0 ? [] : valuesOf(await connection.query(queries.join(' UNION ALL ')));
    const wrapped = scripts.map(frontEnd.wrap ?? ((script) => script));
    return resultOf(wrapped, frontEnd.stopsAtError, { outcomes, schema, rows });
  }
}

/** Calls `run` for each seed, with `lanes` calls in progress at a time, until one returns false. */
export async function forSeeds<Lane>(
  first: number,
  count: number,
  lanes: readonly Lane[],
  run: (seed: number, lane: Lane) => Promise<boolean>,
): Promise<void> {
  let next = first;
  const runLane = async (lane: Lane): Promise<void> => {
    while (next < first + count) if (!(await run(next++, lane))) next = Infinity;
  };
  await Promise.all(lanes.map(runLane));
}

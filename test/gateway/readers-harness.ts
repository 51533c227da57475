import type { Connection, ConnectionUse, Engine } from '../../src/sql/engine.ts';
import { Harness, type HarnessOptions, ownWrites } from './harness.ts';

/**
 * A harness and a record of its SQL connections' activity. A "reader" is a read connection, which
 * all sessions share.
 */
export interface Observed {
  readonly harness: Harness;
  /**
   * Each statement execution, such as "reader 2: SELECT 1" or "session 1: SELECT 1". Connections
   * are numbered in the order in which they open.
   */
  readonly ran: string[];
  /** The SQL texts that were compiled on read connections. */
  readonly compiled: string[];
  /** The open read connections. */
  readonly open: Set<Connection>;
  /** The number of calls into SQLite. */
  calls: number;
}

/**
 * Creates a harness whose SQL connections are observed.
 * @param wrap wraps the engine before it is observed
 */
export function observed(
  options: HarnessOptions = {},
  wrap: (engine: Engine) => Engine = (engine) => engine,
): Observed {
  const seen = {
    ran: [] as string[],
    compiled: [] as string[],
    open: new Set<Connection>(),
    calls: 0,
  };
  const numbers = { session: 0, reader: 0, writer: 0 };
  const watch = (connection: Connection, use: ConnectionUse): Connection => {
    const name = `${use} ${++numbers[use]}`;
    if (use === 'reader') seen.open.add(connection);
    const close = connection.close.bind(connection);
    connection.close = () => {
      seen.calls++;
      seen.open.delete(connection);
      close();
    };
    const prepare = connection.prepare.bind(connection);
    connection.prepare = (sql, offset = 0) => {
      seen.calls++;
      const text = Buffer.from(sql).toString('latin1');
      if (use === 'reader') seen.compiled.push(text);
      const prepared = prepare(sql, offset);
      const { statement } = prepared;
      if (statement === undefined) return prepared;
      let running = false;
      const { step, reset } = statement;
      statement.step = () => {
        seen.calls++;
        if (!running) seen.ran.push(`${name}: ${text}`);
        running = true;
        return step.call(statement);
      };
      statement.reset = () => {
        seen.calls++;
        running = false;
        reset.call(statement);
      };
      return prepared;
    };
    return connection;
  };
  const wrapEngine = (made: Engine): Engine => {
    const engine = wrap(made);
    const connect = engine.connect.bind(engine);
    engine.connect = (database, use = 'session') => watch(connect(database, use), use);
    return engine;
  };
  const harness = new Harness({
    ...options,
    limits: { ...ownWrites, ...options.limits },
    wrapEngine,
  });
  return Object.assign(seen, { harness });
}

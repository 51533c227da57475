import t from 'tap';
import { ConnectionPool } from '../../src/client/connection-pool.ts';

t.test(
  "a connection survives a change of its leader's address, unless its host is gone",
  async (t) => {
    const closed = [];
    const connections = [
      { dialed: 'current', address: 'new', leaderId: 1n },
      { dialed: 'renamed', address: 'old', leaderId: 1n },
      { dialed: 'gone', address: 'old', leaderId: 1n },
      { dialed: 'deposed', address: 'other', leaderId: 2n },
    ].map((one) => ({ ...one, giveUp: () => closed.push(one.dialed) }));
    const pool = new ConnectionPool(async () => connections.pop(), connections.length);
    while (connections.length > 0) await pool.acquire(undefined);
    await pool.closeOthers({ address: 'new', route: { id: 1n } }, async (at) => at !== 'gone');
    t.same(closed.sort(), ['deposed', 'gone']);
  },
);

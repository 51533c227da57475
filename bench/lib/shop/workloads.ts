/** The workloads of load/shop.go. An interactive one has transactions that span several requests. */
const workloads: Readonly<Record<string, { title: string; isInteractive?: true }>> = {
  insert: { title: 'insert an order' },
  update: { title: 'update an order' },
  page: { title: 'read 20 orders with a join' },
  mix: { title: '80 % reads, 20 % writes' },
  report: { title: 'sum 20 000 orders' },
  transfer: { title: 'transaction: read one order, update two', isInteractive: true },
  signup: { title: 'transaction: add a customer and three orders', isInteractive: true },
};

/** Enough that one slow commit does not hold up the next ones. */
const pacedConnections = 8;

/** A workload, and how it is driven. */
export interface ShopCell {
  readonly name: string;
  readonly title: string;
  readonly workload: string;
  readonly isInteractive: boolean;
  readonly connections: number;
  /** Operations per second. If undefined, each connection runs as fast as it can. */
  readonly rate?: number | undefined;
}

/** Parses a name such as `insert@64`, for 64 connections, or `insert@200/s`, for a fixed rate. */
export function cellOf(name: string): ShopCell {
  const [, workload = '', count, isPaced] = /^(\w+)@([1-9]\d*)(\/s)?$/.exec(name) ?? [];
  const known = Object.hasOwn(workloads, workload) ? workloads[workload] : undefined;
  if (known === undefined) {
    const names = Object.keys(workloads).join(', ');
    throw new Error(`${name} must look like insert@64 or insert@200/s, for ${names}`);
  }
  const drive = isPaced
    ? { connections: pacedConnections, rate: Number(count) }
    : { connections: Number(count) };
  return { name, workload: `shop-${workload}`, isInteractive: false, ...known, ...drive };
}

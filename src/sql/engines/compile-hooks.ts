import type { SqliteBuild } from './build.ts';
import { type CompileBudget, maxDepth } from './compile-budget.ts';
import { unsupportedBuild } from './function-locations.ts';
import { instantiate } from './small-modules.ts';
import type { WasmMemory } from './wasm-memory.ts';

interface WalkerLayout {
  /** The indexes of `selectExpander` and `resolveExprStep` in the function table. */
  readonly expandSelect: number;
  readonly resolveExpression: number;
  /** Whether an expression records its height. It does if the build limits that height. */
  readonly hasHeights: boolean;
}

/**
 * The layout of each build. Finding it at startup would be slow, so
 * `test/sql/compile-hooks.test.ts` finds it, and reports the values for a new build.
 */
export const walkerLayouts: Readonly<Record<string, WalkerLayout>> = {
  'sqlite-wasm 3.55.0': { expandSelect: 111, resolveExpression: 95, hasHeights: true },
  'wa-sqlite 3.53.0': { expandSelect: 215, resolveExpression: 225, hasHeights: false },
};

// Offsets in SQLite's private structures: Walker, Expr, Select, SrcList, SrcItem and Mem.
const walkerAt = { scope: 24 } as const;
const expressionAt = { flags: 4, left: 12, list: 20, height: 24 } as const;
const selectAt = { from: 24 } as const;
const fromAt = { items: 8 } as const;
const itemAt = { flags: 12, using: 40, end: 48 } as const;
const valueAt = { connection: 20 } as const;
const itemFlag = { natural: 0x4, using: 0x8_0000 } as const;
/** EP_TokenOnly and EP_Leaf */
const leafFlags = 0x81_0000;
/** Enough for a `sqlite3_context` or a `Mem`. */
const structBytes = 64;

/** SQLITE_MAX_COLUMN */
const maxColumns = 2000;

/**
 * Lets the budget see each SELECT before SQLite expands it, and each expression before SQLite
 * resolves it. Looking up names allocates nothing, ignores the authorizer's refusal, and within a
 * view does not even call the authorizer, so no public callback can stop it.
 * @param refuses returns true if the compilation on this `sqlite3 *` must fail
 * @throws Failure if the build is unknown
 */
export function hookCompiler(
  build: SqliteBuild,
  budget: CompileBudget,
  refuses: (connection: number) => boolean,
): void {
  const { memory, table } = build;
  const layout = walkerLayouts[build.name];
  if (layout === undefined) throw unsupportedBuild('its compiler has an unknown layout');
  const failAllocation = allocationFailure(build);
  const hook = (index: number, isRefused: (walker: number, node: number) => boolean): void => {
    const aborts = (walker: number, node: number): boolean => {
      // A walker starts with its parser, and a parser with its connection.
      const connection = memory.readUint32(memory.readUint32(walker));
      if (!(refuses(connection) || isRefused(walker, node))) return false;
      failAllocation(connection);
      return true;
    };
    table.set(index, instantiate('walkerHook', { run: table.get(index), aborts }).visit);
  };
  hook(layout.expandSelect, (_, select) => budget.refusesSelect(joinComparisons(memory, select)));
  hook(layout.resolveExpression, (walker, expression) => {
    if (isLeaf(memory, expression)) return false;
    return budget.refusesExpression(
      memory.readUint32(walker + walkerAt.scope),
      layout.hasHeights
        ? memory.readUint32(expression + expressionAt.height)
        : chainHeight(memory, expression),
    );
  });
}

/**
 * Returns a function that makes a connection act as if an allocation had failed, which SQLite can
 * handle at any point. The API only offers that to SQL functions, so this imitates a call to one.
 */
function allocationFailure({ api, memory }: SqliteBuild): (connection: number) => void {
  const context = memory.allocate(2 * structBytes);
  const result = context + structBytes;
  memory.bytes.fill(0, context, result + structBytes);
  memory.writeInt32(context, result);
  return (connection) => {
    memory.writeInt32(result + valueAt.connection, connection);
    api.sqlite3_result_error_nomem(context);
  };
}

function isLeaf(memory: WasmMemory, expression: number): boolean {
  if ((memory.readUint32(expression + expressionAt.flags) & leafFlags) !== 0) return true;
  const { left, list } = expressionAt;
  return memory.readUint32(expression + left) === 0 && memory.readUint32(expression + list) === 0;
}

/** Measures a chain such as `a + b + c`, the only kind of nesting that the parser does not limit. */
function chainHeight(memory: WasmMemory, expression: number): number {
  let height = 1;
  let node = expression;
  while (node !== 0 && !isLeaf(memory, node) && height <= maxDepth.anyThread + 1) {
    node = memory.readUint32(node + expressionAt.left);
    height++;
  }
  return height;
}

/**
 * Returns an upper bound on the comparisons of names for the NATURAL and USING joins of a SELECT.
 * SQLite looks for each name in all tables to its left, in one uninterruptible pass.
 */
function joinComparisons(memory: WasmMemory, select: number): number {
  const from = memory.readUint32(select + selectAt.from);
  // Each list starts with its length.
  const lengthOf = (list: number): number => (list === 0 ? 0 : memory.readUint32(list));
  let lookups = 0;
  for (let i = 1; i < lengthOf(from); i++) {
    const item = from + fromAt.items + i * itemAt.end;
    const flags = memory.readUint32(item + itemAt.flags);
    if ((flags & itemFlag.natural) !== 0) lookups += i * maxColumns;
    else if ((flags & itemFlag.using) !== 0)
      lookups += i * lengthOf(memory.readUint32(item + itemAt.using));
  }
  return lookups * maxColumns;
}

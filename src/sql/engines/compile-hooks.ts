import type { SqliteBuild, WalkerLayout } from './build.ts';
import { type CompileBudget, maxDepth } from './compile-budget.ts';
import { unsupportedBuild } from './function-locations.ts';
import { flags, offsets, sizes } from './private-structs.ts';
import { instantiate } from './small-modules.ts';
import type { WasmMemory } from './wasm-memory.ts';

/**
 * The layout of each build that does not export its own. Finding it at startup would be slow, so
 * `test/sql/compile-hooks.test.ts` finds it, and reports the values for a new build.
 */
export const walkerLayouts: Readonly<Record<string, WalkerLayout>> = {
  'sqlite-wasm 3.55.0': { expandSelect: 111, resolveExpression: 95, hasHeights: true },
  'wa-sqlite 3.53.0': { expandSelect: 215, resolveExpression: 225, hasHeights: false },
};

const { Expr, IdList, Mem, Parse, Select, SrcItem, SrcList, Walker } = offsets;
const leafFlags = flags.EP_TokenOnly | flags.EP_Leaf;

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
  const layout = build.walkers ?? walkerLayouts[build.name];
  if (layout === undefined) throw unsupportedBuild('its compiler has an unknown layout');
  const failAllocation = allocationFailure(build);
  const hook = (index: number, isRefused: (walker: number, node: number) => boolean): void => {
    const aborts = (walker: number, node: number): boolean => {
      const connection = memory.readUint32(memory.readUint32(walker + Walker.pParse) + Parse.db);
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
      memory.readUint32(walker + Walker.u),
      layout.hasHeights
        ? memory.readUint32(expression + Expr.nHeight)
        : chainHeight(memory, expression),
    );
  });
}

/**
 * Returns a function that makes a connection act as if an allocation had failed, which SQLite can
 * handle at any point. The API only offers that to SQL functions, so this imitates a call to one.
 */
export function allocationFailure({ api, memory }: SqliteBuild): (connection: number) => void {
  const result = memory.allocate(sizes.Mem + sizes.sqlite3_context);
  const context = result + sizes.Mem;
  memory.bytes.fill(0, result, context + sizes.sqlite3_context);
  memory.writeInt32(context + offsets.sqlite3_context.pOut, result);
  return (connection) => {
    memory.writeInt32(result + Mem.db, connection);
    api.sqlite3_result_error_nomem(context);
  };
}

function isLeaf(memory: WasmMemory, expression: number): boolean {
  if ((memory.readUint32(expression + Expr.flags) & leafFlags) !== 0) return true;
  const { pLeft: left, x: list } = Expr;
  return memory.readUint32(expression + left) === 0 && memory.readUint32(expression + list) === 0;
}

/** Measures a chain such as `a + b + c`, the only kind of nesting that the parser does not limit. */
function chainHeight(memory: WasmMemory, expression: number): number {
  let height = 1;
  let node = expression;
  while (node !== 0 && !isLeaf(memory, node) && height <= maxDepth.anyThread + 1) {
    node = memory.readUint32(node + Expr.pLeft);
    height++;
  }
  return height;
}

/**
 * Returns an upper bound on the comparisons of names for the NATURAL and USING joins of a SELECT.
 * SQLite looks for each name in all tables to its left, in one uninterruptible pass.
 */
function joinComparisons(memory: WasmMemory, select: number): number {
  const from = memory.readUint32(select + Select.pSrc);
  const lengthAt = (list: number, offset: number): number =>
    list === 0 ? 0 : memory.readUint32(list + offset);
  let lookups = 0;
  for (let i = 1; i < lengthAt(from, SrcList.nSrc); i++) {
    const item = from + SrcList.a + i * sizes.SrcItem;
    const join = memory.readUint32(item + SrcItem.fg);
    if ((join & flags.isNatural) !== 0) lookups += i * maxColumns;
    else if ((join & flags.isUsing) !== 0)
      lookups += i * lengthAt(memory.readUint32(item + SrcItem.u3), IdList.nId);
  }
  return lookups * maxColumns;
}

type Factors = Record<string, readonly unknown[]>;
type Row<F extends Factors> = { [Name in keyof F]: F[Name][number] };

/**
 * Returns combinations in which every value of each factor meets every value of each other one. It
 * greedily takes the combination that covers the most missing pairs, and `seed` breaks the ties.
 */
export function coveringPairs<F extends Factors>(factors: F, seed: number): Row<F>[] {
  const all = Object.entries(factors).reduce(
    (rows, [name, values]) =>
      rows.flatMap((row) => values.map((value) => ({ ...row, [name]: value }))),
    [{}],
  );
  all.push(...all.splice(0, seed % all.length));
  const missing = new Set(all.flatMap(pairsIn));
  const gain = (row: object) => pairsIn(row).filter((pair) => missing.has(pair)).length;
  const chosen = [];
  while (missing.size > 0) {
    const best = all.reduce((a, b) => (gain(b) > gain(a) ? b : a));
    for (const pair of pairsIn(best)) missing.delete(pair);
    chosen.push(best);
  }
  return chosen;
}

function pairsIn(row: object): string[] {
  const values = Object.entries(row);
  return values.flatMap((a, at) => values.slice(at + 1).map((b) => `${a} ${b}`));
}

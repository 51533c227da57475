/**
 * Makes column names unique, for use as object keys. JSON parsers keep only the last of several
 * duplicate keys, so the last column keeps its name and earlier duplicates are numbered: `id:1`,
 * `id:2`, `id`.
 */
export function distinctNames(columns: readonly string[]): readonly string[] {
  if (columns.length < 2) return columns;
  const lastOf = new Map(columns.map((name, i) => [name, i]));
  if (lastOf.size === columns.length) return columns;
  const numbers = new Map<string, number>();
  return columns.map((name, i) => {
    if (lastOf.get(name) === i) return name;
    let number = (numbers.get(name) ?? 0) + 1;
    while (lastOf.has(`${name}:${number}`)) number++;
    numbers.set(name, number);
    return `${name}:${number}`;
  });
}

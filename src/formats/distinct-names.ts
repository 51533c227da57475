/**
 * Names for the members of an object. A parser of JSON keeps only the last member of a name. So the last column keeps its name, and
 * earlier ones with the same name get a number: `id:1`, `id:2`, `id`.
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

/** Formats the size of a database, like `0.25 MB` or `120 MB`, in the unit of `max-size`. */
export function megabytes(bytes: number): string {
  const size = bytes / 1024 ** 2;
  return `${size.toFixed(size < 10 ? 2 : 0)} MB`;
}

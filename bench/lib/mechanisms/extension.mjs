/** Adds the function that the workload `function` calls, which only SQL threads can run. */
// biome-ignore lint/style/noDefaultExport: the server expects it
export default function (sqlite) {
  sqlite.function('lowercase', { deterministic: true }, (text) => text.toLowerCase());
}

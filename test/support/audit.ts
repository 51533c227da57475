/** Returns the audit trail's records for one type of event. */
export function auditOf(log: string, event: string): unknown[] {
  const lines = log.split('\n').filter((line) => line.includes(`"audit":"${event}"`));
  return lines.map((line) => JSON.parse(line));
}

/** What to do with a server that was removed from its cluster. */
export const afterRemoval =
  'stop it, and never start its data directory again; the machine can join as a new server, with an empty one';

export const removalNotice = `this server was removed from the cluster: ${afterRemoval}`;

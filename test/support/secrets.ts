/** Matches the passwords, tokens and keys that tests use. */
const secrets = new RegExp(
  [
    // Test passwords start with "let me see", "let me do" or "let me in". In an HTTP header they
    // are base64-encoded with the user name, so the next pattern matches such headers instead.
    'let(?: |%20)me(?: |%20)(?:see|do|in)',
    '(?:Basic|Bearer) [\\w+/]{8}',
    'scrypt:\\d',
    'eyJ[\\w-]+\\.eyJ',
    'dqlited-join:[\\w-]{8}',
    // The base64 prefixes of P-256 private keys.
    'MIGHAgEAMBMGByqGSM49|MHcCAQEE',
  ].join('|'),
);

/** Fails the test if the log contains a secret. Every test server's log is checked this way. */
export function refuseSecrets(log: string): void {
  const found = secrets.exec(log);
  if (found === null) return;
  const around = log.slice(Math.max(0, found.index - 300), found.index + 100);
  throw new Error(`a server has written a secret into its log: ${around}`);
}

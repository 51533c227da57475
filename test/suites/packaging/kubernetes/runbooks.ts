/** Provokes the emergencies of the Kubernetes runbooks, and types their commands. */
import { setTimeout as pause } from 'node:timers/promises';
import type { Test } from 'tap';
import { blocksOf } from '../../docs/page.ts';
import type { Operator } from './operator.ts';

const runbook = (heading: string): string[] =>
  blocksOf('docs/operations/kubernetes-runbooks.md', heading);
const [stopServer, startServer] = runbook('Stop a server');
const [startOperator, endOperator] = runbook('Run a command as the operator');
const [history, undo, restoreDatabase] = runbook('A wrong DELETE');
const [replaceVolume] = runbook('A volume is lost');
const [salvage] = runbook('A volume is damaged');
const [stopAll, inspect, recover, startSurvivor, startOthers] = runbook('The majority is lost');
const [emptyFirst, restoreCluster] = runbook('Everything is lost');
const [renew] = runbook('The certificates have expired');

/** Deletes the volumes and pods of these servers, and waits for their empty successors. */
async function loseVolumes(operator: Operator, ...indexes: number[]): Promise<void> {
  const each = (prefix: string): string => indexes.map((index) => prefix + index).join(' ');
  const volumes = `kubectl get pvc ${each('data-dqlited-')} --no-headers -o custom-columns=:spec.volumeName`;
  const lost = (await operator.type(volumes)).trim().split('\n');
  await operator.type(`kubectl delete pvc ${each('data-dqlited-')} --wait=false
    kubectl delete pod --now ${each('dqlited-')}`);
  const isNew = (name: string): boolean => name.startsWith('volume-') && !lost.includes(name);
  await operator.expect(volumes, (names) => names.trim().split('\n').every(isNew));
}

/** Returns the writers' rows in the files that the runbook's `salvage` has copied. */
async function salvagedIds(operator: Operator): Promise<string[]> {
  const rows = await operator.type("sqlite3 salvaged/app* 'SELECT id FROM writes'; rm -r salvaged");
  return rows.trim().split('\n');
}

export async function replaceLostVolume(t: Test, operator: Operator): Promise<void> {
  const volume = 'kubectl get pvc data-dqlited-1 -o jsonpath={.spec.volumeName}';
  const lost = await operator.type(volume);
  t.not(lost, '');
  await operator.type(replaceVolume);
  await operator.expect(volume, (name) => name !== '' && name !== lost);
}

export async function salvageDamagedVolume(t: Test, operator: Operator): Promise<void> {
  const earlier = operator.acknowledged.map(({ id }) => id);
  t.match(await operator.type(stopServer), /no problems found/);
  const others = await operator.type('kubectl get pod dqlited-0 dqlited-2 --no-headers');
  t.match(others, /Running.*\n.*Running/, 'the other servers keep running');
  const inPod = 'kubectl exec dqlited-1 -c stopped --';
  await operator.type(
    `${inPod} sh -c 'for file in /var/lib/dqlited/metadata?; do echo damage >$file; done'`,
  );
  await t.rejects(operator.type(`${inPod} dqlited doctor /var/lib/dqlited`), {
    stdout: /metadata/,
  });
  await operator.type(salvage);
  const salvaged = new Set(await salvagedIds(operator));
  t.equal(earlier.filter((id) => !salvaged.has(id)).length, 0, 'the export has the earlier rows');
  await operator.type(replaceVolume + startServer);
}

export async function undoDelete(t: Test, operator: Operator): Promise<void> {
  const sql = (text: string, database = 'app'): Promise<string> =>
    operator.type(
      `kubectl exec job/dqlited-operator -- dqlited sql --format csv ${database} "${text}"`,
    );
  const notes = async (database?: string): Promise<string[]> =>
    (await sql('SELECT text FROM notes ORDER BY id', database)).trim().split(/\s+/).slice(1);

  t.match(await operator.type(startOperator), /\bapp\b/);
  await sql(`CREATE TABLE notes (id INTEGER PRIMARY KEY, text);
    INSERT INTO notes VALUES (1, 'tea'), (2, 'milk')`);
  // The archive records the time in steps, so keep this moment clear of both commits.
  await pause(2000);
  const moment = new Date().toISOString();
  await pause(2000);
  await sql('DELETE FROM notes');
  await sql("INSERT INTO notes VALUES (3, 'later')");

  const deletion = /^(\S+) .*notes: 2 deleted/m;
  const [, id] = deletion.exec(await operator.expect(history, (lines) => deletion.test(lines)));
  const command = `${undo.trim().replace('48213', id)} --yes`;
  await t.rejects(
    operator.type(command.replace('job/dqlited-operator', 'dqlited-0')),
    { stderr: /server may not open "app"/ },
    'a server still may not undo',
  );
  await operator.type(command);
  t.strictSame(await notes(), ['tea', 'milk', 'later']);

  // Replacing the database itself would discard the writers' later rows.
  const toCopy = restoreDatabase.replace(/--at ".*"/, `--at ${moment}`);
  await operator.type(toCopy.replace('--as app', '--as earlier'));
  t.strictSame(await notes('earlier'), ['tea', 'milk']);

  await operator.type(endOperator);
  await operator.expect('kubectl get pods,secrets', (all) => !all.includes('-operator'));
}

export async function recoverFromTwoLostVolumes(t: Test, operator: Operator): Promise<void> {
  const earlier = operator.acknowledged.map(({ id }) => id);
  // The survivor is a follower, whose log can be shorter than the leader's.
  if ((await operator.leader()).endsWith('-0')) {
    await operator.type('kubectl exec dqlited-0 -- dqlited cluster transfer');
  }
  await loseVolumes(operator, 1, 2);
  await operator.expect('kubectl exec dqlited-0 -- dqlited status || true', (status) =>
    status.includes('dqlited recover --help'),
  );
  await t.rejects(operator.type(recover.replace(' -c stopped', '')), {
    stderr: /in use by process 1: .*"Stop a server" in docs\/operations\/kubernetes-runbooks.md/,
  });

  t.match(await operator.type(stopAll + inspect), /entries \d+ to \d+, the last of term \d+/);
  await operator.type(salvage.replaceAll('dqlited-1', 'dqlited-0'));
  const had = await salvagedIds(operator);
  const hadSet = new Set(had);
  t.equal(earlier.filter((id) => !hadSet.has(id)).length, 0, 'the survivor has the earlier rows');
  const excused = operator.excuseWritesOutside(hadSet);
  t.comment(`the survivor has ${had.length} rows, and lacks ${excused} acknowledged ones`);

  await operator.type(recover + startSurvivor);
  const running = await operator.type(
    'kubectl get pods --selector=app.kubernetes.io/name=dqlited --field-selector=status.phase=Running -o name',
  );
  t.match(running, /^\S+-0\n$/, 'only the survivor has started');
  await operator.type(startOthers);
  const stored = new Set(await operator.storedIds());
  t.equal(had.filter((id) => !stored.has(id)).length, 0, 'every row of the survivor is there');
}

export async function restoreInPlace(operator: Operator, image: string): Promise<void> {
  const cluster = await operator.stopWritersOnceArchived();
  await loseVolumes(operator, 0, 1, 2);
  const listed = await operator.type(emptyFirst);
  if (!listed.includes(cluster)) throw new Error(`${cluster} is not listed in ${listed}`);
  await operator.type(restoreCluster.replace('NAME', cluster) + startSurvivor + startOthers);
  await operator.startWriters(image, 'dqlited-client');
}

export async function renewCertificates(t: Test, operator: Operator): Promise<void> {
  const served = (): Promise<string> =>
    operator.expect('kubectl exec dqlited-0 -- cat /var/lib/dqlited-tls/tls.crt', () => true);
  const before = await served();
  await operator.type(renew);
  t.not(await served(), before);
}

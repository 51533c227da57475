import { spawn } from 'node:child_process';
import { mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as pause } from 'node:timers/promises';
import type { Test } from 'tap';
import { until } from '../../../support/until.ts';
import { root } from '../../docs/page.ts';
import type { KubernetesNode } from './node.ts';

const writerCount = 8;
/** Matches "dqlited" where it names Kubernetes objects, rather than the program or a directory. */
const objectName = /(?<=[^-]|data-)dqlited(?=-\d|-stopped|-operator|:9001)|(?<=name=)dqlited/g;

/** Polls for deleted pods, because a watch can begin after a successor has taken the pod's name. */
const pollingKubectl = `kubectl() {
  if [[ "$*" != 'delete pod'* ]]; then command kubectl "$@"; return; fi
  command kubectl "$@" --wait=false
  while [ -n "$(command kubectl get pods -o jsonpath='{..deletionTimestamp}')" ]; do sleep 0.2; done
}
`;

/** Types the manual's commands in one namespace, and checks what they do to a pod of writers. */
export class Operator {
  acknowledged: { writer: number; id: string; atMs: number }[] = [];
  /** The pods whose containers a step has killed, by UID. */
  readonly #killed = new Set<string>();
  /** The name and restart count of every pod that has restarted, also of deleted ones, by UID. */
  readonly #restarted = new Map<string, { name: string; restarts: number }>();
  readonly #failures: string[] = [];
  readonly #node: KubernetesNode;
  readonly #namespace: string;
  readonly #name: string;
  readonly directory: string;

  /** @param name the name of the StatefulSet, where the manual has "dqlited" */
  constructor(node: KubernetesNode, namespace: string, name = 'dqlited') {
    this.#name = name;
    this.#node = node;
    this.#namespace = namespace;
    this.directory = join(node.directory, namespace);
    mkdirSync(this.directory);
    symlinkSync(join(root, 'packaging'), join(this.directory, 'packaging'));
  }

  /** Creates the namespace with Kubernetes' strictest security profile, and switches to it. */
  async enter(archiveShare = this.#namespace): Promise<void> {
    await this.type(`kubectl create namespace ${this.#namespace}
      kubectl label namespace ${this.#namespace} pod-security.kubernetes.io/enforce=restricted
      kubectl config set-context --current --namespace ${this.#namespace}`);
    await this.#node.addArchiveClaim(this.#namespace, archiveShare);
    const columns = ':metadata.uid,:metadata.name,:status.containerStatuses[0].restartCount';
    this.follow(`kubectl get pods --watch --no-headers -o 'custom-columns=${columns}'`, (line) => {
      const [uid, name, restarts] = line.split(/ +/);
      if (Number(restarts) > 0) this.#restarted.set(uid, { name, restarts: Number(restarts) });
    });
  }

  type(script: string): Promise<string> {
    const own = script
      .replaceAll(/\.default\b/g, `.${this.#namespace}`)
      .replaceAll(objectName, this.#name);
    return this.#node.run(pollingKubectl + own, this.directory);
  }

  /** Starts a command that runs until the node stops, at the latest. */
  follow(script: string, onLine: (line: string) => void): void {
    const child = spawn(...this.#node.shell(script), { stdio: ['ignore', 'pipe', 'ignore'] });
    createInterface(child.stdout).on('line', onLine);
  }

  write(name: string, text: string): void {
    this.#node.write(join(this.#namespace, name), text);
  }

  async startWriters(image: string, service: string): Promise<void> {
    await this.type(`kubectl delete secret ops --ignore-not-found
      kubectl create secret generic ops --from-file=dqlited-certs/ops`);
    const code = readFileSync(join(import.meta.dirname, 'writers.mjs'), 'utf8');
    const url = `dqlite://${service}:9001/app?tls=/tls`;
    const container = {
      name: 'writers',
      image,
      command: ['node', '--input-type=module', '--eval', code],
      args: ['/opt/dqlited/dist/js/client.js', url, String(writerCount)],
      // A pod without a request gets almost no CPU time while a server starts.
      resources: { requests: { cpu: '500m' } },
      volumeMounts: [{ name: 'tls', mountPath: '/tls' }],
      securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: ['ALL'] } },
    };
    const spec = {
      containers: [container],
      volumes: [{ name: 'tls', secret: { secretName: 'ops' } }],
      securityContext: { runAsNonRoot: true, seccompProfile: { type: 'RuntimeDefault' } },
    };
    await this.#node.apply([
      { apiVersion: 'v1', kind: 'Pod', metadata: { name: 'writers' }, spec },
    ]);
    await this.type('kubectl wait --for=condition=Ready pod/writers --timeout=2m');
    this.follow('kubectl logs --follow writers', (line) => {
      const [, writer, id, atMs] = /^(\d+) (\S+) (\d+)$/.exec(line) ?? [];
      if (id === undefined) this.#failures.push(line);
      else this.acknowledged.push({ writer: Number(writer), id, atMs: Number(atMs) });
    });
  }

  /**
   * Stops the writers, and waits for their last write to be archived, which happens asynchronously.
   * Returns the name of the cluster's archive.
   */
  async stopWritersOnceArchived(): Promise<string> {
    await this.type('kubectl delete pod writers');
    const inPod = 'kubectl exec dqlited-0 --';
    const ranges = JSON.parse(await this.type(`${inPod} dqlited backup list --json`));
    const { cluster } = ranges.reduce((a, b) => (a.until > b.until ? a : b));
    const restore = `dqlited restore --cluster ${cluster} --yes --database app /tmp/app.db`;
    const last = this.acknowledged.at(-1).id;
    await this.expect(`${inPod} sh -c '${restore} && grep -c ${last} /tmp/app.db'`, () => true);
    return cluster;
  }

  /** Forgets the acknowledged writes that a recovery is allowed to lose, and returns their number. */
  excuseWritesOutside(kept: ReadonlySet<string>): number {
    const count = this.acknowledged.length;
    this.acknowledged = this.acknowledged.filter(({ id }) => kept.has(id));
    return count - this.acknowledged.length;
  }

  /** Sends SIGKILL to the server in the leader's pod, and waits for the kubelet to restart it. */
  async killLeader(): Promise<void> {
    const pod = await this.leader();
    const { metadata, status } = JSON.parse(await this.type(`kubectl get pod ${pod} -o json`));
    this.#killed.add(metadata.uid);
    const id = status.containerStatuses[0].containerID.replace('containerd://', '');
    await this.type(`ctr --namespace k8s.io tasks kill --signal SIGKILL ${id}`);
    await until(
      () => this.#restarted.has(metadata.uid),
      () => `${pod} restarts`,
    );
  }

  /** Returns the name of the leader's pod. */
  async leader(): Promise<string> {
    const { leader } = JSON.parse(
      await this.type('kubectl exec dqlited-0 -- dqlited status --json'),
    );
    return leader.address.split('.')[0];
  }

  /** Repeats a command until it succeeds, and its output is as wanted. Returns that output. */
  async expect(script: string, isWanted: (output: string) => boolean): Promise<string> {
    let output = '';
    const attempt = async (): Promise<boolean> => {
      try {
        output = await this.type(script);
        if (isWanted(output)) return true;
      } catch (error) {
        output = `${error.message}${error.stdout}`;
      }
      // Each attempt starts programs, which compete with the servers for the CPUs.
      return pause(2000, false);
    };
    await until(attempt, () => `${script}\n${output}`, 3);
    return output;
  }

  /**
   * Runs one step as a subtest. Afterwards the cluster must be healthy with this many members, and
   * have every acknowledged write exactly once. Reports the longest gap between a writer's writes.
   */
  async step(t: Test, name: string, replicas: number, act: (t: Test) => Promise<unknown>) {
    // Each step builds on the previous ones.
    if (!t.passing()) return;
    await t.test(name, { timeout: 900_000 }, async (t) => {
      const fromMs = Date.now();
      try {
        await act(t);
        await this.#untilHealthy(replicas);
        const pauseMs = await this.#longestPauseSince(fromMs);
        const failures = this.#failures.splice(0);
        const seconds = Math.round((Date.now() - fromMs) / 1000);
        t.comment(
          `${name}: ${seconds} s, longest pause ${pauseMs} ms, ${failures.length} failed calls, ${this.acknowledged.length} writes so far`,
        );
        for (const failure of new Set(failures)) t.comment(failure);
        await this.#audit(t);
      } catch (error) {
        t.error(error);
      }
      if (t.passing()) return;
      t.comment(
        await this.type(`kubectl get pods,pvc -o wide; kubectl events --types=Warning
          for pod in $(kubectl get pods -o name); do kubectl logs --all-containers --prefix --tail=30 $pod || true; done`),
      );
    });
  }

  async #untilHealthy(replicas: number): Promise<void> {
    const count = (text: string, pattern: RegExp): number => text.match(pattern)?.length ?? 0;
    await this.expect(
      'kubectl get pods --selector=app.kubernetes.io/name=dqlited --no-headers',
      (pods) => count(pods, /\n/g) === replicas && count(pods, /1\/1 +Running/g) === replicas,
    );
    await this.expect(
      'kubectl exec dqlited-0 -- dqlited status',
      (status) =>
        status.includes('all is well') &&
        count(status, /:9001 +voter /g) === 3 &&
        count(status, /:9001 +(standby|spare) /g) === replicas - 3,
    );
  }

  /** Waits until every writer has written again, so that no pause is still open. */
  async #longestPauseSince(fromMs: number): Promise<number> {
    const toMs = Date.now();
    const timesOf = (writer: number): number[] =>
      this.acknowledged.filter((one) => one.writer === writer).map(({ atMs }) => atMs);
    const writers = Array.from({ length: writerCount }, (_, writer) => writer);
    await until(
      () => writers.every((writer) => timesOf(writer).at(-2) > toMs),
      () => `all writers write (${this.#failures.at(-1)})`,
    );
    const gaps = writers
      .map(timesOf)
      .flatMap((times) => times.slice(1).map((atMs, i) => (atMs > fromMs ? atMs - times[i] : 0)));
    return gaps.reduce((a, b) => Math.max(a, b));
  }

  async #audit(t: Test): Promise<void> {
    const expected = this.acknowledged.map(({ id }) => id);
    const rows = await this.storedIds();
    const stored = new Set(rows);
    t.equal(expected.filter((id) => !stored.has(id)).length, 0, 'no acknowledged write is lost');
    t.equal(stored.size, rows.length, 'no write is repeated');
    const crashed = [...this.#restarted].filter(
      ([uid, { restarts }]) => restarts > Number(this.#killed.has(uid)),
    );
    t.strictSame(crashed, [], 'no server or client has restarted, unless it was killed');
  }

  async storedIds(): Promise<string[]> {
    const sql = 'dqlited sql --servers dqlited:9001 --tls-dir /tls --format csv app';
    const rows = await this.type(`kubectl exec writers -- ${sql} 'SELECT id FROM writes'`);
    return rows.trim().split(/\s+/).slice(1);
  }
}

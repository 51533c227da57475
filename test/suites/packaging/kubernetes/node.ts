/** A real Kubernetes cluster of one node, with containerd, kube-proxy and CoreDNS. */
import { spawn } from 'node:child_process';
import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { program } from '../../../support/daemon.ts';
import { textSetting } from '../../../support/settings.ts';
import { condaPrograms } from '../../interop/tools.ts';
import { pauseImage, present } from '../images.ts';
import { command } from '../machine.ts';
import { helmDirectory } from './helm.ts';

const version = '1.34.3';
const nodeIp = '10.244.0.1';
const volumeCount = 48;

function kubernetesDirectory(): string {
  const parts = ['node', 'server', 'client'].map((part) => `kubernetes-${part}=${version}`);
  return present(condaPrograms(...parts, 'etcd=3.4.16', 'coredns=1.8.4')).command;
}

export class KubernetesNode {
  /** Holds the configuration, the logs and the volumes. */
  readonly directory = mkdtempSync(join(tmpdir(), 'dqlited-node-'));
  readonly #path = [
    dirname(program),
    helmDirectory(),
    kubernetesDirectory(),
    dirname(process.execPath),
  ];
  /** Process 1 of the node, which ends when its input closes, and so also if this process dies. */
  readonly #init = spawn(
    join(import.meta.dirname, 'isolate.sh'),
    ['bash', '-c', 'echo; cat; exit'],
    {
      cwd: this.directory,
      detached: true,
      stdio: ['pipe', 'pipe', 'inherit'],
    },
  );
  readonly #exit = once(this.#init, 'exit');
  #initId = '';

  /** Starts Kubernetes with the images in these archives, and with empty volumes for claims. */
  async start(images: readonly string[]): Promise<void> {
    await Promise.race([once(this.#init.stdout, 'data'), this.#exit]);
    if (this.#init.exitCode !== null) throw new Error('could not isolate the node');
    const childOf = async (id) => (await command('pgrep', '--parent', String(id))).trim();
    this.#initId = await childOf(await childOf(this.#init.pid));
    for (const [name, content] of Object.entries(configuration(this.directory))) {
      this.write(name, content);
    }
    await this.run(startScript([await pauseImage(), ...images]));
    const volumes = Array.from({ length: volumeCount }, (_, i) => this.volume(`volume-${i}`));
    await this.apply(volumes);
  }

  async stop(): Promise<void> {
    this.#init.stdin.end();
    await this.#exit;
    rmSync(this.directory, { recursive: true });
  }

  /** Returns the command line that runs a shell script on the node. */
  shell(script: string, directory = this.directory): [string, string[]] {
    const variables = [
      `PATH=${this.#path.join(':')}:${textSetting('PATH', '')}`,
      `HOME=${this.directory}`,
      'AWS_EC2_METADATA_DISABLED=true',
    ];
    const bash = ['bash', '--norc', '-euo', 'pipefail', '-c', script];
    const env = ['env', '--ignore-environment', `--chdir=${directory}`, ...variables];
    return ['nsenter', ['--all', `--target=${this.#initId}`, ...env, ...bash]];
  }

  /** Runs a shell script on the node, and returns its output. Rejects if a command fails. */
  run(script: string, directory?: string): Promise<string> {
    const [nsenter, args] = this.shell(script, directory);
    return command(nsenter, ...args);
  }

  apply(items: readonly object[]): Promise<string> {
    this.write('objects.json', { apiVersion: 'v1', kind: 'List', items });
    return this.run('kubectl apply --filename objects.json');
  }

  write(name: string, content: string | object): void {
    const path = join(this.directory, name);
    mkdirSync(dirname(path), { recursive: true });
    const text = typeof content === 'string' ? content : JSON.stringify(content);
    writeFileSync(path, text, { mode: 0o600 });
  }

  /** Describes a volume that belongs to root and has lost+found, like a fresh file system. */
  volume(name: string, accessMode = 'ReadWriteOnce', directory = name): object {
    const path = join(this.directory, directory);
    mkdirSync(join(path, 'lost+found'), { recursive: true });
    const matchExpressions = [{ key: 'kubernetes.io/hostname', operator: 'Exists' }];
    const spec = {
      capacity: { storage: '10Gi' },
      accessModes: [accessMode],
      local: { path },
      nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions }] } },
    };
    return { apiVersion: 'v1', kind: 'PersistentVolume', metadata: { name }, spec };
  }

  /** Creates the claim `backups`. Like a file server's export, `share` can serve several namespaces. */
  async addArchiveClaim(namespace: string, share: string): Promise<void> {
    const volumeName = `backups-${namespace}`;
    const resources = { requests: { storage: '10Gi' } };
    await this.apply([
      this.volume(volumeName, 'ReadWriteMany', `backups-${share}`),
      {
        apiVersion: 'v1',
        kind: 'PersistentVolumeClaim',
        metadata: { name: 'backups', namespace },
        spec: { accessModes: ['ReadWriteMany'], resources, volumeName },
      },
    ]);
  }
}

function configuration(directory: string): Record<string, string | object> {
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const cluster = { server: `https://${nodeIp}:6443`, 'insecure-skip-tls-verify': true };
  const ipam = { type: 'host-local', subnet: '10.244.0.0/24' };
  return {
    'accounts.key': privateKey.export({ type: 'sec1', format: 'pem' }),
    'tokens.csv': 'token,admin,1,system:masters\n',
    '.kube/config': {
      apiVersion: 'v1',
      kind: 'Config',
      clusters: [{ name: 'test', cluster }],
      users: [{ name: 'admin', user: { token: 'token' } }],
      contexts: [{ name: 'test', context: { cluster: 'test', user: 'admin' } }],
      'current-context': 'test',
    },
    'cni/pods.conflist': {
      cniVersion: '1.0.0',
      name: 'pods',
      plugins: [
        { type: 'bridge', bridge: 'pods', isDefaultGateway: true, hairpinMode: true, ipam },
      ],
    },
    // Lowering an OOM score takes a capability that a test in a container may lack.
    'containerd.toml': `version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "docker.io/library/pause:latest"
restrict_oom_score_adj = true
disable_apparmor = true
cni = { bin_dir = "/usr/lib/cni", conf_dir = "${directory}/cni" }
`,
    'kubelet.json': {
      apiVersion: 'kubelet.config.k8s.io/v1beta1',
      kind: 'KubeletConfiguration',
      authentication: { anonymous: { enabled: true }, webhook: { enabled: false } },
      authorization: { mode: 'AlwaysAllow' },
      clusterDNS: [nodeIp],
      clusterDomain: 'cluster.local',
      resolvConf: '',
      oomScoreAdj: 0,
      failSwapOn: false,
      volumePluginDir: `${directory}/plugins`,
      // No registry could replace an image that was deleted to free disk space.
      imageGCHighThresholdPercent: 100,
      evictionHard: { 'nodefs.available': '0%' },
    },
    // Answers are cached for 30 s, so a new pod's name keeps its old address for that long.
    Corefile: `cluster.local {
  kubernetes {
    kubeconfig .kube/config test
    ttl 30
  }
  cache 30
  loadbalance
}
. {
  template ANY ANY {
    rcode NXDOMAIN
  }
}
`,
  };
}

function startScript(images: readonly string[]): string {
  return `
# nsenter has left this shell in cgroups that the kubelet cannot see.
if [ -d /sys/fs/cgroup/init ]; then groups=init; else groups=$(ls /sys/fs/cgroup); fi
for group in $groups; do echo 0 >/sys/fs/cgroup/$group/cgroup.procs; done
hostname node
ip link set lo up
ip link add pods address 02:00:00:00:00:01 up type bridge
ip address add ${nodeIp}/24 dev pods
ip route add 10.96.0.0/16 dev pods

launch() { "$@" </dev/null &>$1.log & }
retry() {
  for _ in {1..120}; do "$@" &>/dev/null && return; sleep 1; done
  tail --lines=5 *.log >&2
  "$@"
}
launch containerd --config=containerd.toml
launch etcd --unsafe-no-fsync
launch kube-apiserver --etcd-servers=http://127.0.0.1:2379 --advertise-address=${nodeIp} \\
  --token-auth-file=tokens.csv --service-cluster-ip-range=10.96.0.0/16 \\
  --service-account-issuer=test --service-account-{,signing-}key-file=accounts.key \\
  --kubelet-preferred-address-types=InternalIP
retry ctr version
for image in ${images.map((path) => `'${path}'`).join(' ')}; do ctr --namespace k8s.io images import "$image"; done
retry kubectl get --raw /readyz

login=--kubeconfig=.kube/config
launch kube-controller-manager $login --leader-elect=false --flex-volume-plugin-dir=plugins
launch kube-scheduler $login --leader-elect=false
launch kubelet $login --config=kubelet.json --node-ip=${nodeIp}
launch coredns
retry kubectl wait --for=condition=Ready node/node --timeout=0
launch kube-proxy $login --conntrack-max-per-core=0 --oom-score-adj=0
retry kubectl get serviceaccount default
`;
}

// Plan: nightly "boots a Debian machine and builds large applications", parts 3, downloads

// Runs three applications of other projects under `dqlited run`, unchanged, and kills the leader while
// they write. The machine has no route to anywhere, so they cannot report usage or check for updates.
import t from 'tap';
import { required } from '../../run/application.ts';
import { temporaryDirectory } from '../../support/daemon.ts';
import { isolatedNetworks } from '../../support/networks.ts';
import { isInThisPart } from '../../support/settings.ts';
import { until } from '../../support/until.ts';
import { nodePackages } from '../interop/tools.ts';
import { applicationsTree, redmine, request, type Write, Writer } from './applications.ts';
import { buildPackage } from './debian.ts';
import { Machine } from './machine.ts';

t.setTimeout(3600_000);

const writes = 10;
const ports = [9001, 9002, 9003];
const servers = ports.map((port) => `127.0.0.1:${port}`).join();
const run = (file: string, database: string) =>
  `/usr/bin/dqlited run --servers ${servers} --map ${file}=${database} --`;
const moveIntoCluster = (file: string, database: string) =>
  `dqlited import --servers ${servers} ${database} ${file}; rm ${file}*`;

interface Application {
  /** The Debian packages that it needs. */
  readonly packages: readonly string[];
  /** Installs what Debian lacks, and returns where the machine must see it. */
  mounts?(): Record<string, string>;
  /** The systemd unit that runs it. */
  readonly unit: string;
  /** Returns once the application is ready for writes. */
  start(machine: Machine, database: string): Promise<Write>;
  /** A query for the names that it has stored. */
  readonly names: string;
}

async function untilServing(machine: Machine, unit: string, url: string): Promise<void> {
  let failure: string | undefined;
  const isServing = async () => {
    await machine.must(`systemctl is-active ${unit} || ! journalctl --unit ${unit}`);
    failure = await request(machine, url, /^HTTP\S+ 200/);
    return failure === undefined;
  };
  await until(isServing, () => `${url} responds, not with ${failure}`, 5);
}

const applications: Record<string, Application> = {
  'Redmine, on Rails': {
    packages: redmine.packages,
    unit: 'redmine',
    names: redmine.names,
    async start(machine, database) {
      const url = 'http://127.0.0.1:3000';
      await machine.must(`sqlite3 ${redmine.file} "${redmine.enableApi}"
        ${moveIntoCluster(redmine.file, database)}
        systemd-run --unit redmine --uid www-data --working-directory /usr/share/redmine \
          --setenv RAILS_ENV=production --setenv REDMINE_INSTANCE=default \
          ${run(redmine.file, database)} puma --bind tcp://127.0.0.1:3000`);
      await untilServing(machine, this.unit, url);
      return redmine.writer(machine, url);
    },
  },

  // The unit is of Type=notify, its master runs as root, and its workers as www-data.
  "MediaWiki, under Debian's PHP-FPM": {
    packages: ['mediawiki', 'nginx', 'php-fpm', 'php-sqlite3', 'sqlite3'],
    unit: 'php8.2-fpm',
    names: 'SELECT lower(page_title) FROM page',
    async start(machine, database) {
      const url = 'http://127.0.0.1:8080';
      const file = '/var/lib/wiki/wiki.sqlite';
      const site = `server { listen 127.0.0.1:8080; root /var/lib/mediawiki;
        location ~ [.]php$ { include snippets/fastcgi-php.conf; fastcgi_pass unix:/run/php/php8.2-fpm.sock; } }`;
      await machine.must(`install -d -o www-data -g www-data /var/lib/wiki
        runuser -u www-data -- php /var/lib/mediawiki/maintenance/install.php --dbtype sqlite \
          --dbpath /var/lib/wiki --dbname wiki --confpath /var/lib/wiki --server ${url} --scriptpath '' \
          --pass only-for-this-test Wiki admin
        cp /var/lib/wiki/LocalSettings.php /etc/mediawiki/
        echo '$wgPingback = false; $wgRateLimits = [];' >> /etc/mediawiki/LocalSettings.php
        ${moveIntoCluster(file, database)}
        stock=$(sed -n 's/^ExecStart=//p' /lib/systemd/system/php8.2-fpm.service)
        mkdir /etc/systemd/system/php8.2-fpm.service.d
        printf '[Service]\\nExecStart=\\nExecStart=%s\\n' "${run(file, database)} $stock" \
          > /etc/systemd/system/php8.2-fpm.service.d/dqlited.conf
        echo '${site}' > /etc/nginx/sites-available/default
        systemctl daemon-reload
        systemctl start php8.2-fpm nginx || ! journalctl --unit php8.2-fpm --unit nginx`);
      await untilServing(machine, this.unit, `'${url}/index.php?title=Main_Page'`);
      return (name) =>
        request(
          machine,
          `-d 'action=edit&format=json&title=${name}&text=${name}&token=%2B%5C' ${url}/api.php`,
          /"result":"Success"/,
        );
    },
  },

  "Actual's server, on Node.js": {
    packages: ['sqlite3'],
    mounts: () => ({
      '/opt/actual': required(nodePackages(`${import.meta.dirname}/../interop/actual`)),
    }),
    unit: 'actual',
    names: 'SELECT name FROM files',
    async start(machine, database) {
      const url = 'http://127.0.0.1:5006';
      const server = '/opt/actual/node_modules/@actual-app/sync-server/build/bin/actual-server.js';
      await machine.must(`install -d -o www-data /var/lib/actual /var/lib/actual/server-files
        systemd-run --unit actual --uid www-data --working-directory /var/lib/actual \
          --setenv ACTUAL_DATA_DIR=/var/lib/actual --setenv ACTUAL_HOSTNAME=127.0.0.1 \
          ${run('server-files/account.sqlite', database)} /usr/lib/dqlited/node ${server}`);
      await untilServing(machine, this.unit, `${url}/health`);
      const signUp = `curl --silent --json '{"password":"only-for-this-test"}' ${url}/account/bootstrap`;
      const { token } = JSON.parse(await machine.must(signUp)).data;
      return (name) =>
        request(
          machine,
          `-H 'x-actual-token: ${token}' -H 'x-actual-name: ${name}' -H 'x-actual-file-id: ${name}' \
            -H 'content-type: application/encrypted-file' -d budget ${url}/sync/upload-user-file`,
          /"status":"ok"/,
        );
    },
  },
};

/** Waits until the cluster can lose a server, and returns the leader's port. */
async function findLeader(machine: Machine): Promise<number> {
  let output = '';
  const isWell = async () => {
    ({ output } = await machine.run(`dqlited status --servers ${servers}`));
    return output.includes('all is well');
  };
  await until(isWell, () => `a healthy cluster, not ${output}`, 3);
  const address = await machine.must(`dqlited cluster leader --servers ${servers}`);
  return Number(address.split(':')[1]);
}

const packageFile = (await buildPackage(await temporaryDirectory(t))).trim();

for (const [index, [title, application]] of Object.entries(applications).entries()) {
  if (!isInThisPart(index)) continue;
  const { names, packages, unit } = application;
  const debian = await applicationsTree(packages);
  await t.test(title, { skip: debian.missing ?? false, timeout: 1800_000 }, async (t) => {
    if (debian.missing !== undefined) return;
    const [network] = await isolatedNetworks(t, ['10.0.0.1']);
    const mounts = { '/opt/dqlited.deb': packageFile, ...application.mounts?.() };
    const machine = await Machine.start(t, debian.path, network, mounts);
    await machine.must('dpkg --unpack /opt/dqlited.deb');
    for (const port of ports)
      await machine.must(`systemd-run --collect --unit server-${port} \
        dqlited start --address 127.0.0.1:${port} --data-dir /var/lib/server-${port} --cluster ${servers}`);
    await findLeader(machine);

    const writer = new Writer(await application.start(machine, 'app'));
    const mainProcess = () => machine.must(`systemctl show --value --property MainPID ${unit}`);
    const started = await mainProcess();
    await writer.write(writes);
    t.strictSame([...writer.failed], [], 'no request fails in a healthy cluster');

    const leader = await findLeader(machine);
    const writing = writer.write(writes);
    await machine.must(`systemctl kill --signal KILL server-${leader}`);
    await writing;
    await writer.write(writes);
    t.ok(writer.failed.size <= 1, 'at most one request fails', { failed: [...writer.failed] });
    t.equal(await mainProcess(), started, 'the application has not restarted');

    const dump = '/tmp/app.db';
    await machine.must(`dqlited dump --servers ${servers} app ${dump}`);
    t.equal(await machine.must(`sqlite3 ${dump} 'PRAGMA integrity_check'`), 'ok\n');
    const stored = writer.namesIn(await machine.must(`sqlite3 ${dump} '${names}'`));
    t.strictSame(stored, writer.acknowledged.sort(), 'each acknowledged write is stored once');
  });
}

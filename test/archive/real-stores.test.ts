// Plan: long

import { execFile, execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { openLocation } from '../../src/archive/format/archive-location.ts';
import { S3Requests } from '../../src/archive/store/s3-requests.ts';
import { program, temporaryDirectory } from '../support/daemon.ts';
import { ciOnly, textSetting } from '../support/settings.ts';
import { MockBucket, mockEnvironment, serve } from './mock-bucket.ts';

t.setTimeout(300_000);
t.jobs = 4;

const some = Buffer.from('some bytes');

async function namesOf(store, directory, after) {
  const names = [];
  for await (const name of store.list(directory, after)) names.push(name);
  return names;
}

/**
 * Runs the built `dqlited check backup` with only the given environment, and a home directory
 * without AWS files.
 */
async function check(t, flags, environment = mockEnvironment) {
  const env = {
    // biome-ignore lint/style/noProcessEnv: the program needs Node.js
    PATH: process.env.PATH,
    LD_PRELOAD: textSetting('LD_PRELOAD', ''),
    HOME: await temporaryDirectory(t),
    AWS_EC2_METADATA_DISABLED: 'true',
    ...environment,
  };
  return new Promise((resolve) => {
    execFile(program, ['check', 'backup', ...flags], { env }, (error, out, err) =>
      resolve({ code: error?.code ?? 0, out, err }),
    );
  });
}

const flagsOf = ({ endpoint }) => ['s3://bucket/path', '--backup-endpoint', endpoint];
const signers = ({ seen }) => [
  ...new Set(seen.map(({ authorization }) => /Credential=(\w+)/.exec(authorization)[1])),
];

t.test('`check backup` tries each step, warns of nothing, and leaves nothing', async (t) => {
  const bucket = await MockBucket.start(t);
  const { code, err, out } = await check(t, flagsOf(bucket));
  t.strictSame({ code, err }, { code: 0, err: '' });
  t.match(out, /write +ok\nlist +ok\nread +ok\nconditional write +ok\ndelete +ok/);
  t.equal(bucket.objects.size, 0);

  bucket.conditions = 'ignored';
  bucket.intercept = ({ fail, method }) => method === 'DELETE' && fail(403, 'AccessDenied');
  t.match(await check(t, flagsOf(bucket)), {
    code: 1,
    out: /conditional write +lacking: .*\ndelete +failed: .*403 AccessDenied/,
  });
  t.match(await check(t, [await temporaryDirectory(t)]), { code: 0 }, 'a directory');
  t.match(await check(t, ['s3:bucket/x']), { code: 2, err: /s3:\/\/BUCKET/ });
});

t.test('conditions work with ETags without quotes, and where they are refused', async (t) => {
  for (const kind of ['unquoted', 'refused']) {
    const bucket = await MockBucket.start(t);
    if (kind === 'unquoted') bucket.conditions = kind;
    else {
      bucket.intercept = ({ fail, headers }) =>
        (headers['if-match'] ?? headers['if-none-match']) && fail(501, 'NotImplemented');
    }
    const store = await openLocation(bucket.location);
    const first = await store.replace('writer', Buffer.from('1'), undefined);
    t.ok(await store.replace('writer', Buffer.from('2'), first), kind);
    t.equal(await store.replace('writer', Buffer.from('3'), first), undefined);
    t.equal(String(bucket.objects.get('path/writer')), '2');
    t.equal(store.lacksConditions, kind === 'refused');
  }
});

t.test('a list that is truncated without a token is whole, or fails', async (t) => {
  const bucket = await MockBucket.start(t);
  const names = ['a', 'b', 'c/', 'd', 'e', 'f', 'g'];
  for (const name of names) bucket.objects.set(`path/log/${name.replace('/', '/x')}`, some);
  for (const lists of ['tokens', 'markers']) {
    bucket.lists = lists;
    t.strictSame(await namesOf(await openLocation(bucket.location), 'log'), names, lists);
    t.strictSame(
      await namesOf(await openLocation(bucket.location), 'log', 'd'),
      names.slice(4),
      lists,
    );
  }
  bucket.lists = 'stuck';
  await t.rejects(namesOf(await openLocation(bucket.location), 'log'), /truncated the listing/);
});

t.test('each upload has the checksum that Object Lock needs', async (t) => {
  const bucket = await MockBucket.start(t);
  bucket.intercept = ({ body, fail, headers, method }) =>
    method === 'PUT' &&
    headers['content-md5'] !== createHash('md5').update(body).digest('base64') &&
    fail(400, 'InvalidRequest');
  const store = await openLocation(bucket.location);
  await store.put('a', some);
  t.ok(await store.replace('b', some, undefined));
  t.equal(bucket.objects.size, 2);
});

t.test('an expired token is replaced, and an upload that was too slow is repeated', async (t) => {
  const bucket = await MockBucket.start(t);
  const tokens = ['old', 'new'];
  let timeouts = 1;
  bucket.intercept = ({ fail, headers }) =>
    headers['x-amz-security-token'] === 'old'
      ? fail(400, 'ExpiredToken')
      : timeouts-- > 0 && fail(400, 'RequestTimeout');
  const requests = new S3Requests(
    { name: 'bucket', endpoint: bucket.endpoint, region: 'us-east-1' },
    async () => ({ accessKeyId: 'a', secretAccessKey: 'b', sessionToken: tokens.shift() }),
  );
  await requests.send({ method: 'PUT', key: 'a', body: some });
  t.strictSame(bucket.objects.get('a'), some);
});

t.test('a command waits for a busy store, and says so', async (t) => {
  const bucket = await MockBucket.start(t);
  bucket.objects.set('path/a', some);
  const said = [];
  bucket.intercept = ({ fail }) => said.length < 2 && fail(503, 'SlowDown');
  await t.rejects(
    (await openLocation(bucket.location)).get('a'),
    /503 SlowDown/,
    'without patience',
  );
  const busyRetry = { forMs: 600_000, onWait: (problem) => said.push(problem) };
  t.strictSame(
    (await (await openLocation({ ...bucket.location, busyRetry })).get('a')).bytes,
    some,
  );
  t.match(said, [/503 SlowDown/, /503 SlowDown/]);
});

t.test('a web server is no bucket', async (t) => {
  for (const page of ['<html>Welcome</html>', '<!DOCTYPE html><p>a<br>b', '{"ok":true}', '']) {
    const { url } = await serve(t, (request, response) => request.resume() && response.end(page));
    const store = await openLocation({ ...new MockBucket().location, endpoint: url });
    await t.rejects(namesOf(store, ''), /not like an S3 service/, page);
    await t.rejects(store.put('a', some), /not like an S3 service/, page);
  }
});

t.test('a download that breaks off is begun again', async (t) => {
  const bucket = await MockBucket.start(t);
  bucket.objects.set('path/a', some);
  let breaks = 2;
  bucket.intercept = ({ response }) => {
    if (breaks-- <= 0) return false;
    response.writeHead(200, { 'content-length': some.length });
    response.write(some.subarray(0, 3), () => response.destroy());
    return true;
  };
  const store = await openLocation(bucket.location);
  t.strictSame((await store.get('a')).bytes, some);
  breaks = 100;
  await t.rejects(store.get('a'), /was interrupted|cannot be reached/);
});

t.test('a download may be slow as long as it moves, and may not stall', ciOnly, async (t) => {
  const bucket = await MockBucket.start(t);
  const attempts = { slow: 0, stalls: 0 };
  bucket.intercept = async ({ key, response }) => {
    const name = key.replace('path/', '');
    attempts[name]++;
    response.writeHead(200, { 'content-length': 40 });
    if (name === 'stalls') {
      response.write(Buffer.alloc(attempts.stalls === 1 ? 1 : 40));
      return true;
    }
    for (let sent = 0; sent < 40; sent++) {
      response.write('x');
      await sleep(500);
    }
    return response.end();
  };
  const store = await openLocation(bucket.location);
  for (const { bytes } of await Promise.all([store.get('slow'), store.get('stalls')])) {
    t.equal(bytes.length, 40);
  }
  t.strictSame(attempts, { slow: 1, stalls: 2 });
});

t.test('the region that a 301 names is used from then on', async (t) => {
  const bucket = await MockBucket.start(t);
  bucket.intercept = ({ fail, headers }) =>
    !headers.authorization.includes('/eu-west-3/') &&
    fail(301, 'PermanentRedirect', { 'x-amz-bucket-region': 'eu-west-3' });
  const store = await openLocation(bucket.location);
  await store.put('a', some);
  await store.put('b', some);
  t.strictSame([bucket.objects.size, bucket.seen.length], [2, 3]);
});

t.test('a bucket in China has a host of China', async (t) => {
  let host = '';
  const transport = {
    async handle({ hostname }) {
      host = hostname;
      throw new Error('nothing is sent');
    },
  };
  const bucket = { name: 'bucket', endpoint: undefined, region: 'cn-north-1' };
  const keys = async () => ({ accessKeyId: 'a', secretAccessKey: 'b' });
  await t.rejects(new S3Requests(bucket, keys, transport).send({ method: 'GET', key: 'a' }));
  t.equal(host, 'bucket.s3.cn-north-1.amazonaws.com.cn');
});

t.test('AWS_CA_BUNDLE and proxies are used', async (t) => {
  const directory = await temporaryDirectory(t);
  const [key, cert] = [join(directory, 'key'), join(directory, 'cert')];
  const request = 'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=store';
  const files = ['-addext', 'subjectAltName=IP:127.0.0.1', '-keyout', key, '-out', cert];
  execFileSync('openssl', [...request.split(' '), ...files], { stdio: 'ignore' });
  const bucket = await MockBucket.start(t, { key: readFileSync(key), cert: readFileSync(cert) });
  t.match(await check(t, flagsOf(bucket)), { code: 1, err: /AWS_CA_BUNDLE/ });

  const behind = new MockBucket();
  const proxy = await serve(t, (...exchange) => behind.respond(...exchange));
  let tunnels = 0;
  proxy.server.on('connect', (_, socket) => {
    tunnels++;
    const target = connect(Number(new URL(bucket.endpoint).port), '127.0.0.1');
    socket.write('HTTP/1.1 200 OK\r\n\r\n');
    for (const end of [socket, target]) end.on('error', () => {});
    socket.pipe(target).pipe(socket);
  });
  const trusting = { ...mockEnvironment, AWS_CA_BUNDLE: cert, HTTPS_PROXY: proxy.url };
  t.match(await check(t, flagsOf(bucket), { ...trusting, NO_PROXY: '127.0.0.1' }), { code: 0 });
  t.equal(tunnels, 0);
  t.match(await check(t, flagsOf(bucket), trusting), { code: 0 });
  t.ok(tunnels > 0);
  const plain = await MockBucket.start(t);
  const proxied = { ...mockEnvironment, HTTP_PROXY: proxy.url };
  t.match(await check(t, flagsOf(plain), proxied), { code: 0 });
  t.ok(plain.seen.length === 0 && behind.seen.length > 0);
});

t.test('a profile gives its credentials, or fails: no other source takes its place', async (t) => {
  const home = await temporaryDirectory(t);
  const handedOut = (id) => ({
    AccessKeyId: id,
    SecretAccessKey: 's',
    Expiration: '2999-01-01T00:00:00Z',
  });
  const services = await serve(t, async (request, response) => {
    const body = await text(request);
    if (request.url === '/container') {
      return response.end(JSON.stringify({ ...handedOut('container'), Token: 't' }));
    }
    if (request.url.startsWith('/federation')) {
      const keys = {
        accessKeyId: 'sso',
        secretAccessKey: 's',
        sessionToken: 't',
        expiration: 3e13,
      };
      return response.end(JSON.stringify({ roleCredentials: keys }));
    }
    if (body.includes('forbidden')) return response.writeHead(403).end();
    const fields = Object.entries({ ...handedOut('role'), SessionToken: 't' });
    const keys = fields.map(([name, value]) => `<${name}>${value}</${name}>`).join('');
    return response.end(
      `<AssumeRoleResponse><AssumeRoleResult><Credentials>${keys}</Credentials></AssumeRoleResult></AssumeRoleResponse>`,
    );
  });
  const ssoOf = (url) =>
    `sso_start_url = ${url}\nsso_region = us-east-1\nsso_account_id = 1\nsso_role_name = r`;
  const token = createHash('sha1').update(services.url).digest('hex');
  execFileSync('mkdir', ['-p', join(home, '.aws/sso/cache')]);
  writeFileSync(
    join(home, `.aws/sso/cache/${token}.json`),
    JSON.stringify({ accessToken: 't', expiresAt: '2999-01-01T00:00:00Z' }),
  );
  writeFileSync(join(home, 'keys.json'), JSON.stringify({ Version: 1, ...handedOut('process') }));
  writeFileSync(join(home, 'aws'), '[default]\naws_access_key_id=systemd\naws_secret_access_key=s');
  const profiles = {
    keys: 'aws_access_key_id = keys\naws_secret_access_key = s',
    process: `credential_process = cat ${join(home, 'keys.json')}`,
    role: 'role_arn = arn:aws:iam::1:role/r\nsource_profile = keys',
    sso: ssoOf(services.url),
    container: 'region = eu-west-1',
    failing: 'credential_process = false',
    forbidden: 'role_arn = arn:aws:iam::1:role/forbidden\nsource_profile = keys',
    loggedOut: ssoOf(`${services.url}/other`),
  };
  const sections = Object.entries(profiles).map(([name, lines]) => `[profile ${name}]\n${lines}\n`);
  writeFileSync(join(home, '.aws/config'), sections.join(''));
  const run = async (more) => {
    const bucket = await MockBucket.start(t);
    const ended = await check(t, flagsOf(bucket), {
      HOME: home,
      AWS_ENDPOINT_URL: services.url,
      AWS_CONTAINER_CREDENTIALS_FULL_URI: `${services.url}/container`,
      ...more,
    });
    return { ...ended, signers: signers(bucket).join() };
  };
  for (const name of ['role', 'process', 'sso', 'container']) {
    t.has(await run({ AWS_PROFILE: name }), { code: 0, err: '', signers: name }, name);
  }
  t.has(await run({ CREDENTIALS_DIRECTORY: home }), { code: 0, signers: 'systemd' });
  const unusable = ['failing', 'forbidden', 'loggedOut', 'missing'];
  for (const name of unusable) {
    const { code, err, signers } = await run({ AWS_PROFILE: name });
    t.strictSame({ code, signers }, { code: 1, signers: '' }, name);
    t.match(err, `profile ${name}`);
  }
});

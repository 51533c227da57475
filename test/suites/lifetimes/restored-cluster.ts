import { lastingPort } from '../../support/server-process.ts';
import { until } from '../../support/until.ts';
import type { Lifetime } from './model.ts';
import { admin } from './site.ts';
import { selectContents } from './sql.ts';
import type { World } from './world.ts';

/**
 * Restores the whole cluster to `time`, and checks that neither a token that has been revoked since
 * nor one of a later database opens anything. A name that has passed on must be suspended at first.
 * @param restored the lifetimes that existed at that time
 */
export async function checkRestoredCluster(
  world: World,
  time: string,
  restored: readonly Lifetime[],
): Promise<void> {
  const { model, site } = world;
  const place = { directory: site.newPath(), id: 'generated', port: await lastingPort() } as const;
  await site.untilArchived(model.current[0].name);
  await site.must('restore', '--at', time, '--address', `127.0.0.1:${place.port}`, place.directory);
  const { ready, server } = site.cluster.launch(place);
  await ready;
  const opens = async (name: string, token: string) =>
    (await site.http(server, token, { path: `/${name}`, body: selectContents })).isOk;
  for (const { isEnded, name } of restored) {
    await until(
      () => opens(name, admin),
      () => `the restored ${name} is served`,
    );
    if (isEnded) {
      if (await opens(name, site.tokenFor(name)))
        world.find("a successor's new token opens a restored database", 'dqlited restore', name);
      const body = { access: 'read-write' };
      await site.http(server, admin, { path: `/v1/namespaces/${name}/settings`, body });
    }
    await until(
      () => opens(name, site.tokenFor(name)),
      () => `a new token opens the restored ${name}`,
    );
  }
  for (const lifetime of model.lifetimes) {
    const isValid = restored.includes(lifetime) && !lifetime.isEnded;
    if (isValid || !(await opens(lifetime.name, lifetime.token))) continue;
    world.find(
      'a token outlives a restore of the cluster',
      'dqlited restore',
      `that of ${lifetime}`,
    );
  }
}

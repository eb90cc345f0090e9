/**
 * Traefik polls for tasks, so an application has to keep serving for a while after its stop signal. A fixed time would
 * be too short on a busy machine. Here the old containers ignore the signal, and end once Traefik has let go of them.
 */
import type { Cluster } from '../../support/cluster.ts';
import { until } from '../../support/patience.ts';
import { containerOf } from './policy.ts';

export async function updateApplication(cluster: Cluster, hosts: readonly string[]): Promise<void> {
  const proxies = hosts.map((host) => ({ host, id: containerOf(cluster, host, 'proxy') }));
  const old = new Set(hosts.flatMap((host) => applicationsOn(cluster, host)));
  cluster.must('node1', 'docker service update --detach --no-resolve-image --force shop_application');
  const areGone = () => {
    const backends = proxies
      .map(({ host, id }) => cluster.must(host, `docker exec ${id} wget -qO- http://127.0.0.1:8080/api/http/services`))
      .join();
    for (const container of old) {
      const { host, id, address } = container;
      if (backends.includes(`//${address}:`)) continue;
      // httpd has a child for each request.
      const processes = cluster.must(host, `docker top ${id}`).trim().split('\n').slice(1);
      if (processes.length > 1) continue;
      cluster.must(host, `docker kill ${id}`);
      old.delete(container);
    }
    return old.size === 0;
  };
  await until(() => `Traefik no longer uses ${JSON.stringify([...old])}`, areGone);
}

function applicationsOn(cluster: Cluster, host: string): { host: string; id: string; address: string }[] {
  const ids = cluster.must(host, 'docker ps --quiet --filter name=shop_application').match(/\w+/g) ?? [];
  const format = '--format={{.NetworkSettings.Networks.shop_front.IPAddress}}';
  return ids.map((id) => ({ host, id, address: cluster.must(host, ['docker', 'inspect', format, id]).trim() }));
}

// Scenario 31: the backup names a primary that has since failed over. That instance runs on the recovery
// host, and the one that committed 50,000 more rows returns later.

import { createCluster, hostOf } from '../cluster.ts';
import { installDatabases } from '../databases/install.ts';
import { databaseId, port } from '../databases/layout.ts';
import { createPair } from '../databases/pair.ts';
import { createWritesTable } from '../spock/databases.ts';
import { recoveryHostMissedFailover } from '../spock/promotions.ts';
import { playSituation } from '../spock/scenarios.ts';
import { type Scenario, servers } from '../stage.ts';

const node = { name: 'n1', port, host_ids: ['host-1', 'host-2'] };

export const staleBackup: Scenario = {
  name: '31',
  title: 'a backup from before a failover: the instance with the newest rows becomes the primary',
  generation: '1.0',
  extra: true,
  long: true,
  standInOnly: true,
  run: async (stage) => {
    const cluster = await createCluster(stage.network, stage.controlPlane, servers(3));
    const hosts = node.host_ids.map((id) => hostOf(cluster, id));
    await createPair(cluster, await installDatabases(), hosts);
    await createWritesTable(cluster, node);
    return playSituation(stage, cluster, {
      name: 'stale-backup',
      databases: [{ id: databaseId, nodes: [node] }],
      run: (incident) => recoveryHostMissedFailover(incident, 'backup'),
    });
  },
};

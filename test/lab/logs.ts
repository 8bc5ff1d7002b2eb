// Collects the machines' logs after a failure.

import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { $ } from 'zx';
import { transcripts } from './operator.ts';
import type { State } from './state.ts';

export const machinePath = 'PATH=/usr/local/bin:/usr/sbin:/usr/bin';

/**
 * Saves each machine's Docker, Control Plane and Postgres logs next to the transcripts.
 *
 * @returns a short excerpt of each, for CI, where the files are not kept.
 */
export async function keepLogs(scenario: string, state: State): Promise<readonly string[]> {
  const brief = `timeout 10 docker info --format 'Swarm {{.Swarm.LocalNodeState}} {{.Swarm.Error}}'
    timeout 10 docker service ls --format '{{.Name}} {{.Replicas}}' | paste -sd ' '
    docker ps --all --latest --format '{{.Names}}: {{.Status}}'
    docker ps --all --latest --quiet | xargs -r docker logs --tail 2 | cut -c 1-300`;
  const words = `docker node ls; docker service ls --quiet | xargs -r docker service ps --no-trunc
    docker ps --all; for id in $(docker ps --all --quiet); do docker logs --tail 100 "$id"; done
    tail --verbose --lines 300 /data/pgedge/control-plane/instances/*/data/pgdata/log/*
    tail --lines 3000 /var/log/dockerd.log`;
  const found: string[] = [];
  for (const { name, pid } of state.machines) {
    const enter = ['nsenter', '--target', String(pid), '--all', 'env', '-i', machinePath];
    const quiet = $({ quiet: true, nothrow: true });
    found.push(`-- ${name}`, (await quiet`timeout 60 ${enter} sh -c ${brief} 2>&1`).stdout.trim());
    const said = await quiet`timeout 60 ${enter} sh -c ${words} 2>&1`;
    await writeFile(join(transcripts, scenario, `${name}.log`), said.stdout).catch(() => {});
  }
  return found;
}

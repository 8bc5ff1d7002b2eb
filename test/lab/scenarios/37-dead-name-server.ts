// Scenario 37: the hosts have names, and the first name server of the recovery host is lost too. The operator's SSH session drops
// during phase 1.

import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { verifyRecovered } from '../checks.ts';
import { hostOf } from '../cluster.ts';
import { attempt, rootOf, run } from '../machines.ts';
import { compileHealthyBundle, readRecoveryLog } from '../operator.ts';
import { startNameServer } from '../spock/registry.ts';
import {
  lose,
  markFiles,
  prepare,
  type Scenario,
  servers,
  startRecovery,
  twoOfThree,
} from '../stage.ts';

const specs = servers(3).map((spec) => ({ ...spec, hostName: `${spec.id}.lab.test` }));

const recover = 'bash recover.sh --yes --fenced host-2,host-3 --no-partition';

/** Types the command into a login shell, closes its terminal during phase 1, and waits for what is still running. */
const dropSession = `cd /root/recovery && mkfifo /tmp/keyboard
  script --quiet --flush --command 'bash --norc -i' /tmp/screen <>/tmp/keyboard >/dev/null &
  echo '${recover}' >/tmp/keyboard
  until grep -qs 'prepare@.*"event":"step"' "$0/plan-recovery/log"; do sleep 0.1; done
  kill -KILL "$!"
  while pgrep -f 'recover[.]sh --yes --fenced' | grep -qvx "$$"; do sleep 1; done
  cat /tmp/screen`;

export const deadNameServer: Scenario = {
  name: '37',
  title: 'host names, a dead first name server, and an SSH session that drops during phase 1',
  generation: '1.0',
  extra: true,
  run: async (stage) => {
    const { prefix } = stage.network;
    await startNameServer(
      stage.network,
      Object.fromEntries(specs.map(({ hostName, number }) => [hostName, `${prefix}.${number}`])),
    );
    const listNameServers = (...numbers: readonly number[]) =>
      numbers.map((number) => `nameserver ${prefix}.${number}\n`).join('');
    const network = { ...stage.network, files: { '/etc/resolv.conf': listNameServers(254) } };
    const { cluster, baseline } = await prepare({ ...stage, network }, specs);
    const host = hostOf(cluster, 'host-1');
    const resolvConf = join(rootOf(host.machine), 'etc/resolv.conf');
    const bundle = await compileHealthyBundle(cluster);
    await lose(stage, cluster, twoOfThree);
    const { operator, follow } = await startRecovery(stage, cluster, { bundle });
    const marks = await markFiles(cluster);

    await writeFile(resolvConf, listNameServers(253, 254));
    const refusal = await attempt(host.machine, [
      'bash',
      '-c',
      `cd /root/recovery && ${recover} 2>&1`,
    ]);
    const fix = /echo 'options.*/u.exec(refusal.stdout)?.[0];
    assert(refusal.status === 75 && fix !== undefined, refusal.stdout);
    await run(host.machine, ['bash', '-c', fix]);
    const { stdout: screen } = await run(
      host.machine,
      ['bash', '-c', dropSession, host.dataDirectory],
      {
        timeout: 1200,
      },
    );
    assert.doesNotMatch(screen, /4-start/u);
    assert.match(await readRecoveryLog(host), /start@host-1: +\{"event":"end","status":"0"/u);
    stage.note('phases 1 to 4 have finished without a terminal');

    const counted = await follow({ recover: true });
    await writeFile(resolvConf, listNameServers(254)); // the lab's own checks have short limits
    return { ...counted, proofs: await verifyRecovered(operator, baseline, marks, {}) };
  },
};

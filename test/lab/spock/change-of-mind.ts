// An operator who gives two hosts up, and then finds the disk of one, whose nodes have been dropped by then.

import { returnHosts } from '../stage.ts';
import type { Incident } from './incident.ts';
import { answerQuestion } from './recipe.ts';

const controlC = '\u0003';

/** `found` is the second of the `lost` hosts. It ends up powered on, and still has its host entry. */
export async function changeMind(
  incident: Incident,
  survivor: string,
  lost: readonly string[],
  found: string,
): Promise<void> {
  const { stage, cluster, converse } = incident;
  const answerUntil = (trigger: RegExp, reply: string) => (line: string) =>
    trigger.test(line) ? reply : answerQuestion(line, lost, '');
  const decline = answerUntil(/^Remove .*:$/u, 'no');
  const interrupt = answerUntil(new RegExp(`remove-${found}-.*: dry run$`, 'u'), controlC);

  const first = await converse(survivor, 'bash recover.sh', decline, 3);
  if (!/db1\/n1 .*Restore quorum on/su.test(first))
    throw new Error('the first screen names no node');
  const summary = await converse(survivor, 'bash recover.sh', interrupt, 130);
  if (!new RegExp(`Dropped: .*${found}`, 'u').test(summary))
    throw new Error(`the summary does not say what was dropped on ${found}`);
  await returnHosts(stage, cluster, [found]);
  const screen = await converse(survivor, 'bash recover.sh', decline, 3);
  if (!screen.includes('is NOT OFF')) throw new Error(`nothing says that ${found} is running`);
}

// Writes bundle.lock, which a team commits next to the inventory. The file lists each inventory value. For each kind of
// script, it has a digest and the changes that the script can make. A diff of the file therefore shows everything that
// a new bundle does differently.

import { digestFilesExceptLock, type ManifestEntry } from '../bundle/manifest.ts';
import { formatChangeList } from '../emit/changes/list.ts';
import { removeHeaderAndConstants } from '../emit/parts.ts';
import { createScriptEmitter } from '../emit/scripts/script.ts';
import type { Templates } from '../emit/templates.ts';
import { sha256 } from '../io/sha256.ts';
import type { Plan } from '../plan/ir.ts';
import { getScriptRole, jobs } from '../plan/jobs.ts';
import { toolPath } from '../tools/tool.ts';
import { listPlanValues } from './plan-values.ts';
import type { ScriptKind } from './reading-list.ts';

const introduction = `# plan writes this file. Commit it with the inventory, and review its diff when either changes.
# To check that a bundle is the one described here, run: plan verify BUNDLE --lock bundle.lock
#
# A script's digest covers all but its header and its values. Below it are the changes that the script can make, by step:
# ! cannot be undone, {a,b} is each of these, ... is further arguments, and $x and <x> depend on the host or on the run.
# A script without such a list describes what it does in its header.`;

export function formatLock(
  plan: Plan,
  kinds: readonly ScriptKind[],
  sums: readonly ManifestEntry[],
  templates: Templates,
): string {
  const { listChanges } = createScriptEmitter(plan, templates);
  const describeScript = ({ paths: [path = ''], text }: ScriptKind) => {
    const role = getScriptRole(path);
    const heading = `script ${role === undefined ? path : jobs[role].file} sha256:${sha256(removeHeaderAndConstants(text))}`;
    if (role === undefined) return heading;
    // Leave out the line number of each change, because any edit of a function would shift it.
    return `${heading}\n${formatChangeList(listChanges(role)).replace(/^# | {2}@\w+:\d+$/gmu, '')}`;
  };
  const paragraphs = [
    introduction,
    `compiler ${plan.compiler}\ncompiler-source sha256:${templates.sourceDigest}`,
    listPlanValues(plan)
      .map(({ name, text }) => `${name} ${text}`)
      .join('\n'),
    ...(plan.tools ?? []).map(
      (tool) => `tool ${toolPath(tool)} ${tool.version} sha256:${tool.sha256}`,
    ),
    ...kinds.map(describeScript),
    digestFilesExceptLock(sums),
  ];
  return `${paragraphs.join('\n\n')}\n`;
}

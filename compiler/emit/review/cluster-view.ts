// The values that review.md.hbs reads: what a colleague needs to sign for one cluster.

import { basename } from 'node:path/posix';
import type { Host } from '../../cluster/hosts.ts';
import { toolPath } from '../../tools/tool.ts';
import { isRare } from '../changes/list.ts';
import { code } from '../runbook/inline.ts';
import { toAnchor } from '../runbook/markdown.ts';
import { createViewBuilder } from '../scripts/view.ts';
import { linkToChange, listPartsWithCode, type Review } from './audit-view.ts';
import { locateSections, sumLines } from './sections.ts';
import { describeStep, listSteps } from './steps.ts';
import { abbreviateList, type Example } from './summary.ts';

export function buildClusterView(review: Review) {
  const { plan, folder, examples, scripts } = review;
  const expected = examples.filter(({ script }) => script.when === 'always');
  const hasSeveralPlans = folder !== '' && plan.recovery.chosen === 'each';
  return {
    ...createViewBuilder(plan).planView,
    hasSeveralPlans,
    hostRows: plan.cluster.hosts.map(describeHost),
    order: expected.map((example) => describeScript(example, review)),
    parts: listPartsWithCode(review).map(({ part }) => ({ ...part, anchor: toAnchor(part.title) })),
    phases: expected.slice(0, 4).map(({ path }) => ({
      path,
      lines: sumLines([locateSections(scripts.get(path) ?? '').main]),
    })),
    tools: (plan.tools ?? []).map((tool) => ({ ...tool, path: toolPath(tool) })),
  };
}

function describeHost({ id, addresses, mode, state, dataDirectory }: Host) {
  return {
    id,
    address: [code(addresses.join(', '))],
    role: state === null ? mode : `${mode}, ${state.replace('gone', 'retired')}`,
    directory: [dataDirectory],
  };
}

function describeScript({ path, script, similar }: Example, { plan, scripts }: Review) {
  const steps = listSteps(plan, script, scripts.get(path) ?? '').filter((step) => !step.isRare);
  return {
    name: basename(path),
    host: script.host,
    similar: abbreviateList(similar),
    steps: steps.map((step) => {
      const changes = step.changes.filter((change) => !isRare(change));
      const commands = changes
        .map(({ command, place }) => ({ path, place, command: nameCommand(command) }))
        .filter(
          ({ command }, index, all) => all.findIndex((each) => each.command === command) === index,
        );
      return { ...describeStep({ ...step, changes }), commands: commands.map(linkToChange) };
    }),
  };
}

/** Leaves out the arguments, which only the audit's notation can show. */
function nameCommand(command: string): string {
  const withSubcommands =
    /^(?:docker|etcd[cu]tl|systemctl|ip)(?: (?:swarm|service|node|stack|snapshot|user|member))? \w\S*/u;
  const fileEdit = /^write [\w./-]+$/u;
  return (
    (withSubcommands.exec(command) ?? fileEdit.exec(command) ?? /\w+/u.exec(command))?.[0] ??
    command
  );
}

// An operator with only the manual: types a recipe's commands on a terminal as they are written, and answers the questions.

import { readFile } from 'node:fs/promises';
import { hostOf } from '../cluster.ts';
import { heal, run } from '../machines.ts';
import { returnHosts } from '../stage.ts';
import type { Incident } from './incident.ts';

type RecipeStep = {
  readonly host: string;
  readonly command: string;
  /** The lines that the recipe says the reader will see. */
  readonly expected: readonly string[];
};

/** The host that the recipes call the survivor. */
export const recipeSurvivor = 'host-1';

/** Returns the steps that have a command, of the recipe that begins a page. Later sections have other recipes. */
function parseRecipe(markdown: string): readonly RecipeStep[] {
  const [recipe = ''] = markdown.split(/^## /mu);
  return recipe.split(/^(?=\d+\. )/mu).flatMap((step) => {
    const readBlock = (language: string) =>
      new RegExp(`\`\`\`${language}\n(.*?)\`\`\``, 'su').exec(step)?.[1]?.trim().split(/\n */u) ??
      [];
    const host = /^\d+\. On (host-\d)/u.exec(step)?.[1];
    const [command] = readBlock('sh');
    if (host === undefined || command === undefined) return [];
    return [{ host, command, expected: readBlock('text') }];
  });
}

/** Returns the output of the last step. */
export async function followRecipe(
  incident: Incident,
  name: string,
  destroyed: readonly string[],
): Promise<string> {
  const { stage, cluster } = incident;
  const page = new URL(`../../../templates/manual/${name}.md`, import.meta.url);
  let output = '';
  for (const { host, command, expected } of parseRecipe(await readFile(page, 'utf8'))) {
    const { machine } = hostOf(cluster, host);
    if (machine.power.pid === null) await returnHosts(stage, cluster, [host]);
    await heal(machine);
    const token =
      host !== recipeSurvivor && destroyed.includes(host) ? await getToken(incident) : '';
    output = await incident.converse(host, command, (line) =>
      answerQuestion(line, destroyed, token),
    );
    const missing = expected.find((line) => !omitAddresses(output).includes(omitAddresses(line)));
    if (missing !== undefined) throw new Error(`${name}.md promises "${missing}" on ${host}`);
  }
  return output;
}

const omitAddresses = (text: string): string => text.replace(/ \([\d.]+\)/gu, '');

async function getToken({ cluster }: Incident): Promise<string> {
  const argv = ['docker', 'swarm', 'join-token', 'manager'];
  const { stdout } = await run(hostOf(cluster, recipeSurvivor).machine, argv);
  return /docker swarm join .*/u.exec(stdout)?.[0] ?? '';
}

/** Returns undefined if the line is not a question. */
export function answerQuestion(
  line: string,
  destroyed: readonly string[],
  token: string,
): string | undefined {
  const silentHost = /^(\S+) \(.*\) \[\w+\]:$/u.exec(line)?.[1];
  if (silentHost !== undefined) return destroyed.includes(silentHost) ? 'replace' : 'return';
  if (/^Could they have kept running.*:$/u.test(line)) return 'no';
  if (/^On which server .*:$/u.test(line)) return recipeSurvivor;
  if (/Paste the line with .*:$/u.test(line)) return token;
  return /(?:To confirm, type|\? Type) (\S+):$/u.exec(line)?.[1];
}

// `plan init`: generates or checks an inventory.

import { Command, Option } from 'commander';
import type { Access } from '../init/api.ts';
import type { Written } from '../init/init.ts';
import { omitUndefined } from '../io/json.ts';
import { readInputText } from '../io/read.ts';
import { getVersion } from '../package/version.ts';
import { escapeInvisible } from '../text/characters.ts';
import { pluralize } from '../text/pluralize.ts';
import { quoteShellWord } from '../text/shell-quote.ts';
import { setHelp } from './help.ts';
import {
  addOutputOptions,
  exitWithUsage,
  type OutputOptions,
  print,
  printReport,
} from './output.ts';
import { createProgressLine } from './progress.ts';
import { openPrompter } from './prompter.ts';

interface InitOptions extends OutputOptions {
  readonly example?: true;
  readonly from?: string;
  readonly fromHosts?: string;
  readonly fromStack?: string;
  readonly cacert?: string;
  readonly cert?: string;
  readonly key?: string;
  readonly cluster?: string;
  readonly out: string;
  readonly check?: string;
  readonly input: boolean;
}

/** The timeout of an API request, in milliseconds. This is ample, because a running host answers almost at once. */
const limit = 10_000;

/** Defines the command `plan init`. */
export function initCommand(): Command {
  const command = new Command('init')
    .description('Write an inventory from a running cluster, a saved response or a stack file.')
    .option('--example', 'write an inventory with comments, to edit')
    .option('--from <url>', 'URL of a Control Plane API (only GET requests are sent)')
    .option('--from-hosts <file>', 'saved response of GET /v1/hosts')
    .option('--from-stack <file>', 'stack file of the Control Plane')
    .option('--cacert <file>', 'CA certificate of the API, for https')
    .option('--cert <file>', 'client certificate, for https')
    .option('--key <file>', 'key of the client certificate, for https')
    .option('--cluster <name>', 'name of the cluster (default: its ID, unless that is a UUID)')
    .option('--out <file>', 'write the inventory to this file (default: inventory.json)')
    .option('--no-input', 'ask nothing, even on a terminal')
    .addOption(
      new Option(
        '--check <inventory>',
        'compare this inventory with the cluster instead of writing one',
      ).conflicts(['example', 'fromStack', 'cluster', 'out']),
    );
  return setHelp(addOutputOptions(command).action(runInitCommand), {
    examples: {
      'plan init --from http://host-1:3000 --from-stack stack.yaml':
        'combine the API with the stack file',
      'plan init --from https://host-1:3000 --cacert ca.crt --cert client.crt --key client.key':
        'query an API that requires certificates',
      'curl --fail http://host-1:3000/v1/hosts >hosts.json':
        'save the list of hosts, on a machine that can reach the API',
      'plan init --from-hosts hosts.json': 'use that list instead of the API',
      'plan init --example': 'write a template to fill in',
      'plan init --from http://host-1:3000 --check inventory.json':
        'check that the inventory is up to date',
    },
    exits: {
      0: 'written, or no differences with --check',
      1: 'problems found, or differences with --check',
      2: 'could not run',
    },
    remark:
      'It never overwrites a file. On a terminal, it asks for the values that it cannot detect.\n' +
      'Otherwise they become placeholders that begin with "??", which "plan compile" rejects unless the key is optional.',
  });
}

async function runInitCommand(options: InitOptions, command: Command): Promise<void> {
  const {
    example = false,
    from,
    fromHosts = null,
    fromStack = null,
    cluster = null,
    out = 'inventory.json',
  } = options;
  const hasSource = from !== undefined || fromHosts !== null || fromStack !== null;
  if (!hasSource && !example) {
    exitWithUsage(
      command,
      'plan init needs at least one of --from, --from-hosts and --from-stack; or --example',
    );
  }
  if (example && (hasSource || cluster !== null))
    exitWithUsage(command, '--example cannot be combined with a source or --cluster');
  if (from === undefined && [options.cacert, options.cert, options.key].some(Boolean)) {
    exitWithUsage(command, '--cacert, --cert and --key require --from');
  }
  const api = from === undefined ? null : await readApiConnectionOptions(from, options, command);
  if (cluster !== null && !/^[a-z0-9]([a-z0-9-]{0,38}[a-z0-9])?$/u.test(cluster)) {
    exitWithUsage(command, '--cluster takes at most 40 lower-case letters, digits and hyphens');
  }
  const { compareInventory, initInventory } = await import('../init/init.ts');
  const line = createProgressLine();
  if (api !== null) line.show(`Querying ${api.url.origin}`);
  const writtenBy = `plan init ${getVersion()}`;
  const request = { api, hostsFile: fromHosts, stackFile: fromStack, cluster, out, writtenBy };
  if (options.check !== undefined) {
    const found = await compareInventory(request, options.check).finally(line.clear);
    if ((await printReport(found, options)) && found.result !== null) {
      if (found.exit === 0) print(`${options.check}: no differences found\n`);
      const { notCompared } = found.result;
      if (notCompared.length > 0) print(`Could not compare: ${notCompared.join(', ')}\n`);
    }
    return;
  }
  const canAsk =
    options.input && process.stdin.isTTY && process.stderr.isTTY && isTextFormat(options);
  const found = await initInventory(request, async (draft) => {
    line.clear();
    return canAsk ? promptForPlaceholders(draft) : draft;
  }).finally(line.clear);
  if ((await printReport(found, options)) && found.result !== null)
    print(formatInitSummary(found.result, example));
}

function isTextFormat({ json, format = 'text' }: OutputOptions): boolean {
  return json === undefined && format === 'text';
}

async function promptForPlaceholders(draft: string): Promise<string> {
  const { promptForMissingValues } = await import('../init/prompts.ts');
  const prompter = openPrompter();
  prompter.say(
    'Enter accepts the value in brackets. Ctrl-D skips the remaining questions, which you can answer in the file.',
  );
  return promptForMissingValues(draft, prompter).finally(prompter.close);
}

/** Validates the URL in --from, and reads the certificate files for connecting to the Control Plane's API. */
async function readApiConnectionOptions(
  from: string,
  options: InitOptions,
  command: Command,
): Promise<Access> {
  const url = URL.canParse(from) ? new URL(from) : null;
  if (url === null || !/^https?:$/u.test(url.protocol)) {
    exitWithUsage(command, `--from takes an address such as http://host-1:3000, not "${from}"`);
  }
  if (url.username !== '' || url.search !== '' || !/^\/(v1(\/hosts)?\/?)?$/u.test(url.pathname)) {
    exitWithUsage(
      command,
      `--from takes only scheme, host and port, such as ${url.protocol}//${url.host}`,
    );
  }
  const { cacert, cert, key } = options;
  if (url.protocol === 'http:' && [cacert, cert, key].some((file) => file !== undefined)) {
    exitWithUsage(command, 'certificates require an https:// URL');
  }
  if ((cert === undefined) !== (key === undefined)) {
    exitWithUsage(command, '--cert and --key must be used together');
  }
  const [ca, certificate, secret] = await Promise.all(
    [cacert, cert, key].map((file) =>
      file === undefined ? undefined : readPemFile(file, command),
    ),
  );
  return {
    url,
    limit,
    certificates: omitUndefined({ ca, cert: certificate, key: secret }),
  };
}

async function readPemFile(file: string, command: Command): Promise<string> {
  const input = await readInputText(file);
  if (!input.ok) exitWithUsage(command, input.diagnostics.map(({ what }) => what).join('; '));
  if (input.text.includes('-----BEGIN ')) return input.text;
  return exitWithUsage(command, `${file} is not in PEM (it has no line -----BEGIN ...-----)`);
}

function formatInitSummary(
  { file, schema, hosts, questions }: Written,
  isExample: boolean,
): string {
  // Most placeholders recur for every host, so the advice on how to fill them in is printed only once.
  const remedies = new Set(questions.map(({ remedy }) => remedy));
  const lines = [
    `${file}: written, ${pluralize(hosts, 'host')}, ${pluralize(questions.length, 'open question')}`,
    ...(schema === null ? [] : [`${schema}: written, for editors`]),
    ...[...remedies].map((remedy) => {
      const [first, ...others] = questions.filter((each) => each.remedy === remedy);
      const place = `${file}:${first?.line}:${first?.column}: ${first?.what.replace(/ is not answered yet$/u, '')}`;
      const more = others.length === 0 ? '' : `, and ${others.length} more like it`;
      return `  ${place}${more}: ${remedy.replace(/^Answer it: /u, '')}`;
    }),
  ];
  const next = `plan compile ${quoteShellWord(file)}`;
  const before = isExample ? 'Edit it' : questions.length > 0 ? 'Answer the questions' : null;
  lines.push(before === null ? `Next: ${next}` : `${before}, then: ${next}`);
  // Escapes control characters, because parts of this text come from the cluster.
  return `${lines.map(escapeInvisible).join('\n')}\n`;
}

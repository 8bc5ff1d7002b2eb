// Renders the manual page in roff.

import { getRelease } from '../package/version.ts';
import type { CommandModel, OptionModel, ProgramModel } from './command-model.ts';
import { formatExitStatuses, getHelp } from './help.ts';

export function renderManPage({ plan, commands }: ProgramModel): string {
  return `${[
    `.TH PLAN 1 "" "plan ${getRelease()}" "User Commands"`,
    '.SH NAME',
    'plan \\- recover a pgEdge Control Plane from total quorum loss',
    '.SH SYNOPSIS',
    ...commands.flatMap(({ usage }) => ['.br', escapeRoff(usage)]),
    '.SH DESCRIPTION',
    escapeRoff(plan.description),
    ...formatParagraphs(description),
    '.SH WORKFLOW',
    ...Object.entries(workflow).flatMap(([when, steps]) => formatListEntry(when, steps)),
    '.SH COMMANDS',
    ...commands.flatMap(formatCommandSection),
    '.SH EXIT STATUS',
    escapeRoff(`Unless a command says otherwise: ${formatExitStatuses(getHelp(plan.definition))}`),
    '.SH FILES',
    ...Object.entries(files).flatMap(([path, purpose]) => formatListEntry(path, purpose)),
    '.SH ENVIRONMENT',
    ...formatListEntry('NO_COLOR', 'Disables colour when set to a non-empty value.'),
    ...formatListEntry('FORCE_COLOR', 'Enables colour in pipes and files. 0 disables colour.'),
    ...formatListEntry('TERM', '"dumb" disables colour and the progress line.'),
    '.SH SEE ALSO',
    escapeRoff('"plan explain" lists the codes of all diagnostics, and explains each.'),
    '.BR docker (1),',
    '.BR etcdutl (1),',
    '.BR shellcheck (1)',
  ].join('\n')}\n`;
}

const description: readonly string[] = [
  'The Control Plane keeps its state in an embedded etcd, and its API stops when a majority of the server hosts is lost. From an inventory of the cluster, plan generates a bundle: standalone bash scripts for each host, a runbook and checksums. plan itself never logs in to a host.',
  'A recovery has eight phases: (1) take a snapshot and stop the Control Plane, (2) restore the snapshot on one host, (3) verify the new membership, (4) start that host, (5) remove hosts that cannot be reattached, (6) bring back server hosts, (7) bring back client hosts, (8) restart and verify the cluster.',
];

const workflow = {
  'Before an incident':
    'Write the inventory with "plan init" and compile it with "plan compile". Review the bundle using REVIEW.md, then copy it, or the archives from "plan pack", to every host and install the backup timers.',
  'When the cluster changes':
    'Update the inventory and recompile. "plan diff" shows what needs another review. Then pack again, and update every host. The same goes for an upgrade of plan.',
  'During an incident':
    'Run "sudo bash triage.sh" on each surviving host, then "sudo bash recover.sh" on the host with the highest etcd revision. Restoring on a second host causes split brain.',
  Afterwards: 'Merge the logs into a timeline with "plan record".',
};

const files = {
  'inventory.json': 'The cluster description. "plan schema" lists its keys.',
  'BUNDLE/RUNBOOK.md, BUNDLE/plan.json': 'Operator instructions and the compiled plan.',
  'BUNDLE/HOST/': 'The scripts that run on that host, numbered by phase.',
  'BUNDLE/REVIEW.md, BUNDLE/AUDIT.md': "The cluster's review, and the audit of the code.",
  'BUNDLE/bundle.lock': 'The values, changes and digests of the bundle, to keep in git.',
  'BUNDLE/SHA256SUMS': 'Checksums of all other files.',
  'DATA_DIRECTORY/plan-recovery/':
    'On each host: the log, the recovery state and the data saved for rollback.',
};

function formatCommandSection(command: CommandModel): readonly string[] {
  const { usage, description: words, options, definition } = command;
  const help = getHelp(definition);
  return [
    `.SS ${escapeRoff(usage)}`,
    escapeRoff(words),
    ...command.arguments.flatMap((argument) =>
      formatListEntry(argument.name, argument.description),
    ),
    ...options.flatMap(formatOptionEntry),
    ...Object.entries(help.examples).flatMap(([line, does]) => {
      return [
        '.PP',
        escapeRoff(toSentence(does)),
        '.PP',
        '.RS 4',
        '.nf',
        escapeRoff(line),
        '.fi',
        '.RE',
      ];
    }),
    '.PP',
    escapeRoff(`Exit status: ${formatExitStatuses(help)}`),
    ...(help.remark === '' ? [] : formatParagraphs([help.remark])),
  ];
}

function formatOptionEntry({ flags, description: words }: OptionModel): readonly string[] {
  return formatListEntry(flags, words);
}

function formatListEntry(name: string, words: string): readonly string[] {
  return ['.TP', `.B ${escapeRoff(name)}`, escapeRoff(words)];
}

function formatParagraphs(all: readonly string[]): readonly string[] {
  return all.flatMap((each) => ['.PP', escapeRoff(each)]);
}

function toSentence(words: string): string {
  const sentence = words.charAt(0).toUpperCase() + words.slice(1);
  return /[.?]$/u.test(sentence) ? sentence : `${sentence}.`;
}

/** Escapes text so that roff does not interpret it. */
function escapeRoff(plain: string): string {
  const escaped = plain.replaceAll('\\', '\\e').replaceAll('-', '\\-').replaceAll('"', '\\(dq');
  return escaped.replace(/^(?=[.'])/u, '\\&');
}

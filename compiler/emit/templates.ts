// Loads `templates/`, and quotes values for bash.

import { readdirSync, readFileSync } from 'node:fs';
import { packageRoot } from '../package/root.ts';
import { digestSource } from '../package/source.ts';
import type { Role } from '../plan/ir.ts';
import { getJobName, roles } from '../plan/jobs.ts';
import { loadLibraryModules, loadMonitoringFunctions } from './library.ts';

export type Templates = ReturnType<typeof loadTemplates>;

const folder = new URL('templates/', packageRoot);

export function loadTemplates() {
  const read = (name: string) => readFileSync(new URL(name, folder), 'utf8');
  const listFiles = (directory: string) => readdirSync(new URL(directory, folder)).sort();
  // A script that is cut short would do nothing, and exit with 0. The check for that has to precede the header, because
  // the cut may be in the header.
  const readScript = (name: string) => read(name).replace(/^#!.*\n/u, () => read('opening.sh'));
  // The parts are inlined, because link.ts searches a single text for the library functions that a script calls.
  const readScriptWithParts = (name: string) =>
    readScript(`${name}.sh.hbs`).replace(/^\{\{> ([\w-]+)\}\}\n/gmu, (_, part: string) =>
      read(`${name}/${part}.sh.hbs`),
    );
  const readRuntime = (name: string) =>
    `${read(`runtime/${name}.sh`)}\n${read('runtime/common.sh')}`.trimEnd();
  const modules = loadLibraryModules();
  const scripts = roles.map((role) => [role, read(`scripts/${getJobName(role)}.sh.hbs`)]);
  return {
    /** The header and own code of each kind of script, without the library functions. */
    scripts: Object.fromEntries(scripts) as Readonly<Record<Role, string>>,
    /** The outer template of a script, into which its header, constants, code and functions are inserted. */
    script: readScript('script.sh.hbs'),
    /** The lines after the header of every script, which restart it in a clean environment. */
    preamble: read('preamble.sh.hbs'),
    /** The shared runtime that ends each script. check.sh gets a variant without the functions that make changes. */
    runtimes: { apply: readRuntime('apply'), check: readRuntime('check') },
    /** The functions that scripts can call, for each orchestrator. */
    library: {
      swarm: modules.map(({ bash }) => bash.swarm).join('\n'),
      systemd: modules.map(({ bash }) => bash.systemd).join('\n'),
    },
    recover: readScriptWithParts('recover'),
    remote: readScriptWithParts('remote'),
    setUp: readScript('set-up.sh.hbs'),
    saveImages: readScript('save-images.sh.hbs'),
    serveImages: readScript('serve-images.sh.hbs'),
    triage: readScript('triage.sh.hbs'),
    watch: readScript('watch.sh.hbs'),
    /** The functions that only triage.sh and watch.sh call. */
    monitoringLibrary: loadMonitoringFunctions(modules.length + 1),
    alerts: read('alerts.yml.hbs'),
    /** The jq programs of triage.sh. */
    evidence: [
      'functions/06-quorum/quorum-rule',
      'functions/06-quorum/split-brain-rule',
      'triage/facts',
      'triage/verdict',
      'triage/findings',
    ]
      .map((name) => read(`${name}.jq`))
      .join('\n'),
    orchestratorEvidence: { swarm: read('triage/swarm.jq'), systemd: read('triage/systemd.jq') },
    report: read('triage/report.jq'),
    compare: read('triage/compare.jq'),
    runbook: read('runbook.md.hbs'),
    /** The layout and style sheet of RUNBOOK.html. */
    runbookPage: read('runbook.html.hbs'),
    runbookStyle: read('runbook.css'),
    manual: listFiles('manual/').map((name) => ({ name, text: read(`manual/${name}`) })),
    /** The HTML template of the manual's pages, and the CSS that they add to the runbook's style sheet. */
    manualPage: read('manual.html.hbs'),
    manualStyle: read('manual.css'),
    readme: read('readme.md.hbs'),
    review: read('review.md.hbs'),
    audit: read('audit.md.hbs'),
    /** The examples of each rule that can lose data, from which the audit's tables are made. */
    rules: listFiles('rules/').map((name) => read(`rules/${name}`)),
    reviewPage: read('review.html.hbs'),
    /** The template of AUDIT.html, and the extra CSS for AUDIT.html and REVIEW.html. */
    auditPage: read('audit.html.hbs'),
    reviewStyle: read('review.css'),
    reviewScript: read('review.sh'),
    /** Identifies these templates, and the compiler that renders them. */
    sourceDigest: digestSource(),
  } as const;
}

/**
 * Quotes a value so that bash reads it literally and ShellCheck accepts it. The value must be an integer or a string,
 * or a TypeError is thrown. A string with NUL is rejected too, because bash cannot store NUL.
 */
export function sh(value: unknown): string {
  if (Number.isSafeInteger(value)) return `'${value}'`;
  if (typeof value !== 'string') throw new TypeError(`not a string or an integer: ${typeof value}`);
  if (value.includes('\0')) throw new TypeError('bash strings cannot contain NUL');
  const inside = value.replace(needsEscaping, (found) =>
    found === "'" ? "'\\''" : `'"${found.replace(/[\\$`]/gu, '\\$&')}"'`,
  );
  return `'${inside}'`;
}

// Matches the characters that the function `sh` puts outside single quotes. One is the single quote itself. The others
// would make ShellCheck warn: a leading ~, $, backticks, typographic quotes and a final backslash.
const needsEscaping = /^~|'|[\\$`\u2018-\u201b]*[$`\u2018-\u201b]|\\+(?='|$)/gu;

/** Matches a value that the function `sh` has quoted. */
export const quotedValue = /'(?:[^']|'\\''|'"[^"]*"')*'/gu;

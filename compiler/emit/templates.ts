// What is below `templates/`, and how a value is written in bash.

import { readdirSync, readFileSync } from 'node:fs';
import type { Role } from '../plan/ir.ts';
import { packageRoot } from '../util/package-root.ts';
import { convertTemplateToHtml } from './runbook/markdown.ts';
import { readFunctions } from './scripts/functions.ts';

/** The template files. */
export type Templates = ReturnType<typeof loadTemplates>;

const folder = new URL('templates/', packageRoot);

/** Reads `templates/`. Throws what the file system throws. */
export function loadTemplates() {
  const read = (name: string) => readFileSync(new URL(name, folder), 'utf8');
  const namesIn = (place: string) => readdirSync(new URL(place, folder)).sort();
  const runbook = read('runbook.md.hbs');
  const scripts = namesIn('scripts/').map((name) => [
    name.replace(/\.sh\.hbs$/u, ''),
    read(`scripts/${name}`),
  ]);
  return {
    /** By role, the title and the page of a script. */
    scripts: Object.fromEntries(scripts) as Readonly<Record<Role, string>>,
    /** What is around the page in every script. */
    script: read('script.sh.hbs'),
    /** How every script begins: with an environment of its own. */
    start: read('start.sh.hbs'),
    /** How every script ends. */
    frame: read('frame.sh').trimEnd(),
    /** What the pages call. A script carries the functions that it reaches. */
    functions: namesIn('functions/').flatMap((name) => readFunctions(read(`functions/${name}`))),
    recover: read('recover.sh.hbs'),
    triage: read('triage.sh.hbs'),
    watch: read('watch.sh.hbs'),
    /** Rules of Prometheus for the metrics of watch.sh. */
    alerts: read('alerts.yml.hbs'),
    /** The jq program that compares the evidence of triage.sh. */
    compare: read('triage/compare.jq'),
    runbook,
    /** RUNBOOK.html: the same in HTML, the page around it, and its style. */
    runbookHtml: convertTemplateToHtml(runbook),
    runbookPage: read('runbook.html.hbs'),
    runbookStyle: read('runbook.css'),
    /** README.md of bundles for before an incident. */
    choice: read('choice.md.hbs'),
    review: read('review.md.hbs'),
    reviewScript: read('review.sh'),
  } as const;
}

/**
 * Quotes a value for bash in single quotes, so that bash reads exactly this value, and ShellCheck has
 * nothing to say.
 * Throws a TypeError if it is not a string, or contains NUL, which bash cannot hold.
 */
export function sh(value: unknown): string {
  if (typeof value !== 'string') throw new TypeError(`not a string: ${typeof value}`);
  if (value.includes('\0')) throw new TypeError('bash strings cannot contain NUL');
  const inside = value.replace(awkward, (found) =>
    found === "'" ? "'\\''" : `'"${found.replaceAll('\\', '\\\\')}"'`,
  );
  return `'${inside}'`;
}

// ShellCheck takes a typographic quote in single quotes, and a backslash before their end, for a slip.
const awkward = /'|[\\\u2018-\u201b]*[\u2018-\u201b]|\\+(?='|$)/gu;

/** A value as `sh` quotes it. */
export const quotedValue = /'(?:[^']|'\\''|'"[^"]*"')*'/gu;

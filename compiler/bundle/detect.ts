// A directory -> whether it is a bundle of any release, who compiled it, and which of its scripts run where.

import { readdirSync, readFileSync, realpathSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { formatNumber } from '../plan/format.ts';
import { bundledTools } from '../tools/tool.ts';
import { asRecord } from '../util/objects.ts';
import { manifestName } from './bundle.ts';
import { exists, isDirectory, isFile } from './tree.ts';

/**
 * The plans of a bundle as JSON, by folder. A bundle has one plan, whose folder is empty; or before an
 * incident one in the folder of each recovery host.
 */
export function findPlans(directory: string): ReadonlyMap<string, unknown> {
  if (!isDirectory(directory)) return new Map();
  const folders = isFile(join(directory, 'plan.json')) ? [''] : readdirSync(directory);
  return new Map(
    folders.flatMap((name) => {
      const file = join(directory, name, 'plan.json');
      const plan = isFile(file) ? jsonIn(file) : null;
      const { host } = asRecord(asRecord(plan).recovery);
      const isPlan = formatNumber(asRecord(plan).format) !== null && typeof host === 'string';
      return isPlan && (name === '' || name === host) ? [[name && `${name}/`, plan] as const] : [];
    }),
  );
}

/** Whether a directory is a bundle of any release. Any directory can have a SHA256SUMS. */
export function isBundle(directory: string): boolean {
  return isFile(join(directory, manifestName)) && findPlans(directory).size > 0;
}

/**
 * What `--lost` and `--tools` gave when a bundle was compiled: hosts that are lost in its plan and not in its
 * inventory, and the tools in its plan.
 */
export function optionsOf(directory: string) {
  const lostIn = (hosts: unknown) =>
    listOf(hosts).flatMap((host) => {
      const { id, state } = asRecord(host);
      return state === 'lost' ? [String(id)] : [];
    });
  const [plan] = findPlans(directory).values();
  const declared = lostIn(asRecord(jsonIn(join(directory, 'inventory.json'))).hosts);
  const lost = lostIn(asRecord(asRecord(plan).cluster).hosts);
  return {
    lost: lost.filter((id) => !declared.includes(id)),
    tools: bundledTools.safeParse(asRecord(plan).tools).data,
  };
}

/** The host that each script of a bundle runs on, by its path. */
export type ScriptHosts = ReadonlyMap<string, string>;

/** The same for one plan of any release: each of its scripts has a `path` and a `host`. */
export function scriptHosts(plan: unknown, folder = ''): ScriptHosts {
  const hosts = new Map<string, string>();
  const search = (value: unknown): void => {
    if (typeof value !== 'object' || value === null) return;
    if ('path' in value && 'host' in value) hosts.set(`${folder}${value.path}`, String(value.host));
    else for (const inner of Object.values(value)) search(inner);
  };
  search(plan);
  return hosts;
}

/**
 * The hosts whose scripts an archive for another host leaves out. Only all scripts of a host together can
 * be absent, and never those of every host.
 */
export function absentHosts(
  scripts: ScriptHosts,
  isThere: (path: string) => boolean,
): ReadonlySet<string> {
  const present = new Set([...scripts].filter(([path]) => isThere(path)).map(([, host]) => host));
  return new Set(present.size === 0 ? [] : [...scripts.values()].filter((it) => !present.has(it)));
}

/** By its path, the host of each script that is not in the directory because it runs elsewhere. */
export function scriptsElsewhere(directory: string): ScriptHosts {
  const scripts = [...findPlans(directory)].flatMap(([folder, plan]) => [
    ...scriptHosts(plan, folder),
  ]);
  const absent = absentHosts(new Map(scripts), (path) => exists(join(directory, path)));
  return new Map(scripts.filter(([, host]) => absent.has(host)));
}

/**
 * The bundle that a path would be inside of, or null. Something new in it would be part of no review, and
 * the bundle could not be packed any more.
 */
export function findEnclosingBundle(path: string): string | null {
  try {
    let folder = dirname(resolve(path));
    while (!exists(folder)) folder = dirname(folder);
    folder = realpathSync(folder);
    for (; ; folder = dirname(folder)) {
      if (isBundle(folder)) return folder;
      if (folder === dirname(folder)) return null;
    }
  } catch {
    // What cannot be read here is reported when it is written to.
    return null;
  }
}

function jsonIn(file: string): unknown {
  try {
    return JSON.parse(readFileSync(file, 'utf8'));
  } catch {
    return null;
  }
}

function listOf(value: unknown): readonly unknown[] {
  return Array.isArray(value) ? value : [];
}

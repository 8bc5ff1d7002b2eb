// Reports the call sites that no world reaches, and about which the sweep therefore says nothing.

import { writeFileSync } from 'node:fs';
import { existingSites } from './instrument.ts';

const reachedSites = new Set<string>();

/** strike.bash names a site by its place, followed by the program or query that was started there. */
export function noteReached(sites: readonly string[]): void {
  for (const site of sites) reachedSites.add(site.replace(/ .*/u, ''));
}

/** Prints the counts, and lists each unreached site with its line of code in a file. */
export function reportCoverage(file: string): void {
  const unreached = [...existingSites].filter(([site]) => !reachedSites.has(site));
  writeFileSync(file, unreached.map(([site, code]) => `${site}\t${code}\n`).join(''));
  const reached = existingSites.size - unreached.length;
  console.log(
    `# ${existingSites.size} sites exist, and ${reached} are reached. ${file} lists the others`,
  );
}

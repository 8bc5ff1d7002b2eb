// The source files of the bash library.

import { readdirSync, readFileSync } from 'node:fs';

const folder = new URL('../../templates/functions/', import.meta.url);

export function readLibraryFiles(extension: string) {
  return readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith(extension))
    .map((path) => ({ path, text: readFileSync(new URL(path, folder), 'utf8') }));
}

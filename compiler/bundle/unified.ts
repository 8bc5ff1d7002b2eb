// Builds the unified diff for `plan compile --check --diff`.

import { createTwoFilesPatch, FILE_HEADERS_ONLY } from 'diff';
import type { OnDifference } from './compare.ts';

/** The time limit for computing the diff of one file, in milliseconds. */
const limit = 5000;

/** Collects a patch that turns the files on disk into the compiled ones. */
export function createUnifiedDiff(): { readonly add: OnDifference; readonly text: () => string } {
  const parts: string[] = [];
  return {
    add: (path, found, expected) => {
      const [before, after] = [decodeUtf8(found), decodeUtf8(expected)];
      if (before === null || after === null) {
        parts.push(`Binary files a/${path} and b/${path} differ\n`);
        return;
      }
      const names = [
        found === null ? '/dev/null' : `a/${path}`,
        expected === null ? '/dev/null' : `b/${path}`,
      ] as const;
      const patch = createTwoFilesPatch(...names, before, after, undefined, undefined, {
        context: 3,
        timeout: limit,
        headerOptions: FILE_HEADERS_ONLY,
      });
      parts.push(patch ?? `Files a/${path} and b/${path} have too many differences to show\n`);
    },
    text: () => parts.join(''),
  };
}

function decodeUtf8(bytes: Buffer | null): string | null {
  if (bytes === null) return '';
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    return null;
  }
}

// Formats diagnostics as SARIF 2.1.0 for code scanning services.

import { isAbsolute } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Log, ReportingDescriptor, Result } from 'sarif';
import { type Code, codes } from '../diagnostics/codes.ts';
import type { Diagnostic } from '../diagnostics/diagnostic.ts';
import { getVersion } from '../package/version.ts';

export function buildSarifLog(diagnostics: readonly Diagnostic[]): Log {
  const used = [...new Set(diagnostics.map(({ code }) => code))].sort();
  const driver = { name: 'plan', semanticVersion: getVersion(), rules: used.map(buildSarifRule) };
  const results = diagnostics.map((each) => buildSarifResult(each, used.indexOf(each.code)));
  return {
    $schema: 'https://json.schemastore.org/sarif-2.1.0.json',
    version: '2.1.0',
    runs: [{ tool: { driver }, columnKind: 'utf16CodeUnits', results }],
  };
}

function buildSarifRule(code: Code): ReportingDescriptor {
  const { title, explain, severity } = codes[code];
  return {
    id: code,
    shortDescription: { text: title },
    fullDescription: { text: explain[0] },
    help: { text: explain.join('\n\n') },
    defaultConfiguration: { level: severity },
  };
}

function buildSarifResult(given: Diagnostic, ruleIndex: number): Result {
  const { code, severity, what, why, remedy, file, line, column, endLine, endColumn } = given;
  const region =
    line === null || column === null
      ? {}
      : {
          region: {
            startLine: line,
            startColumn: column,
            endLine: endLine ?? line,
            endColumn: endColumn ?? column,
          },
        };
  return {
    ruleId: code,
    ruleIndex,
    level: severity,
    message: { text: `${what}\n${why}\n${remedy}` },
    locations: [
      { physicalLocation: { artifactLocation: { uri: convertPathToUri(file) }, ...region } },
    ],
  };
}

/** Converts a path to a URI. A relative path stays relative, so that it resolves in the user's repository. */
function convertPathToUri(file: string): string {
  if (isAbsolute(file)) return pathToFileURL(file).href;
  return file.split('/').map(encodeURIComponent).join('/');
}

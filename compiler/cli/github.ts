// Formats diagnostics as GitHub Actions annotations.

import type { Diagnostic } from '../diagnostics/diagnostic.ts';
import { escapeInvisible } from '../text/characters.ts';

export function formatGithubAnnotations(diagnostics: readonly Diagnostic[]): string {
  return diagnostics.map(formatAnnotation).join('');
}

function formatAnnotation({ severity, code, file, what, why, remedy, ...at }: Diagnostic): string {
  const properties = {
    file,
    line: at.line,
    col: at.column,
    endLine: at.endLine,
    // GitHub's end column is inclusive, and only valid for single-line spans.
    endColumn:
      at.endLine === at.line && at.endColumn !== null && at.column !== null
        ? Math.max(at.column, at.endColumn - 1)
        : null,
    title: `${code}: ${what}`,
  };
  const list = Object.entries(properties)
    .filter(([, value]) => value !== null)
    .map(([key, value]) => `${key}=${escapeAnnotationProperty(escapeInvisible(String(value)))}`);
  const message = [what, `why: ${why}`, `fix: ${remedy}`].map((text) =>
    escapeAnnotationMessage(escapeInvisible(text)),
  );
  const command = severity === 'note' ? 'notice' : severity;
  return `::${command} ${list.join(',')}::${message.join('%0A')}\n`;
}

function escapeAnnotationMessage(text: string): string {
  return text.replaceAll('%', '%25').replaceAll('\r', '%0D').replaceAll('\n', '%0A');
}

function escapeAnnotationProperty(text: string): string {
  return escapeAnnotationMessage(text).replaceAll(':', '%3A').replaceAll(',', '%2C');
}

// Reads the text of files as editors, shells and spreadsheets save them.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, test } from 'vitest';
import { readBundleText, readInputText } from '../../../compiler/io/read.ts';

const place = mkdtempSync(join(tmpdir(), 'plan text '));
afterAll(() => rmSync(place, { recursive: true }));

async function readOf(bytes: Buffer): Promise<string> {
  const file = join(place, 'input.json');
  writeFileSync(file, bytes);
  const read = await readInputText(file);
  return read.ok
    ? read.text
    : String(read.diagnostics[0]?.what).replace(/.* cannot be read: /u, '');
}

const text = '{"notes": "Café, naïve Größe – «l’été» 5 €"}\n';
const utf16 = Buffer.from(text, 'utf16le');

describe('encodings', () => {
  test.each<readonly [string, Buffer]>([
    ['UTF-8', Buffer.from(text)],
    ['UTF-8 with a byte order mark', Buffer.from(`\ufeff${text}`)],
    ['UTF-8 with line ends of Windows', Buffer.from(text.replace('\n', '\r\n'))],
    ['UTF-8 with line ends of old Macs', Buffer.from(text.replace('\n', '\r'))],
    ['UTF-16 of PowerShell', Buffer.concat([Buffer.from([0xff, 0xfe]), utf16])],
    ['UTF-16, the other way round', Buffer.from(`\ufeff${text}`, 'utf16le').swap16()],
  ])('%s', async (_, bytes) => {
    expect(await readOf(bytes)).toBe(text);
  });

  test.each<readonly [string, readonly number[]]>([
    ['French in Windows-1252', [0x43, 0x61, 0x66, 0xe9]],
    ['Cyrillic in Windows-1251', [0xcf, 0xf0, 0xe8, 0xe2, 0xe5, 0xf2]],
    ['Polish in Windows-1250', [0x73, 0x69, 0xb3, 0x61]],
    ['German in the code page of a DOS window', [0x4c, 0x84, 0x72, 0x6d]],
    ['no text', [1, 2, 0xff]],
  ])('%s is not guessed', async (_, bytes) => {
    const file = Buffer.concat([
      Buffer.from('{\n"notes": "'),
      Buffer.from(bytes),
      Buffer.from('"}'),
    ]);
    expect(await readOf(file)).toBe('line 2 is not UTF-8; save the file as UTF-8');
  });
});

test('a file of a bundle is read byte for byte', () => {
  const file = join(place, 'SHA256SUMS');
  writeFileSync(file, '\ufeffx\r\n');
  expect(readBundleText(file)).toEqual({ ok: true, text: '\ufeffx\r\n' });
});

// Normalizes and classifies host addresses.

import { isIPv4, isIPv6 } from 'node:net';
import ip from 'ipaddr.js';
import type { Code } from '../diagnostics/codes.ts';

const hostName =
  /^([0-9A-Za-z]([0-9A-Za-z-]{0,61}[0-9A-Za-z])?\.)*[0-9A-Za-z]([0-9A-Za-z-]{0,61}[0-9A-Za-z])?$/u;
/**
 * Matches a host name that ends in a number. Such a name is rejected, because inet_aton(3) may read it as an address.
 */
const numericEnd = /(^|\.)([0-9]+|0x[0-9a-f]*)$/iu;
const localName =
  /(^|\.)(localhost[46]?|localhost[46]?\.localdomain[46]?|ip6-(localhost|loopback))$/u;

/**
 * Returns the standard spelling of an address, or null if the address is invalid:
 * - IPv4, even if mapped into IPv6, becomes dotted decimal.
 * - IPv6 follows RFC 5952.
 * - A host name becomes lower case.
 */
export function canonicalAddress(text: string): string | null {
  if (isIPv4(text)) return text;
  if (isIPv6(text)) return text.includes('%') ? null : canonicalIPv6(text);
  if (text.length > 253 || !hostName.test(text) || numericEnd.test(text)) return null;
  return text.toLowerCase();
}

function canonicalIPv6(text: string): string {
  const address = ip.IPv6.parse(new URL(`http://[${text}]`).hostname.slice(1, -1));
  return address.isIPv4MappedAddress() ? address.toIPv4Address().toString() : address.toString();
}

/** Converts an IPv4 address in octal, hexadecimal or short notation to dotted decimal, as inet_aton(3) does. */
export function parseLegacyAddress(text: string): string | null {
  return ip.IPv4.isValid(text) ? ip.IPv4.parse(text).toString() : null;
}

/**
 * Returns why other hosts cannot connect to an address, for example because it is a loopback or multicast address.
 * Returns null if the address is usable.
 */
export function findAddressProblem(
  address: string,
): { readonly code: Extract<Code, 'INV028' | 'INV050'>; readonly kind: string } | null {
  const range = ip.isValid(address)
    ? classifyAddressRange(address)
    : localName.test(address)
      ? 'loopback'
      : '';
  if (range === 'loopback') return { code: 'INV028', kind: 'loopback' };
  if (range === 'linkLocal') return { code: 'INV028', kind: 'link-local' };
  const kind = kinds[range];
  return kind === undefined ? null : { code: 'INV050', kind };
}

const kinds: Readonly<Record<string, string>> = {
  unspecified: 'unspecified',
  multicast: 'multicast',
  broadcast: 'broadcast',
  future: 'reserved',
  compatible: 'obsolete (IPv4-compatible)',
};

function classifyAddressRange(address: string): string {
  const read = ip.parse(address);
  const range = read.range();
  const [first = 0, ...others] = read.toByteArray();
  // Of the reserved IPv4 ranges, reject only 240.0.0.0/4. Our examples use the ranges reserved for documentation.
  if (range === 'reserved' && read.kind() === 'ipv4' && first >= 240) return 'future';
  const isCompatible =
    read.kind() === 'ipv6' && [first, ...others.slice(0, 11)].every((byte) => byte === 0);
  if (isCompatible && range !== 'unspecified' && range !== 'loopback') return 'compatible';
  return range;
}

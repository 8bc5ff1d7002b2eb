// Validates the public keys that backups are encrypted to.

const bech32Alphabet = 'qpzry9x8gf2tvdw0s3jn54khce6mua7l';
const bech32Generator = [0x3b6a57b2, 0x26508e6d, 0x1ea119fa, 0x3d4233dd, 0x2a1462b3];

export const recipientPattern =
  /^(age1[02-9ac-hj-np-z]{58}|ssh-(ed25519|rsa) [A-Za-z0-9+/]{68,2800}={0,2}( .{1,200})?)$/u;

export function isAgeRecipient(text: string): boolean {
  if (!recipientPattern.test(text) || /\p{C}/u.test(text)) return false;
  return text.startsWith('age1') ? hasValidChecksum(text) : isCompleteSshKey(text);
}

/** Verifies the Bech32 checksum at the end of an age key, which catches typing errors. */
function hasValidChecksum(key: string): boolean {
  const prefix = [...Buffer.from('age')];
  const data = [...key.slice('age1'.length)].map((letter) => bech32Alphabet.indexOf(letter));
  let checksum = 1;
  for (const value of [
    ...prefix.map((byte) => byte >> 5),
    0,
    ...prefix.map((byte) => byte & 31),
    ...data,
  ]) {
    const overflow = checksum >> 25;
    checksum = ((checksum & 0x1ffffff) << 5) ^ value;
    for (const [bit, term] of bech32Generator.entries()) {
      if ((overflow >> bit) & 1) checksum ^= term;
    }
  }
  return checksum === 1;
}

/** Detects an SSH key that was cut off when pasted. SSH keys have no checksum, so this checks their length fields. */
function isCompleteSshKey(line: string): boolean {
  const [type, encoded = ''] = line.split(' ');
  const blob = Buffer.from(encoded, 'base64');
  const fields: Buffer[] = [];
  let offset = 0;
  while (offset + 4 <= blob.length) {
    const end = offset + 4 + blob.readUInt32BE(offset);
    fields.push(blob.subarray(offset + 4, end));
    offset = end;
  }
  if (offset !== blob.length || fields[0]?.toString() !== type) return false;
  const keyBytes = fields.at(-1)?.length ?? 0;
  // age rejects RSA keys shorter than 2048 bits.
  return type === 'ssh-rsa'
    ? fields.length === 3 && keyBytes >= 256
    : fields.length === 2 && keyBytes === 32;
}

// Finds and hides passwords in URLs and in the destinations of backups.

/** Matches `://USER:PASSWORD@` in a URL, but not a port (`://HOST:80/`) or an IPv6 address in brackets. */
const inUrl = /(:\/\/[^\s"/:@[]{0,256}:)(?!\d+\\?\/)[^\s"]{1,1024}@/gu;

/**
 * Matches `USER:PASSWORD@HOST:PATH`. Use it only on backup destinations, because it would also match an image reference
 * such as IMAGE:TAG@sha256:DIGEST.
 */
const beforeHost = /^([^/:@[]+:)[^/]+@(?=[^/:@]+:)/u;

/**
 * Matches `USER:PASSWORD@HOST` and whatever follows. Use it only for rsync. For rclone, the same form is a harmless
 * remote and path, as in `drive:me@example.com`.
 */
const beforeRsyncHost = /^([^/:@[]+:)(?![/~:]).+@/u;

/** Matches a secret parameter in an rclone connection string, such as `:s3,secret_access_key=KEY:bucket`. */
const inParameter = /(,\s*\w*(?:pass|secret|key|token)\w*=).+/iu;

/** Hides the password of every URL in a text. */
export function maskUrlPasswords(text: string): string {
  return text.replace(inUrl, '$1***@');
}

/** Hides the password in a destination for rsync or rclone. */
export function maskTargetPassword(target: string, program?: string): string {
  const login = program === 'rsync' ? beforeRsyncHost : beforeHost;
  return maskUrlPasswords(target).replace(login, '$1***@').replace(inParameter, '$1***');
}

export function hasTargetPassword(target: string, program: string): boolean {
  // Remove spaces first, because a password may contain them, and the pattern for URLs would stop there.
  const joined = target.replace(/\s/gu, '');
  return maskTargetPassword(joined, program) !== joined;
}

// Finds and hides passwords in URLs and in the destinations of backups.

/** `://USER:PASSWORD@`. Digits before a slash are a port, and a bracket begins an IPv6 address. */
const inUrl = /(:\/\/[^\s"/:@[]{0,256}:)(?!\d+\\?\/)[^\s"]{1,1024}@/gu;

/**
 * Matches `USER:PASSWORD@HOST:PATH`. Use it only on backup destinations, because IMAGE:TAG@sha256:DIGEST matches too.
 */
const beforeHost = /^([^/:@[]+:)[^/]+@(?=[^/:@]+:)/u;

/**
 * Matches `USER:PASSWORD@HOST`, with anything after it. Use it only for rsync, because for rclone this form is a remote
 * and a path, as in `drive:me@example.com`.
 */
const beforeRsyncHost = /^([^/:@[]+:)(?![/~:]).+@/u;

/** A parameter of an rclone connection string, such as `:s3,secret_access_key=KEY:bucket`. */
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

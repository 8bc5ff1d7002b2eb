// Finds and hides passwords in URLs and in the destinations of backups.

/** `://USER:PASSWORD@`. Digits before a slash are a port, and a bracket begins an IPv6 address. */
const inUrl = /(:\/\/[^\s"/:@[]{0,256}:)(?!\d+\\?\/)[^\s"]{1,1024}@/gu;

/** `USER:PASSWORD@HOST:PATH`. Only a destination may be read this way, because a pinned image has the same form. */
const beforeHost = /^([^/:@[]+:)[^/]+@(?=[^/:@]+:)/u;

/** `USER:PASSWORD@HOST`, with anything after it. For rclone this is a remote and a path, as in `drive:me@example.com`. */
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
  // A password may contain spaces, which in free text would end the URL.
  const joined = target.replace(/\s/gu, '');
  return maskTargetPassword(joined, program) !== joined;
}

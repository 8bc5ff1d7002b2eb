// Detects terminal capabilities.

type Stream = Pick<typeof process.stderr, 'isTTY'>;

/** Whether to use colour on this stream. NO_COLOR and FORCE_COLOR override the detection of a terminal. */
export function shouldUseColour(stream: Stream, env: NodeJS.ProcessEnv = process.env): boolean {
  const { NO_COLOR = '', FORCE_COLOR = '' } = env;
  if (NO_COLOR !== '' || FORCE_COLOR === '0' || FORCE_COLOR === 'false') return false;
  return FORCE_COLOR !== '' || canRedrawLine(stream, env);
}

/** Whether the current line can be redrawn. */
export function canRedrawLine(stream: Stream, env: NodeJS.ProcessEnv = process.env): boolean {
  return stream.isTTY === true && env.TERM !== 'dumb';
}

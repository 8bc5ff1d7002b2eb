#!/usr/bin/env node
// The entry point. Only the commands in cli/ print output or set the exit status.

import { CommanderError } from 'commander';
import { handleOutputErrors, handleSignalsAsPid1, reportUncaughtError } from './cli/exit.ts';
import { createProgram } from './cli/program.ts';

handleOutputErrors();
handleSignalsAsPid1();

try {
  await createProgram().parseAsync();
} catch (error) {
  if (error instanceof CommanderError) process.exitCode = error.exitCode === 0 ? 0 : 2;
  else await reportUncaughtError(error, process.argv.slice(2));
}

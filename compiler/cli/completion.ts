// `plan completion` prints a shell completion script.

import { Argument, Command } from 'commander';
import { setHelp } from './help.ts';
import { print } from './output.ts';

const shells = ['bash', 'zsh', 'fish'] as const;

export function completionCommand(): Command {
  const command = new Command('completion')
    .description('Print a shell completion script.')
    .addArgument(new Argument('<shell>', 'target shell').choices(shells));
  return setHelp(command.action(runCompletionCommand), {
    examples: {
      'source <(plan completion bash)': 'enable for this session; add it to ~/.bashrc to keep it',
      'plan completion zsh >~/.zfunc/_plan': 'install for zsh (the directory must be in $fpath)',
      'plan completion fish >~/.config/fish/completions/plan.fish': 'install for fish',
    },
  });
}

async function runCompletionCommand(
  shell: (typeof shells)[number],
  _: unknown,
  command: Command,
): Promise<void> {
  const [{ buildCommandModel }, { bash, fish, zsh }] = await Promise.all([
    import('./command-model.ts'),
    import('./completion-scripts.ts'),
  ]);
  const write = { bash, zsh, fish }[shell];
  print(write(buildCommandModel(command.parent ?? command)));
}

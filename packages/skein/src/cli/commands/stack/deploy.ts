import { CommandError } from '../../../base/command-error.ts';
import { checkedName } from '../../../compose/stack-objects.ts';
import { checkArity, command } from '../../command/command.ts';
import { program } from '../../program.ts';
import { credentialHeaders } from '../service/image.ts';
import { fileFlags, readStack, targetOf, timeoutFlag, timeoutMsOf } from './flags.ts';

export const deployCommand = command(
  'deploy [OPTIONS] [STACK]',
  'Deploy a new stack or update an existing stack',
  `
  ${fileFlags}
  --build                       With --compose, build every service with "build", also if its image exists
  -d, --detach bool=true        Exit immediately instead of waiting for the stack services to converge (false with --compose)
  --dry-run                     Show what would change and restart, and leave the stack as it is
  --prune                       Prune services that are no longer referenced
  -q, --quiet                   Suppress progress output
  --resolve-image string=always Query the registry to resolve image digest and supported platforms ("always", "changed", "never")
  ${timeoutFlag}
  --with-registry-auth          Send registry authentication details to Swarm agents
  `,
  async (context, flags, [name]) => {
    const compose = flags.on('compose');
    // Only a Compose project has a name of its own.
    if (!compose) checkArity(`${program} stack deploy`, { min: 1, max: 1 }, name === undefined ? 0 : 1);
    if (flags.on('build') && !compose) throw new CommandError('--build has no effect by itself: add --compose');
    const stack = await readStack(context, flags, { stack: name === undefined ? name : checkedName(name) });
    const isDryRun = flags.on('dry-run');
    const target = targetOf(context, stack.name, { isQuiet: flags.on('quiet'), isDryRun });
    const given = flags.text('resolve-image');
    const resolveImage = (['always', 'changed', 'never'] as const).find((each) => each === given);
    if (!resolveImage) throw new CommandError(`Invalid option ${given} for flag --resolve-image`);
    const detach = flags.changed('detach') ? flags.on('detach') : !compose;
    if (flags.changed('wait-timeout') && detach && !compose)
      throw new CommandError('--wait-timeout has no effect, because this deployment does not wait: add --detach=false');
    if (!flags.changed('detach') && !compose && !isDryRun)
      context.err.write(
        'Since --detach=false was not specified, tasks will be created in the background.\n' +
          'In a future release, --detach=false will become the default.\n',
      );
    const { deployStack } = await import('../../../compose/index.ts');
    await deployStack(target, stack, {
      build: flags.on('build'),
      compose,
      detach,
      timeoutMs: timeoutMsOf(flags),
      prune: flags.on('prune'),
      resolveImage,
      credentials: (image) => credentialHeaders(context, image),
      withRegistryAuth: flags.on('with-registry-auth'),
    });
  },
  { aliases: ['up'] },
);

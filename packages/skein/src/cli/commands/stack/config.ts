/** `stack config`: prints the stack that the Compose files describe. It needs no daemon. */

import { CommandError } from '../../../base/command-error.ts';
import { command } from '../../command/command.ts';
import { fileFlags, loadOptions } from './flags.ts';

export const configCommand = command(
  'config [OPTIONS] [STACK]',
  'Outputs the final config file, after doing merges and interpolations',
  `
  ${fileFlags}
  --format string=yaml  Format of the output ("yaml", "json")
  -q, --quiet           Only check the files
  --services            Print the names of the services, one per line
  --skip-interpolation  Skip interpolation and output only merged config
  `,
  async (context, flags, [name]) => {
    const format = flags.text('format');
    if (format !== 'yaml' && format !== 'json') throw new CommandError(`invalid format ${format}: use yaml or json`);
    // The parser for Compose files is loaded for the commands that read them only.
    const [{ loadStack }, { stackDocument, yamlText }, { checkServices }] = await Promise.all([
      import('../../../compose/read/load.ts'),
      import('../../../compose/read/print.ts'),
      import('../../../compose/convert/check.ts'),
    ]);
    const skipInterpolation = flags.on('skip-interpolation');
    const options = { ...loadOptions(flags), stack: name, skipInterpolation };
    const stack = await loadStack(context, flags.list('compose-file'), options);
    if (!skipInterpolation) checkServices(stack);
    if (flags.on('quiet')) return;
    const document = stackDocument(stack, !skipInterpolation);
    if (flags.on('services')) for (const service of Object.keys(stack.services)) context.out.write(`${service}\n`);
    else if (format === 'json') context.out.write(`${JSON.stringify(document, undefined, 2)}\n`);
    else context.out.write(yamlText(document));
  },
);

/** The flags that describe a role. */
import { CommandError } from '../../base/command-error.ts';
import type { AccessRequest } from '../../base/engine-api/index.ts';
import { domainOf } from '../../base/labels/index.ts';
import type { Flags } from '../command/flags.ts';

export const roleFlags = `
  --domain strings   With the role deploy: a name that the stacks may have in skein.https, or *.NAME for all below it
  --logs             With the role read: also allow logs
  --network strings  With the role deploy: a network of others that the stacks may use
  --role string      Limit the client to a role ("read", "deploy")
  --stack strings    With the role deploy: a stack that the client may deploy
`;

/** @throws CommandError */
export function checkName(name: string): string {
  if (/^\w[\w.@-]{0,127}$/.test(name)) return name;
  throw new CommandError(`invalid name "${name}": use letters, digits and "_.@-"`);
}

/** @throws CommandError */
export function roleOf(Name: string, flags: Flags): AccessRequest {
  const [Role, Stacks, Networks] = [flags.text('role'), flags.list('stack'), flags.list('network')];
  if (Role !== 'read' && Role !== 'deploy') throw new CommandError(`invalid --role "${Role}": use read or deploy`);
  const foreign = (Role === 'read' ? ['stack', 'network', 'domain'] : ['logs']).find((flag) => flags.changed(flag));
  if (foreign) throw new CommandError(`--${foreign} has no meaning for the role ${Role}: remove it`);
  if (Role === 'deploy' && Stacks.length === 0) throw new CommandError('the role deploy needs --stack');
  for (const name of [Name, ...Stacks, ...Networks]) checkName(name);
  const ofHost = Networks.find((name) => ['host', 'bridge', 'ingress'].includes(name));
  if (ofHost) throw new CommandError(`the network ${ofHost} belongs to the hosts, and cannot be granted`);
  if (Role === 'read') return { Role, Name, Logs: flags.on('logs') };
  const Domains = flags.list('domain').map(checkedDomain);
  return { Role, Name, Stacks, Networks, ...(Domains.length > 0 && { Domains }) };
}

function checkedDomain(text: string): string {
  const name = domainOf(text);
  if (name !== undefined) return name;
  throw new CommandError(`invalid --domain "${text}": use a name such as shop.example.com, or *.example.com`);
}

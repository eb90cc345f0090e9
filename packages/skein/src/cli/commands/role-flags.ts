/** The flags that describe a role. */
import { CommandError } from '../../base/command-error.ts';
import type { AccessRequest, DeployTerms } from '../../base/engine-api/index.ts';
import { domainOf } from '../../base/labels/index.ts';
import { egressProblem, mostAddresses, withValues } from '../../base/policy/index.ts';
import type { Flags } from '../command/flags.ts';

export const roleFlags = `
  --addresses int    With the role deploy: the most addresses on each shared network (default: a quarter of it)
  --config strings   With the role deploy: a config of others that the stacks may use
  --egress string    With the role deploy: the widest skein.policy.egress of the services, such as none or internet:443
  --domain strings   With the role deploy: a name that the stacks may have in skein.https, or *.NAME for all below it
  --logs             With the role read: also allow logs
  --network strings  With the role deploy: a network of others that the stacks may use
  --role string      Limit the client to a role ("read", "deploy")
  --secret strings   With the role deploy: a secret of others that the stacks may use
  --stack strings    With the role deploy: a stack that the client may deploy
  --volume strings   With the role deploy: a volume of others that the stacks may mount
`;

export const deployFlags = ['stack', 'network', 'domain', 'volume', 'secret', 'config', 'egress', 'addresses'];

/** @throws CommandError */
export function checkName(name: string): string {
  if (/^\w[\w.@-]{0,127}$/.test(name)) return name;
  throw new CommandError(`invalid name "${name}": use letters, digits and "_.@-"`);
}

/** @throws CommandError */
export function roleOf(Name: string, flags: Flags): AccessRequest {
  const [Role, Stacks, Networks] = [flags.text('role'), flags.list('stack'), flags.list('network')];
  if (Role !== 'read' && Role !== 'deploy') throw new CommandError(`invalid --role "${Role}": use read or deploy`);
  const foreign = (Role === 'read' ? deployFlags : ['logs']).find((flag) => flags.changed(flag));
  if (foreign) throw new CommandError(`--${foreign} has no meaning for the role ${Role}: remove it`);
  if (Role === 'deploy' && Stacks.length === 0) throw new CommandError('the role deploy needs --stack');
  for (const name of [Name, ...Stacks, ...Networks]) checkName(name);
  const ofHost = Networks.find((name) => ['host', 'bridge', 'ingress'].includes(name));
  if (ofHost) throw new CommandError(`the network ${ofHost} belongs to the hosts, and cannot be granted`);
  if (Role === 'read') return { Role, Name, Logs: flags.on('logs') };
  return { Role, Name, Stacks, Networks, ...termsOf(flags) };
}

function termsOf(flags: Flags): DeployTerms {
  const [Egress, Addresses] = [flags.text('egress'), flags.number('addresses')];
  const problem = flags.changed('egress') ? egressProblem(Egress) : undefined;
  if (problem !== undefined) throw new CommandError(`invalid --egress: ${problem}`);
  if (flags.changed('addresses') && !(Addresses >= 1 && Addresses <= mostAddresses))
    throw new CommandError(`invalid --addresses ${Addresses}: use a number from 1 to ${mostAddresses}`);
  const names = (flag: string): string[] => flags.list(flag).map(checkName);
  const objects = { Volumes: names('volume'), Secrets: names('secret'), Configs: names('config') };
  return withValues({ Domains: flags.list('domain').map(checkedDomain), ...objects, Egress, Addresses });
}

function checkedDomain(text: string): string {
  const name = domainOf(text);
  if (name !== undefined) return name;
  throw new CommandError(`invalid --domain "${text}": use a name such as shop.example.com, or *.example.com`);
}

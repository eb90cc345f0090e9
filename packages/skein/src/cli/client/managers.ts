/** A context of `skein cluster` knows all managers, so that commands about the swarm outlive the one that it names. */
import { CommandError } from '../../base/command-error.ts';
import type { SwarmNode } from '../../base/engine-api/index.ts';
import { errorText } from '../../base/errors.ts';
import { skeinLabels } from '../../base/labels/index.ts';
import { Client } from './client.ts';
import { ContextStore, type Managers } from './contexts.ts';
import { type Host, parseHost } from './host.ts';
import type { Environment } from './settings.ts';

/** The node label that says how ssh reaches the node. */
export const sshLabel = skeinLabels.ssh.key;
/** The others are tried after this time. */
const headStartMs = 2_000;
/** Without a quorum, the list of nodes does not come. */
const listMs = 2_000;

interface Surroundings {
  readonly environment: Environment;
  readonly signal: AbortSignal;
  warn(line: string): void;
}

/**
 * Someone who logs in under another name than the labels say does so on all hosts.
 * @param own the context's address. @returns a function that gives a label's address that name.
 */
export function withOwnLogin(nodes: readonly SwarmNode[], own: string): (url: string) => string {
  const login = /^ssh:\/\/(?:[^/]*@)?/;
  const ownLogin = nodes.some(({ Spec }) => Spec?.Labels?.[sshLabel] === own) ? undefined : login.exec(own)?.[0];
  return (url) => (ownLogin ? url.replace(login, ownLogin) : url);
}

/** @param own the context's address. */
export function managersAmong(nodes: readonly SwarmNode[], own: string): Managers {
  const asOwn = withOwnLogin(nodes, own);
  const managers = nodes.flatMap(({ ID = '', Spec }) => {
    const url = Spec?.Labels?.[sshLabel];
    return Spec?.Role === 'manager' && url?.startsWith('ssh://') ? [[ID, asOwn(url)] as const] : [];
  });
  return Object.fromEntries(managers);
}

/**
 * Finds a manager before the command sends anything, so no change is ever sent twice.
 * @param own the host of the context.
 */
export async function reachManager(context: string, own: Host, surroundings: Surroundings): Promise<Client> {
  const store = new ContextStore(surroundings.environment);
  const known = store.managers(context) ?? {};
  const client = await firstManager(own, known, surroundings);
  if (client.host.text !== own.text)
    surroundings.warn(`${own.text} does not answer as a manager, so this command uses ${client.host.text}`);
  const signal = AbortSignal.any([surroundings.signal, AbortSignal.timeout(listMs)]);
  // The known list stays. If the failure matters, the command meets it, too.
  const nodes = await client.list('/nodes', { signal }).catch(() => undefined);
  const current = nodes ? managersAmong(nodes, own.text) : known;
  try {
    if (JSON.stringify(current) !== JSON.stringify(known)) store.saveManagers(context, current);
  } catch (error) {
    surroundings.warn(`the context's list of managers is out of date: ${errorText(error)}`);
  }
  return client;
}

async function firstManager(own: Host, known: Managers, { signal, environment }: Surroundings): Promise<Client> {
  const others = Object.entries(known).filter(([, url]) => url !== own.text);
  const clients = [new Client({ ...own, others: undefined }, signal, environment)] as [Client, ...Client[]];
  if (others.length === 0) return clients[0];
  const first = clients[0].isManager().then((isManager) => (isManager ? clients[0] : refuse(own, 'not a manager')));
  const tryOther = async ([id, url]: [string, string]): Promise<Client> => {
    // A question of ssh would mix with one about the first host.
    const host = { ...parseHost(url), sshOptions: ['BatchMode=yes'] };
    const client = new Client(host, signal, environment);
    clients.push(client);
    const { Swarm } = await client.get('/info');
    // A node gets a new ID in another swarm.
    return Swarm?.NodeID === id && Swarm.ControlAvailable ? client : refuse(host, 'not a manager of this cluster');
  };
  const late = Promise.withResolvers<undefined>();
  const timer = setTimeout(() => late.resolve(undefined), headStartMs);
  let chosen = await Promise.race([first.catch(() => undefined), late.promise]);
  clearTimeout(timer);
  try {
    chosen ??= await Promise.any([first, ...others.map(tryOther)]);
    return chosen;
  } catch (cause) {
    signal.throwIfAborted();
    const reasons = cause instanceof AggregateError ? cause.errors.map(errorText) : [errorText(cause)];
    throw new CommandError(['no manager of the cluster answers:', ...reasons].join('\n  '), 1, { cause });
  } finally {
    for (const client of clients) if (client !== chosen) client[Symbol.dispose]();
  }
}

function refuse({ text }: Host, what: string): never {
  throw new CommandError(`${text} is ${what}`);
}

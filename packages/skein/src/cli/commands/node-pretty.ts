import type { SwarmNode, TlsInfo } from '../../base/engine-api/index.ts';
import { bytesSize, goTime } from '../output/index.ts';
import { title } from '../output/text.ts';

const nanosPerCpu = 1e9;

/** `node inspect --pretty`. */
export function prettyNode(node: SwarmNode): string {
  const description = node.Description ?? {};
  const status = node.Status ?? {};
  const lines = [`ID:\t\t\t${node.ID ?? ''}`];
  const name = node.Spec?.Name;
  if (name) lines.push(`Name:\t\t\t${name}`);
  lines.push(...labelLines('Labels:', node.Spec?.Labels ?? {}));
  lines.push(`Hostname:              \t${description.Hostname ?? ''}`);
  lines.push(`Joined at:             \t${goTime(node.CreatedAt ?? '').toLowerCase()}`);
  lines.push('Status:', ` State:\t\t\t${title(status.State ?? '')}`);
  if (status.Message) lines.push(` Message:\t\t${title(status.Message)}`);
  lines.push(` Availability:         \t${title(node.Spec?.Availability ?? '')}`);
  if (status.Addr) lines.push(` Address:\t\t${status.Addr}`);
  lines.push(...managerLines(node));
  lines.push('Platform:', ` Operating System:\t${description.Platform?.OS ?? ''}`);
  lines.push(` Architecture:\t\t${description.Platform?.Architecture ?? ''}`, 'Resources:');
  lines.push(` CPUs:\t\t\t${Math.trunc(Number(description.Resources?.NanoCPUs ?? 0) / nanosPerCpu)}`);
  lines.push(` Memory:\t\t${bytesSize(Number(description.Resources?.MemoryBytes ?? 0))}`);
  lines.push(...engineLines(node), ...tlsLines(description.TLSInfo ?? {}));
  return `${lines.join('\n')}\n`;
}

function managerLines(node: SwarmNode): string[] {
  const manager = node.ManagerStatus ?? {};
  if (Object.keys(manager).length === 0) return [];
  return [
    'Manager Status:',
    ` Address:\t\t${manager.Addr ?? ''}`,
    ` Raft Status:\t\t${title(manager.Reachability ?? '')}`,
    ` Leader:\t\t${manager.Leader ? 'Yes' : 'No'}`,
  ];
}

function engineLines(node: SwarmNode): string[] {
  const engine = node.Description?.Engine ?? {};
  const byType = new Map<string, string[]>();
  for (const plugin of engine.Plugins ?? []) {
    const type = plugin.Type ?? '';
    byType.set(type, [...(byType.get(type) ?? []), plugin.Name ?? '']);
  }
  const plugins = [...byType].sort(([left], [right]) => (left < right ? -1 : 1));
  return [
    ...(plugins.length > 0 ? ['Plugins:', ...plugins.map(([type, names]) => ` ${type}:\t\t${names.join(', ')}`)] : []),
    `Engine Version:\t\t${engine.EngineVersion ?? ''}`,
    ...labelLines('Engine Labels:', engine.Labels ?? {}),
  ];
}

function tlsLines(info: TlsInfo): string[] {
  if (!info.TrustRoot) return [];
  return [
    'TLS Info:',
    ' TrustRoot:',
    info.TrustRoot,
    ` Issuer Subject:\t${info.CertIssuerSubject ?? ''}`,
    ` Issuer Public Key:\t${info.CertIssuerPublicKey ?? ''}`,
  ];
}

function labelLines(heading: string, labels: Readonly<Record<string, string>>): string[] {
  const entries = Object.entries(labels);
  return entries.length === 0 ? [] : [heading, ...entries.map(([key, value]) => ` - ${key}${value && `=${value}`}`)];
}

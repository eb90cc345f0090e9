import type { RepairFacts } from '../../model/facts.ts';
import type { Finding } from '../../model/findings.ts';
import { findingKind } from '../kind.ts';
import type { View } from '../view.ts';
import { hourMs, recent, tolerableRepairs } from './rows.ts';

/** @returns a check for the nft tables of one area, which another program keeps changing. */
export function repairCheck(area: RepairFacts['area'], affects: string): (view: View) => Finding[] {
  const changed = findingKind(
    { name: `${area}-table-changed`, check: area, reports: "Skein's nft table was restored over 3 times in an hour" },
    (hostname: string, table: string, count: number) => ({
      severity: 'warn',
      subject: `${hostname}: another program keeps changing the nft table ${table}`,
      affects: `${affects}, until skeind has restored the table`,
      seen: `skeind restored it ${count} times in the last hour`,
      remedy: `find the program that reloads the firewall on ${hostname}, and let it keep tables named skein*`,
      about: { nodes: [hostname] },
    }),
  );
  return (view) =>
    view.hosts.flatMap(({ node: { hostname }, repairs, time }) =>
      repairs
        .filter((repair) => repair.area === area && recent(repair.times, time) > tolerableRepairs)
        .map(({ what, times }) => changed(hostname, view.readable(what), recent(times, time))),
    );
}

const restored = findingKind(
  {
    name: 'tables-restored',
    check: 'rows',
    reports: "Skein's nft tables or forwarding rows were changed in the last hour, and skeind restored them (a note)",
  },
  (hostname: string, what: string, time: number) => ({
    severity: 'note',
    subject: `${hostname}: skeind restored its ${what}, which another program had changed`,
    seen: `the last change was at ${new Date(time).toISOString()}`,
    remedy: `on ${hostname}, see what ran then, such as a reload of the firewall: journalctl --since -1h`,
    about: { nodes: [hostname] },
  }),
);

/** Frequent repairs have warnings of their own. */
export function checkSingleRepairs({ hosts }: View): Finding[] {
  return hosts.flatMap(({ node, repairs, networks, time: now }) => {
    const series = {
      'nft tables': repairs.map(({ times }) => times),
      'forwarding rows': networks.map((each) => each.repairs),
    };
    return Object.entries(series).flatMap(([what, all]) => {
      const last = Math.max(0, ...all.flat());
      const isFrequent = all.some((times) => recent(times, now) > tolerableRepairs);
      return last > now - hourMs && !isFrequent ? restored(node.hostname, what, last) : [];
    });
  });
}

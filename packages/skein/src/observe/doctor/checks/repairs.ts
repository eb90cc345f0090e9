import type { RepairFacts } from '../facts.ts';
import type { Finding } from '../types.ts';
import type { View } from '../view.ts';
import { recent, tolerableRepairs } from './rows.ts';

/** @returns a finding for each nft table of Skein that another program keeps changing. */
export function repairFindings(view: View, area: RepairFacts['area'], affects: string): Finding[] {
  return view.hosts.flatMap(({ node: { hostname }, repairs, time }) =>
    repairs
      .filter((repair) => repair.area === area && recent(repair.times, time) > tolerableRepairs)
      .map(({ what, times }) => ({
        check: area,
        severity: 'warn',
        subject: `${hostname}: another program keeps changing the nft table ${view.readable(what)}`,
        affects: `${affects}, until skeind has restored the table`,
        cause: `skeind restored it ${recent(times, time)} times in the last hour`,
        remedy: `find the program that reloads the firewall on ${hostname}, and let it keep tables named skein*`,
      })),
  );
}

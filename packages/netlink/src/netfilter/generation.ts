import { ignoring } from '../errors.ts';
import type { NetworkNamespace } from '../namespace.ts';
import type { NftFamily } from '../nftables/schema.ts';
import type { NetlinkConnection } from '../route/connection.ts';
import { attributes, be32, bytes, string } from '../wire/attributes.ts';
import { messageType, nfgenmsg, nfnetlinkPayload, openNetfilter } from './nfnetlink.ts';

/** enum nf_tables_msg_types, linux/netfilter/nf_tables.h */
const NFT_MSG_GETTABLE = 1;
const NFT_MSG_GETGEN = 16;
/** NFTA_GEN_* */
const generationAttributes = attributes({ id: [1, be32] });
/** NFTA_TABLE_* */
const tableAttributes = attributes({ name: [1, string], flags: [2, be32], handle: [4, bytes] });
/** NFPROTO_*, linux/netfilter.h */
const protocols: Readonly<Record<NftFamily, number>> = { inet: 1, ip: 2, arp: 3, netdev: 5, bridge: 7, ip6: 10 };

/**
 * The generation of a namespace's nftables ruleset. This number grows with every transaction of any program. Reading it
 * takes about 20 µs, so it is a cheap way to detect changes.
 */
export class RulesetGeneration implements Disposable {
  readonly #connection: NetlinkConnection;

  private constructor(connection: NetlinkConnection) {
    this.#connection = connection;
  }

  /** Opens a connection to `namespace`, by default that of the calling thread. It keeps the namespace alive. */
  static open(namespace?: NetworkNamespace): RulesetGeneration {
    return new RulesetGeneration(openNetfilter(namespace));
  }

  read(): number {
    const type = messageType('nftables', NFT_MSG_GETGEN);
    const answers = this.#connection.request({
      type,
      payload: nfnetlinkPayload(undefined),
      operation: 'NFT_MSG_GETGEN',
    });
    const payload = answers[0]?.payload.subarray(nfgenmsg.size) ?? new Uint8Array(0);
    return generationAttributes.decode(payload).id ?? 0;
  }

  /** Returns whether the table exists. This is as cheap as `read`; libnftables would read the whole ruleset. */
  hasTable(table: { family: NftFamily; name: string }): boolean {
    return this.tableFlags(table) !== undefined;
  }

  /** @returns the bits of enum nft_table_flags, or undefined if the table does not exist. */
  tableFlags({ family, name }: { family: NftFamily; name: string }): number | undefined {
    const table = this.#table(family, name);
    return table && (table.flags ?? 0);
  }

  /** @returns a number that changes when the table is deleted and created again, or undefined if it does not exist. */
  tableHandle({ family, name }: { family: NftFamily; name: string }): bigint | undefined {
    const handle = this.#table(family, name)?.handle;
    return handle && Buffer.from(handle).readBigUInt64BE();
  }

  #table(family: NftFamily, name: string) {
    const type = messageType('nftables', NFT_MSG_GETTABLE);
    const header = nfgenmsg.encode({ family: protocols[family] });
    const payload = Buffer.concat([header, tableAttributes.encode({ name })]);
    return ignoring(['ENOENT'], () => {
      const [answer] = this.#connection.request({ type, payload, operation: `NFT_MSG_GETTABLE ${family} ${name}` });
      return answer && tableAttributes.decode(answer.payload.subarray(nfgenmsg.size));
    });
  }

  /** Closes the connection. Safe to call again. */
  [Symbol.dispose](): void {
    this.#connection[Symbol.dispose]();
  }
}

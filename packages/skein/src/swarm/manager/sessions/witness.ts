/** How the manager's host sees the hosts of other nodes. */
export interface HostWitness {
  /** IP addresses of hosts that gossip considers dead. */
  lost(): readonly string[];
  /** Calls `listener` when `lost` may have grown. Without this, it is polled. @returns a function that ends the calls. */
  onLost?(listener: () => void): () => void;
  /** Whether a host answers. Refusing a connection is an answer. Never rejects. */
  answers(address: string): Promise<boolean>;
}

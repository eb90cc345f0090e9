/** Skein's links that other programs have changed. New fields are optional, and the meaning of a field never changes. */

export type LinkIncidentFacts = {
  readonly link: string;
  /** `network NAME` or `the routing mesh's entrance`; '' for the host's namespace. */
  readonly place: string;
  /** Of which the link is a port. */
  readonly bridge?: string | undefined;
  /** The ID of the container to which the link leads, if there is one. */
  readonly containerId?: string | undefined;
  /** Each completes "the link …": `was down`. */
  readonly damage: readonly string[];
  /** Milliseconds since the epoch. */
  readonly time: number;
};

export type LinkFacts = {
  /** Oldest first. */
  readonly repairs: readonly LinkIncidentFacts[];
  /** Links that skeind could not repair. */
  readonly faults: readonly (LinkIncidentFacts & { readonly error: string; readonly isDeleted: boolean })[];
};

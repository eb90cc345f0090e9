import type { Feature } from '../swarmkit/features.ts';

export type Labels = Readonly<Record<string, string>>;

/** A kind of object with labels. `container` is a service's, and `containerd` is an object that the API does not show. */
export type Holder =
  'service' | 'container' | 'standalone' | 'network' | 'volume' | 'node' | 'secret' | 'config' | 'containerd';

/** A row of the table. Its texts are Markdown for docs/reference/labels.md. */
export interface Label {
  /** `PORT` stands for any published port. */
  readonly key: string;
  /** Where it has an effect. The first kind decides where its value is checked, and where the reference lists it. */
  readonly on: readonly [Holder, ...Holder[]];
  /** Absent for the labels that users set. */
  readonly setBy?: 'stack deploy' | 'skein';
  /** The valid values, or a description of them. */
  readonly values: readonly string[] | string;
  /** Checks a described value, unless the feature has a parser of its own. @returns why the value is invalid. */
  readonly check?: (value: string) => string[];
  /** One text, or one for each of `values`. */
  readonly effect: string | readonly string[];
  /** The page that explains it, relative to the reference. */
  readonly page?: string;
  /** When a change applies. */
  readonly applies?: string;
  /** The treatment of an invalid value, for the reference. */
  readonly invalid?: string;
  /** The lowest role that may set it. `deploy` is only for labels that reach neither the host nor another stack. */
  readonly role: 'deploy' | 'admin';
  /** dockerd ignores every label. Where that is `harmful`, the way back to dockerd is refused. */
  readonly dockerd: 'harmless' | 'harmful' | { readonly harmfulValue: string };
  /** A task with the label runs only on nodes with this feature. */
  readonly needs?: {
    readonly feature: Feature;
    /** The need depends on more than the label's presence, so swarm/manager/data/needs.ts has a rule for it. */
    readonly hasRule?: true;
    /** These replace the key and the usual advice in `service ps`. */
    readonly setting?: string;
    readonly remedy?: string;
  };
}

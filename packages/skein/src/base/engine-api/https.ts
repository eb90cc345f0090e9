/** The answers and requests of /skein/https. */

/** Empty values of a request restore the defaults. */
export type HttpsSettings = {
  /** The address of the ACME directory. */
  Authority: string;
  /** PEM: the root that has signed the certificate of that address. */
  AuthorityRoot: string;
  /** An email address for the authority. */
  Contact: string;
  Image: string;
};

/** Times are ISO 8601, or empty if there is none. */
export type HttpsCertificate = {
  /** `secret`: the service brings its own. */
  Source: 'authority' | 'secret';
  State: 'valid' | 'expired' | 'missing';
  Issuer: string;
  Expires: string;
  /** An order is under way, or begins as soon as a proxy runs. */
  IsOrdering: boolean;
  /** The next renewal, or the next attempt after a failure. */
  NextOrder: string;
  /** Why the last order has failed. */
  Error: string;
  Failed: string;
};

export type HttpsRoute = {
  Name: string;
  /** Empty for all paths. */
  Path: string;
  Port: number;
  Service: string;
  ServiceID: string;
  Stack: string;
  Certificate: HttpsCertificate;
  /** Why the proxies do not serve it, with the remedy. */
  Problem: string;
  /** Set if tasks run, but none listens on the port: the addresses on which they listen instead. */
  Listening?: string[];
};

export type HttpsNode = {
  Node: string;
  /** `none`: no proxy belongs on the node. `outdated`: its proxy lacks the latest change. `unknown`: it did not answer. */
  State: 'current' | 'outdated' | 'starting' | 'failed' | 'none' | 'unknown';
  /** Why the proxy is not current. */
  Problem: string;
  /** A sentence for each port of the proxy that another program has. */
  TakenPorts: string[];
};

export type HttpsStatus = {
  /** The manager's clock. */
  Time: string;
  Routes: HttpsRoute[];
  Nodes: HttpsNode[];
  Settings: HttpsSettings;
  /** Set if the proxy still has an earlier release's image, because the update to this one was rolled back. */
  MissedImage?: string;
};

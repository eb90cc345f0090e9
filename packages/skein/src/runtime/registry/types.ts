export interface RegistryAuth {
  username?: string;
  password?: string;
  /** Is exchanged for a token of the registry. */
  identitytoken?: string;
  /** Goes to the registry as it is. */
  registrytoken?: string;
  serveraddress?: string;
}

/** The flags that choose a Compose project. */
export const projectFlags = `
  --env-file list            Read the variables of the Compose files from this file instead of .env
  -f, --file list            Path to a Compose file
  --profile list             Include the services of this profile
  -p, --project-name string  Name of the stack
`;

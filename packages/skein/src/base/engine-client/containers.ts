/** `inspect` shows a container's name with a slash before it, which would double the one in the path. */
export const containerPath = (name: string) => `/containers/${encodeURIComponent(name.replace(/^\/+/, ''))}` as const;

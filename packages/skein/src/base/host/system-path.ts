/** @returns whether a path belongs to each host's system. It holds no application's data. */
export const isSystemPath = (path: string): boolean =>
  /^\/$|^\/(dev|proc|sys|run|var\/run)(\/|$)|^\/etc\/(localtime|timezone)$/.test(path);

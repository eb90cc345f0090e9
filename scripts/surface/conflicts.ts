/** Changes that the check accepts, because two releases contradict each other. The library's README explains each. */
export const conflicts: ReadonlySet<string> = new Set([
  '1eadc96: @skein/gossip NetworkDB.bootstrap() was number, and is boolean',
  // One release has these members and the other does not, so they are optional. The library's own objects have them.
  '1eadc96: @skein/gossip NetworkDBConfig.askingWhoIsNew was number, and is number | undefined',
  '1eadc96: @skein/gossip NetworkDBConfig.maxEntriesPerNetwork was number, and is number | undefined',
  '6ed207d: @skein/gossip ChannelHandler.isMemberHost was (host: string) => boolean, and is ((host: string) => boolean) | undefined',
  '6ed207d: @skein/gossip Clock.date was () => number, and is (() => number) | undefined',
]);

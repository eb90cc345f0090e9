/**
 * base: errors, identifiers, time, retries, processes, the logger, the event bus and other helpers. Its subfolders have
 * the data root's files, policy, templates and the messages of the protocols. It imports no other folder.
 */

export { type BpfRefusal, bpfRefusals, forgetBpfRefusal, noteBpfRefusal } from './bpf-refusals.ts';
export { type Clock, delay, longestTimeoutMs, systemClock, type Timer, unlessAborted, withTimeout } from './clock.ts';
export { closest, didYouMean, editDistance } from './closest.ts';
export { descriptorLimit } from './descriptor-limit.ts';
export { type Device, type DeviceRequest, isCdiName, parseDevice, requestedCdiNames } from './devices.ts';
export { humanDuration, parseDuration } from './duration.ts';
export {
  type ErrorCode,
  errorText,
  hasCode,
  ifCode,
  ignoring,
  invalid,
  RpcError,
  rpcInvalid,
  SkeinError,
} from './errors.ts';
export { type EngineEvent, EventBus } from './events.ts';
export { loadExisting } from './existing.ts';
export { FairSlots, type Release } from './fair-slots.ts';
export { builtInFeaturePlugins, type Feature, featurePlugin, hasFeature } from './features.ts';
export { explainFullDisks, isDiskFull } from './full-disk.ts';
export { generateName } from './generate-name.ts';
export {
  allowancePlugins,
  allowDevices,
  allowPrivileges,
  allowsPrivileges,
  devicesLabel,
  type HostAccess,
  hostAccessOf,
  privilegedLabel,
  refusedDevice,
  requireAllowed,
  type SocketRole,
  socketLabel,
  socketRoleOf,
} from './host-access.ts';
export { newHexId, newObjectId, objectIdLength, shortId } from './identifiers.ts';
export { jsonText } from './json-text.ts';
export { Limit } from './limit.ts';
export { type Link, parseLink } from './link.ts';
export { createAdjustableLogger, createLogger, type Logger, silentLogger } from './logger.ts';
export { compileGlob, compilePattern, type TextMatcher } from './patterns.ts';
export { printable, requirePrintable } from './printable.ts';
export { makePrivateDirectory } from './private-directory.ts';
export { readLine } from './read-line.ts';
export { RepeatedMessages } from './repeats.ts';
export { Backoff, backoffMs, type Pace, paces, retryMs } from './retry.ts';
export { KeyedQueue, SerialQueue } from './serial-queue.ts';
export { sizeOf } from './size.ts';
export { decodeText } from './text-file.ts';
export { everyTick, shortestTickMs, towardsTick, untilTick } from './ticks.ts';
export { uniqueLocalSubnets } from './unique-local.ts';
export { parseUserId } from './user-id.ts';
export { waitUntil } from './wait.ts';

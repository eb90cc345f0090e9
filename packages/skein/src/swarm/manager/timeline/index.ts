/** timeline: stores what has happened in the last week, and what `observe/alarms` has to remember. */

export { type Happening, shortened } from './book.ts';
export { stackOf } from './deployments.ts';
export { nameIn } from './names.ts';
export { readTimeline } from './read.ts';
export { Recorder } from './recorder.ts';
export { alarmsOf, checkWebhook, putAlarms, putDelivery, putWebhook, webhookOf } from './webhook.ts';

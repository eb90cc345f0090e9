/** How a task's status says what the task waits for. */

/** Begins the last part of a running task's error while the task waits to be replaced. */
export const successorWait = 'waits for its successor: ';

export function withoutSuccessorWait(error: string): string {
  const start = error.indexOf(successorWait);
  return start < 0 ? error : error.slice(0, start).replace(/; $/, '');
}

/** @returns what the successor of a running task still needs, if anything. */
export const successorWaitIn = (error: string): string | undefined => error.split(successorWait)[1];

/** A node adds the reason of a long step to dockerd's message: `preparing: pulling nginx: 3MB of 70MB`. */
const stepWait = /^(preparing|starting): (.*)/s;

export const withoutStepWait = (message: string): string => message.replace(stepWait, '$1');
export const stepWaitIn = (message: string): string | undefined => stepWait.exec(message)?.[2];

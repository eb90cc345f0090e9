/** Says in one line what a move of volumes is doing. */
import { isMoveWaitInWords } from '../../../base/containers/older-words.ts';
import type { MoveRound, VolumeMove } from '../../../base/engine-api/index.ts';
import { humanSize } from '../../output/index.ts';

/** Each new text is a line of a log, so a log gets fewer numbers than a terminal. */
const logStep = 25;

export function describeMove(move: VolumeMove, isTerminal: boolean): string {
  const { To, Phase, Error: error, Copied, Round: round } = move;
  if (move.IsWaiting ?? isMoveWaitInWords(error)) return error;
  if (error && Copied === 0) return `trying again: ${error}`;
  if (Phase === 'installing') return `switching to ${To}`;
  const amount = round ? describeAmount(round, isTerminal) : '';
  if (Phase === 'stopping')
    return round ? `last round, the tasks are stopped: copying the rest${amount}` : 'stopping the tasks';
  return `${describeCopy(move)}${amount}${error && ` (the last attempt failed: ${error})`}`;
}

/** A leader that has just taken over knows no round yet. */
function describeCopy({ From, To, Bytes, Round: round }: VolumeMove): string {
  const whole = `copying ${humanSize(Bytes)} from ${From} to ${To}`;
  return round ? `round ${round.Number}: ${round.Number === 1 ? whole : 'copying what has changed'}` : whole;
}

function describeAmount({ Copied, Percent }: MoveRound, isTerminal: boolean): string {
  if (isTerminal) return `${Percent === undefined ? '' : `, ${Percent}%`}, ${humanSize(Copied)} sent`;
  const rough = Math.floor((Percent ?? 0) / logStep) * logStep;
  return rough > 0 ? `, ${rough}%` : '';
}

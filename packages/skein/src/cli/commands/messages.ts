import { createInterface } from 'node:readline';
import type { Readable, Writable } from 'node:stream';
import { CommandError } from '../../base/command-error.ts';
import { parseAnswer } from '../../base/engine-api/common.ts';
import type { StreamMessage } from '../../base/engine-api/index.ts';
import { printable } from '../../base/text/printable.ts';
import { verbatim } from '../output/terminal.ts';

/**
 * Shows the daemon's progress messages (pull, load, import), one JSON object per line. On a terminal the line of each
 * layer is redrawn in place; elsewhere progress bars are omitted.
 * @param onResult gets the messages that are meant for programs, such as the ID of a built image.
 * @throws CommandError with the message of an `error` line.
 */
export async function showMessages(
  source: Readable,
  out: Writable,
  onResult?: (aux: NonNullable<StreamMessage['aux']>) => void,
): Promise<void> {
  const isTerminal = (out as NodeJS.WriteStream).isTTY === true;
  const rows: string[] = [];
  for await (const line of createInterface({ input: source, crlfDelay: Number.POSITIVE_INFINITY })) {
    if (line.trim() === '') continue;
    const message = parseAnswer<StreamMessage>(line) ?? {};
    const error = message.errorDetail?.message || message.error;
    if (error) throw new CommandError(error);
    if (onResult && message.aux !== undefined) {
      onResult(message.aux ?? {});
      continue;
    }
    const bar = progressText(message);
    if (bar && !isTerminal) continue;
    const id = message.id ?? '';
    const text =
      message.stream === undefined
        ? `${id && `${id}: `}${message.status ?? ''}${bar && ` ${bar}`}\n`
        : (message.stream ?? '');
    if (!isTerminal || id === '') {
      out.write(text);
      continue;
    }
    const index = rows.indexOf(id);
    const up = index < 0 ? 0 : rows.length - index;
    if (index < 0) rows.push(id);
    out.write(
      verbatim(
        `${up > 0 ? `\u001b[${up}A` : ''}\r\u001b[2K${printable(text, '\n')}${up > 1 ? `\u001b[${up - 1}B` : ''}`,
      ),
    );
  }
}

const barWidth = 50;

function progressText(message: StreamMessage): string {
  const current = Number(message.progressDetail?.current ?? 0);
  const total = Number(message.progressDetail?.total ?? 0);
  if (current === 0 && total === 0) return '';
  if (total === 0) return message.progress || `${current}B`;
  const filled = Math.min(barWidth, Math.floor((barWidth * current) / total));
  return message.progress || `[${'='.repeat(filled)}>${' '.repeat(barWidth - filled)}]`;
}

/** Sends one command to redis or beanstalkd and reads the answer. Runs in containers. */
import { connect } from 'node:net';

const answerTimeoutMs = 8000;

/**
 * Sends a command on a new connection and reads its answer.
 * @param isWhole returns whether the answer is complete. @throws Error if no answer arrives.
 */
export function ask(
  host: string,
  port: number,
  command: string,
  isWhole: (answer: string) => boolean = (answer) => answer.endsWith('\r\n'),
): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket = connect({ host, port, timeout: answerTimeoutMs });
    let answer = '';
    socket.setEncoding('utf8').on('data', (text: string) => {
      answer += text;
      if (!isWhole(answer)) return;
      socket.end();
      resolve(answer.trim());
    });
    socket.on('connect', () => socket.write(command));
    socket.on('timeout', () => socket.destroy(new Error(`${host}:${port} does not answer`)));
    socket.on('close', () => reject(new Error(`${host}:${port} ended the connection after "${answer}"`)));
    socket.on('error', reject);
  });
}

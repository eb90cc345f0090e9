/** Probes for `POST /volumes/create`. */
import type { Probes, Story } from './probe.ts';

export const volumeProbes: Probes<Story> = {
  Name: {
    act: 'docker volume create -d local -o type=none -o o=bind,ro -o device=/etc --label team=blue options-created',
    see: 'docker volume ls -q --filter label=team=blue --filter driver=local',
    prints: 'options-created',
  },
  Driver: 'Name',
  Labels: 'Name',
  DriverOpts: {
    see: "docker run --rm -v options-created:/v ubuntu sh -c 'ls /v/passwd; touch /v/x 2>/dev/null || echo read-only'",
    prints: '/v/passwd\nread-only',
  },
};

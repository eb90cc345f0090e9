/** The OCI runtime of buildah's steps: a script that looks at the bundle, and then is runc. */
import { withoutVolumes } from './old-buildah.ts';
import { hostNetworkRefusal } from './output.ts';

export interface StepRuntimeOptions {
  /** For a buildah before 1.39. */
  readonly keepsVolumes: boolean;
  /** If not, `RUN --network=host` fails, as with BuildKit. The bundle also shows that of a base image's `ONBUILD`. */
  readonly allowsHostNetwork: boolean;
}

/** The script travels in a variable, because the data root may be mounted with `noexec`. */
export function stepRuntime({ keepsVolumes, allowsHostNetwork }: StepRuntimeOptions) {
  const refusal = `grep -qF '{"type":"network"' "$word/config.json" || { echo "${hostNetworkRefusal}" >&2; exit 1; }`;
  const script = `for word; do
  if [ "$last" = --bundle ]; then
    ${allowsHostNetwork ? ':' : refusal}
    ${keepsVolumes ? '"$SKEIN_NODE" -e "$SKEIN_SCRIPT" "$word" || exit' : ':'}
  fi
  last=$word
done
exec runc "$@"`;
  return {
    flags: ['--runtime', 'env', `--runtime-flag=split-string=sh -c \${SKEIN_RUNTIME} runc`],
    environment: { SKEIN_RUNTIME: script, SKEIN_NODE: process.execPath, SKEIN_SCRIPT: withoutVolumes },
  };
}

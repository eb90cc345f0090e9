import { Counter, Gauge, Registry } from 'prom-client';

export type Labels = Readonly<Record<string, string>>;

/** One metric with its present values. All samples have the same labels. */
export interface Metric {
  readonly name: string;
  readonly help: string;
  readonly kind: 'gauge' | 'counter';
  readonly samples: readonly (readonly [labels: Labels, value: number])[];
}

export const contentType = Registry.PROMETHEUS_CONTENT_TYPE;

/** @returns the metrics in Prometheus' text format. Those without samples are left out. */
export function exposition(metrics: readonly Metric[]): Promise<string> {
  const registry = new Registry();
  for (const { name, help, kind, samples } of metrics) {
    const [first] = samples;
    if (first === undefined) continue;
    const options = { name, help, labelNames: Object.keys(first[0]), registers: [registry] };
    if (kind === 'gauge') {
      const gauge = new Gauge(options);
      for (const [labels, value] of samples) gauge.set(labels, value);
    } else {
      const counter = new Counter(options);
      for (const [labels, value] of samples) counter.inc(labels, value);
    }
  }
  return registry.metrics();
}

export const gauge = (name: string, help: string, value: number, labels: Labels = {}): Metric => ({
  name,
  help,
  kind: 'gauge',
  samples: [[labels, value]],
});

/** @returns a gauge with one sample for each value of a label. */
export const gaugeBy = (
  name: string,
  help: string,
  label: string,
  values: Readonly<Record<string, number>>,
): Metric => ({
  name,
  help,
  kind: 'gauge',
  samples: Object.entries(values).map(([value, count]) => [{ [label]: value }, count]),
});

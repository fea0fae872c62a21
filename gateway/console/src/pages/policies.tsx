// SPDX-License-Identifier: MIT
import { useState } from "preact/hooks";
import { act } from "../api";
import { Chart } from "../chart";
import { capitalize, compact, micros, rate } from "../format";
import { Field, Form, Select } from "../forms";
import { may, poolLabel, type PageProps, type Pool, type Rate, type Sample } from "../model";
import { Card, DataMovement } from "../widgets";

const POLICIES: [string, string][] = [
  ["unlimited", "Unlimited"],
  ["limitNumOfConcurrentIos", "Limit concurrent I/O"],
  ["favorAppIos", "Favor application I/O"],
  ["dynamicBwThrottling", "Dynamic throttling"],
  ["latencyTarget", "Latency target"],
];

// A setting applies to this range of indexes of POLICIES.
const SETTINGS = [
  { from: 1, to: 4, name: "numOfConcurrentIosPerDevice", label: "Concurrent I/Os per device", initial: 1 },
  { from: 2, to: 3, name: "bwLimitPerDeviceInKbps", label: "Bandwidth per device under load (KiB/s)", initial: 10240 },
  { from: 3, to: 3, name: "appIopsPerDeviceThreshold", label: "Application IOPS threshold", initial: 0 },
  {
    from: 3,
    to: 3,
    name: "appBwPerDeviceThresholdInKbps",
    label: "Application bandwidth threshold (KiB/s)",
    initial: 0,
  },
  { from: 3, to: 3, name: "quietPeriodInMsec", label: "Quiet period (ms)", initial: 10000 },
  { from: 4, to: 4, name: "maxP99InUsec", label: "Application p99 bound (µs)", initial: 10000 },
  { from: 4, to: 4, name: "minBwPerDeviceInKbps", label: "Minimum rate per device (KiB/s)", initial: 1024 },
] as const;

function PolicyEditor({ pool, kind, readOnly }: { pool: Pool; kind: "rebuild" | "rebalance"; readOnly: boolean }) {
  const active = pool[kind];
  const [choice, setChoice] = useState<string>();
  const policy = choice ?? active.policy;
  const level = POLICIES.findIndex(([value]) => value === policy);
  const summary = [
    POLICIES.find(([value]) => value === active.policy)?.[1],
    active.numOfConcurrentIosPerDevice && `${active.numOfConcurrentIosPerDevice} at a time`,
    active.bwLimitPerDeviceInKbps && rate(active.bwLimitPerDeviceInKbps * 1024),
    active.maxP99InUsec && `p99 within ${micros(active.maxP99InUsec)}`,
  ];
  return (
    <Card title={`${capitalize(kind)} policy`}>
      <p class="muted" role="status">
        Active: {summary.filter(Boolean).join(", ")}
      </p>
      <fieldset disabled={readOnly}>
        <Form
          verb="Apply"
          submit={(values) => act("StoragePool", pool.id, `set${capitalize(kind)}IoPriorityPolicy`, values)}
        >
          <Select
            label="Policy"
            name="policy"
            options={POLICIES}
            value={policy}
            onChange={(event) => setChoice(event.currentTarget.value)}
          />
          {SETTINGS.filter(({ from, to }) => level >= from && level <= to).map(({ name, label, initial }) => (
            <Field
              key={name}
              label={label}
              name={name}
              type="number"
              min={0}
              defaultValue={String(active[name] ?? initial)}
            />
          ))}
        </Form>
      </fieldset>
    </Card>
  );
}

export function Policies({ cluster, history, id }: PageProps) {
  const pool = cluster.pools.find((each) => each.id === id) ?? cluster.pools[0];
  if (!pool) return <p class="muted">No storage pools.</p>;
  const moved = (kind: string) => (sample: Sample) =>
    sample.work.find((job) => job.pool === pool.id && job.kind === kind)?.bytesPerSecond ?? 0;
  const within = (sample: Sample) => sample.pools.find((each) => each.id === pool.id);
  const application = (key: keyof Rate) => ({
    Read: (sample: Sample) => within(sample)?.read[key] ?? 0,
    Write: (sample: Sample) => within(sample)?.write[key] ?? 0,
  });
  return (
    <div class="split">
      <div class="stack">
        <Select
          label="Storage pool"
          value={pool.id}
          options={cluster.pools.map((each) => [each.id, poolLabel(cluster, each)])}
          onChange={(event) => (location.hash = `policies/${event.currentTarget.value}`)}
        />
        {(["rebuild", "rebalance"] as const).map((kind) => (
          <PolicyEditor key={pool.id + kind} pool={pool} kind={kind} readOnly={!may(cluster, "backend")} />
        ))}
      </div>
      <div class="stack" key={pool.id}>
        <DataMovement work={cluster.work.filter((job) => job.pool === pool.id)} />
        <Chart
          title="Copy rate"
          history={history}
          series={{ Rebuild: moved("rebuild"), Rebalance: moved("rebalance") }}
          format={rate}
        />
        <div class="grid">
          <Chart title="Application IOPS" history={history} series={application("iops")} format={compact} />
          <Chart title="Application latency" history={history} series={application("meanUs")} format={micros} />
        </div>
      </div>
    </div>
  );
}

// SPDX-License-Identifier: MIT
import type { ComponentChildren } from "preact";
import { Chart } from "../chart";
import { bytes, capitalize, compact, count, micros, rate } from "../format";
import { poolLabel, type Overview, type PageProps, type Rate, type Sample } from "../model";
import { Badge, Card, DataMovement, Usage } from "../widgets";

const REASONS_SHOWN = 20;
const SEVERITIES = ["failed", "degraded", "warning"];

const readWrite = (key: keyof Rate) => ({
  Read: (sample: Sample) => sample.read[key],
  Write: (sample: Sample) => sample.write[key],
});
const up = (list: { state: string }[]) => `${list.filter((item) => item.state === "up").length} of ${list.length}`;

function Figure(props: { title: string; value: string; children: ComponentChildren }) {
  return (
    <section class="card figure">
      <h2 class="muted">{props.title}</h2>
      <strong>{props.value}</strong>
      <span class="muted">{props.children}</span>
    </section>
  );
}

function Alerts({ reasons }: Pick<Overview, "reasons">) {
  const sorted = [...reasons].sort((a, b) => SEVERITIES.indexOf(a.severity) - SEVERITIES.indexOf(b.severity));
  return (
    <Card title="Alerts">
      {!sorted.length && <p class="muted">No active alerts.</p>}
      {sorted.slice(0, REASONS_SHOWN).map((reason) => (
        <div class="item reason" key={reason.message} title={reason.code}>
          <Badge state={reason.severity} />
          {capitalize(reason.message)}
        </div>
      ))}
      {sorted.length > REASONS_SHOWN && <p class="muted">and {sorted.length - REASONS_SHOWN} more</p>}
    </Card>
  );
}

function Pools({ cluster }: { cluster: Overview }) {
  return (
    <Card title="Storage pools">
      {!cluster.pools.length && <p class="muted">No storage pools.</p>}
      {cluster.pools.map((pool) => (
        <div class="item" key={pool.id}>
          <div class="row">
            <strong>{poolLabel(cluster, pool)}</strong>
            {pool.capacity ? `${bytes(pool.capacity.free)} free of ${bytes(pool.capacity.usable)}` : "Usage unknown"}
          </div>
          {pool.capacity && (
            <>
              <Usage used={pool.capacity.usable - pool.capacity.free} total={pool.capacity.usable} />
              <span class="muted">
                {bytes(pool.capacity.provisioned)} provisioned, {bytes(pool.capacity.raw)} raw, {pool.sparePercent}%
                spare
              </span>
            </>
          )}
        </div>
      ))}
    </Card>
  );
}

export function Dashboard({ cluster, history }: PageProps) {
  const { capacity } = cluster;
  return (
    <>
      <div class="grid figures">
        <Figure title="Degraded PGs" value={count(cluster.degradedPgs)}>
          of {count(cluster.pgs)}; {count(cluster.failedPgs)} unavailable
        </Figure>
        <Figure title="Used capacity" value={capacity ? bytes(capacity.used) : "–"}>
          {capacity ? `of ${bytes(capacity.usable)} usable` : "not reported yet"}
        </Figure>
        <Figure title="SDSs in service" value={up(cluster.sdss)}>
          {up(cluster.devices)} devices
        </Figure>
        <Figure title="Volumes" value={count(cluster.volumes)}>
          {cluster.sdcs.filter((sdc) => sdc.connected).length} of {cluster.sdcs.length} clients connected
        </Figure>
      </div>
      <div class="grid">
        <Chart title="IOPS" history={history} series={readWrite("iops")} format={compact} />
        <Chart title="Bandwidth" history={history} series={readWrite("bytes")} format={rate} />
        <Chart title="Mean latency" history={history} series={readWrite("meanUs")} format={micros} />
      </div>
      <div class="grid">
        <Alerts reasons={cluster.reasons} />
        <div class="stack">
          <DataMovement work={cluster.work} />
          <Pools cluster={cluster} />
        </div>
      </div>
    </>
  );
}

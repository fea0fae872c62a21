// SPDX-License-Identifier: MIT
import { useContext } from "preact/hooks";
import { capitalize, count } from "../format";
import { Actions } from "../forms";
import { byId, ClusterContext, nameOf } from "../model";
import type * as v1 from "../v1";
import { Card, Item, remaining } from "../widgets";
import { describePolicy, policyAction } from "./policies";

function Policy({ job }: { job: v1.Work }) {
  const pool = byId(useContext(ClusterContext).pools, job.pool_id);
  const work = job.kind === "rebuild" || job.kind === "shard-repair" ? "rebuild" : "rebalance";
  return pool ? (
    <div class="row">
      <span class="muted">Policy: {describePolicy(pool[work])}</span>
      <Actions of={`${job.kind} of ${pool.name}`} list={[policyAction(pool, work, "Change policy")]} />
    </div>
  ) : null;
}

export function DataMovement(props: { work: v1.Work[] }) {
  const cluster = useContext(ClusterContext);
  const subjectOf = (job: v1.Work) => job.object?.replace(/^[^:]*:/, "") ?? nameOf(cluster, job.pool_id);
  // A rebalance that only reassigns primaries moves no data.
  const work = props.work.filter((job) => job.pgs_left || job.pgs_waiting || job.chunks_left);
  return (
    <Card title="Data movement">
      {!work.length && <p class="muted">No rebuild, rebalance or migration is running.</p>}
      {work.map((job) => (
        <Item
          key={[job.kind, job.object, job.pool_id].join()}
          title={`${capitalize(job.kind.replace("-", " "))} of ${subjectOf(job)}`}
          aside={
            job.pgs_left || job.pgs_waiting
              ? `${count(job.pgs_done)} of ${count(job.pgs_done + job.pgs_left)} PGs`
              : `${count(job.chunks_left)} sealed chunks left`
          }
        >
          <progress value={job.pgs_done} max={job.pgs_done + job.pgs_left || 1} aria-label="Progress" />
          <span class="muted">
            {remaining(job)}
            {job.pgs_waiting > 0 && `; ${count(job.pgs_waiting)} PGs waiting`}
          </span>
          <Policy job={job} />
        </Item>
      ))}
    </Card>
  );
}

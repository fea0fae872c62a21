// SPDX-License-Identifier: MIT
// The dialog for a pool's rebuild or rebalance policy.
import { useContext } from "preact/hooks";
import { editor, type Values } from "../attributes";
import * as field from "../fields";
import { micros, rate } from "../format";
import { action, type GuideProps } from "../forms";
import { byId, ClusterContext, type Id } from "../model";
import { appLatency, appThroughput, basisOf, NOUNS, rebuildTime, usePrediction } from "../predictions";
import type { PoolOutlook, Prediction, Rebuild } from "../predictions";
import { POOL } from "../resources";
import type * as v1 from "../v1";
import { Alert, Badge } from "../widgets";

type Work = "rebuild" | "rebalance";

/** As in simulate_policy_text(). */
const NO_LIMIT_BYTES = 3 * 2 ** 40;

/** The label, and what it does. */
const POLICIES: Record<v1.Policy["policy"], [string, string]> = {
  share: ["Fair share", "Uses all idle disk time, and a fixed percentage of it while applications wait."],
  unlimited: ["Unlimited", "Saturates the devices: the fastest, and the hardest on applications."],
  "limit-concurrent": [
    "Limit concurrent I/O",
    "A fixed number of copy I/Os per device at a time, whether or not applications are busy.",
  ],
  "favor-app": [
    "Favor application I/O",
    "Limits bandwidth and concurrency while a device has application I/O. An idle device copies at full speed.",
  ],
  dynamic: [
    "Dynamic throttling",
    "The same limits, but only from a threshold of application load until a quiet period has passed.",
  ],
  "latency-target": [
    "Latency target",
    "As fast as the applications' p99 latency stays within a bound, but not below a minimum rate.",
  ],
};

/** The attributes of a policy, and their keys in a prediction's policy. */
const LIMITS = Object.entries({
  share_percent: "percent",
  concurrent: "concurrent",
  max_concurrent: "concurrent",
  bandwidth_bytes: "bandwidth",
  app_iops: "app-iops",
  app_bandwidth_bytes: "app-bandwidth",
  quiet_ms: "quiet-ms",
  max_p99_us: "max-p99",
  min_bandwidth_bytes: "min-bandwidth",
});

/** The API reports the share policy as unlimited with a percentage. */
const nameOf = (policy?: v1.Policy | null) => (policy?.share_percent ? "share" : (policy?.policy ?? "unlimited"));

export function describePolicy(policy: v1.Policy | null) {
  const concurrent = policy?.concurrent ?? policy?.max_concurrent;
  const parts = [
    POLICIES[nameOf(policy)][0],
    policy?.share_percent && `${policy.share_percent}%`,
    concurrent && `${concurrent} at a time`,
    policy?.bandwidth_bytes && rate(policy.bandwidth_bytes),
    policy?.max_p99_us && `p99 within ${micros(policy.max_p99_us)}`,
  ];
  return parts.filter(Boolean).join(", ");
}

const kindOf = ({ policy }: Rebuild) => policy.split(",")[0];
const limitsOf = ({ policy }: Rebuild) => policy.split(",").slice(1);

export const policyLabel = (rebuild: Rebuild) =>
  [Object.entries(POLICIES).find(([name]) => name === kindOf(rebuild))?.[1][0], ...limitsOf(rebuild)].join(", ");

function policyText(given: Values) {
  const values = given.bandwidth_bytes === null ? { ...given, bandwidth_bytes: NO_LIMIT_BYTES } : given;
  const limit = ([name, key]: [string, string]) =>
    typeof values[name] === "number" ? [`${key}=${values[name]}${name.endsWith("_us") ? "us" : ""}`] : [];
  return [values.policy, ...LIMITS.flatMap(limit)].join(",");
}

/** The texts of the fields for a predicted policy. */
function textsOf(policy: string, rebuild?: Rebuild) {
  const given = new Map((rebuild ? limitsOf(rebuild) : []).map((limit) => limit.split("=") as [string, string]));
  const limits = LIMITS.flatMap(([name, key]) => (given.has(key) ? [[name, given.get(key)!] as const] : []));
  return { policy, ...Object.fromEntries(limits) };
}

function Figures({ rebuild, pool }: { rebuild: Rebuild; pool: PoolOutlook }) {
  return (
    <span class="outlook">
      <strong>{rebuildTime(rebuild)}</strong>
      {pool.app_iops > 0 && <span>{appThroughput(rebuild)} throughput</span>}
      {pool.app_iops > 0 && <span>{appLatency(rebuild)} latency</span>}
      {limitsOf(rebuild).length > 0 && <span class="muted">with {limitsOf(rebuild).join(", ")}</span>}
    </span>
  );
}

function Subject({ prediction, pool }: { prediction?: Prediction; pool?: PoolOutlook }) {
  if (!prediction) return <>Predicting…</>;
  if (!pool?.rebuilds.length) return <>This pool has no rebuild to predict.</>;
  return (
    <>
      {prediction.kind
        ? `Predicted for the loss of ${NOUNS[prediction.kind]} ${prediction.name}, its largest fault unit.`
        : "Predicted for the rest of the running rebuild."}{" "}
      {pool.app_iops > 0 && `The applications' mean latency is now ${appLatency(pool)}. `}
      <span class="muted">{basisOf(pool)}</span>
    </>
  );
}

function Guide({ id, work, texts, values, fill }: GuideProps & { id: Id; work: Work }) {
  const cluster = useContext(ClusterContext);
  const path = work === "rebuild" ? `pools/${id}/rebuild-prediction` : undefined;
  const all = usePrediction(cluster, path && `${path}?all_policies=true`);
  const typed = usePrediction(cluster, path && values && `${path}?policy=${encodeURIComponent(policyText(values))}`);
  const poolOf = (prediction?: Prediction) => prediction?.pools.find((each) => each.pool_id === id);
  const pool = poolOf(all.prediction);
  const current = nameOf(byId(cluster.pools, id)?.[work]);
  const option = ([name, [label, help]]: [string, [string, string]]) => {
    const standard = pool?.rebuilds.find((each) => kindOf(each) === name);
    const chosen = name === texts.policy;
    const own = chosen && poolOf(typed.prediction)?.rebuilds.at(-1);
    const rebuild = chosen && values ? own : standard;
    return (
      <button key={name} type="button" aria-pressed={chosen} onClick={() => chosen || fill(textsOf(name, standard))}>
        <span>
          <strong>{label}</strong> {name === current && <Badge state="current" />}
        </span>
        <span class="muted">{help}</span>
        {rebuild && pool && <Figures rebuild={rebuild} pool={pool} />}
        {!rebuild && standard && <span class="muted">{typed.error ?? "Predicting…"}</span>}
      </button>
    );
  };
  return (
    <>
      {path && !all.error && (
        <p role="status">
          <Subject prediction={all.prediction} pool={pool} />
        </p>
      )}
      <Alert message={all.error && `No prediction: ${all.error}`} />
      <div class="options" role="group" aria-label="Policies">
        {Object.entries(POLICIES).map(option)}
      </div>
    </>
  );
}

const TEXTS = {
  rebuild: "It paces the copying that restores redundancy after a failure. A change applies at once.",
  rebalance: "It paces rebalancing, draining, migrations and sealing. Redundancy does not depend on it.",
};

export function policyAction(
  pool: v1.Pool,
  work: Work,
  label = `${work === "rebuild" ? "Rebuild" : "Rebalance"} policy`,
) {
  return action(label, "backend", () =>
    editor(POOL, pool.id, POOL.dialogs[work], {
      title: `${work === "rebuild" ? "Rebuild" : "Rebalance"} policy of ${pool.name}`,
      text: TEXTS[work],
      styles: {
        share_percent: { none: "Default", wrap: (input) => field.when((texts) => texts.policy === "share", input) },
      },
      current: (reported) => {
        const policy = reported[work] as v1.Policy | null;
        return { [work]: { ...policy, policy: nameOf(policy) } };
      },
      guide: (props) => <Guide id={pool.id} work={work} {...props} />,
    }),
  );
}

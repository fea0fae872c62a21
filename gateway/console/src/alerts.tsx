// SPDX-License-Identifier: MIT
import type { ComponentChildren } from "preact";
import { post } from "./api";
import { cacheFailure } from "./cache-failures";
import { duration, listed, plural } from "./format";
import { action, Actions, prompt } from "./forms";
import { linesOf, placeOf } from "./incidents";
import { byId, isSnapshot, mappingsOf, volumeState, type Cluster } from "./model";
import { recoveryActions } from "./pages/cache-prompts";
import { replaceDevice } from "./pages/device-prompts";
import { Mdms } from "./pages/mdms";
import type * as v1 from "./v1";
import { Badge, Card, Link, Links, Message } from "./widgets";

const LINES_SHOWN = 8;
const RANKS: Record<v1.Alert["risk"], number> = {
  outage: 0,
  "last-replica": 1,
  damage: 2,
  redundancy: 3,
  latent: 4,
  none: 5,
};
const RISK_BADGES: Partial<Record<v1.Alert["risk"], string>> = { "last-replica": "data at risk", damage: "check data" };

const holdsLastReplicas = ({ risk }: v1.Alert) => risk === "last-replica";

/** Mapped volumes first, since their clients are affected. */
function volumesWhere(cluster: Cluster, wanted: (volume: v1.Volume) => boolean) {
  const mapped = (volume: v1.Volume) => mappingsOf(cluster, volume).length;
  return cluster.volumes
    .filter((volume) => wanted(volume) && (!isSnapshot(volume) || mapped(volume)))
    .sort((a, b) => mapped(b) - mapped(a))
    .map((volume) => volume.id);
}

function Strip(props: { tone: string; title: string; link?: boolean; children?: ComponentChildren }) {
  return (
    <div class={`banner ${props.tone}`} role="alert">
      <strong>{props.title}</strong> {props.children} {props.link && <a href="#dashboard">Show the alerts</a>}
    </div>
  );
}

/** A target is healthy by itself, even when its source is lost. */
function LateReplication({ cluster, link }: { cluster: Cluster; link: boolean }) {
  const late = cluster.alerts
    .filter((alert) => !alert.acknowledged_by)
    .flatMap((alert) => alert.reasons)
    .filter((reason) => reason.code === "REPLICATION_RPO_VIOLATED");
  const lost = cluster.peers.filter((peer) => peer.group_count && peer.state !== "connected");
  return late.length ? (
    <Strip tone="warn" title={`The RPO is violated for ${plural(late.length, "replication group")}.`} link={link}>
      {lost.length > 0 && `There is no connection to ${listed(lost.map((peer) => peer.name))}.`}
    </Strip>
  ) : null;
}

/** On every page. An acknowledgement, or a drill as the cause, hides it unless data or the quorum is at stake. */
export function Banner({ cluster, error, link }: { cluster: Cluster; error?: Error; link: boolean }) {
  const worst = cluster.alerts.find((each) => each.severity === "critical" || !(each.acknowledged_by || each.drill_id));
  const blocked = volumesWhere(cluster, (volume) => volumeState(volume) === "blocked");
  if (error)
    return (
      <Strip tone="bad" title={`${error.message}.`}>
        The data below is out of date.
      </Strip>
    );
  if (cluster.outage)
    return (
      <Strip tone="bad" title="No MDM quorum." link={link}>
        Changes and failover are suspended. This is the last known state
        {cluster.outage.age_seconds !== null && `, from ${duration(cluster.outage.age_seconds)} ago`}.
      </Strip>
    );
  const atRisk = cluster.alerts.find(holdsLastReplicas);
  if (atRisk && worst?.severity !== "critical" && !cluster.pools.some((pool) => pool.write_blocked_pgs))
    return (
      <Strip tone="bad" title="Data is at risk." link={link}>
        {atRisk.title}. {worst && worst.severity !== "warning" && `${worst.title}.`}
      </Strip>
    );
  if (!worst || worst.severity === "warning") return <LateReplication cluster={cluster} link={link} />;
  if (cluster.status.failed_pgs)
    return (
      <Strip tone="bad" title="Data is unavailable." link={link}>
        I/O is blocked on {plural(blocked.length, "volume")}. {worst.title}.
      </Strip>
    );
  if (cluster.pools.some((pool) => pool.write_blocked_pgs))
    return (
      <Strip tone="bad" title="Writes wait for a second replica." link={link}>
        They are blocked on {plural(blocked.length, "volume")}. {worst.title}.
      </Strip>
    );
  return (
    <Strip tone={worst.severity === "critical" ? "bad" : "warn"} title={`${worst.title}.`} link={link}>
      {cluster.status.degraded_pgs > 0 && "Redundancy is reduced."}
    </Strip>
  );
}

const acknowledge = (alert: v1.Alert, undo: boolean) =>
  prompt({
    title: undo ? "Show this alert again?" : "Acknowledge this alert?",
    verb: undo ? "Show again" : "Acknowledge",
    text: alert.reasons.every(({ advisory }) => advisory)
      ? `${alert.title}. Check the volumes first: the alert ends for good, and only its events remain.`
      : `${alert.title}. An acknowledged alert is folded for all users until it changes or the MDM leader does.
        Health, metrics and events are not affected.`,
    submit: () => post(`alerts/${alert.id}/actions/${undo ? "unacknowledge" : "acknowledge"}`),
  });

const activate = (pool: v1.Pool) =>
  prompt({
    title: `Activate ${pool.name} now?`,
    verb: "Activate",
    text: `I/O to ${plural(pool.delayed_pgs ?? 0, "PG")} continues from the current replicas that are up.
      No flushed write is lost, unless their disks are damaged too. Unflushed writes that only a missing replica has
      are lost, and their clients get an error at the next flush.`,
    submit: () => post(`pools/${pool.id}/actions/activate`),
  });

function Line({ cluster, reasons: [cause, ...followers] }: { cluster: Cluster; reasons: v1.AlertReason[] }) {
  const object = placeOf(cluster, cause!);
  const devices = followers.flatMap((reason) => reason.object_id ?? []);
  return (
    <li>
      {object && [<Link key="object" {...object} />, ": "]}
      <Message text={cause!.message} />
      {devices.length > 0 && [
        `, with ${plural(devices.length, "device")}: `,
        <Links key="devices" to="devices" ids={devices} />,
      ]}
    </li>
  );
}

/** Each code is an anchor of the manual. */
const Remedies = ({ codes }: { codes: string[] }) => (
  <p>
    <strong>In the manual:</strong>{" "}
    {[...new Set(codes)].map((code, index) => [
      index > 0 && ", ",
      <a key={code} href={`/manual/reference/codes.html#${code}`} target="_blank" rel="noreferrer">
        {code}
      </a>,
    ])}
  </p>
);

function Details({ cluster, alert }: { cluster: Cluster; alert: v1.Alert }) {
  const affected = (wanted: (state: string) => boolean) =>
    volumesWhere(cluster, (volume) => alert.pool_ids.includes(volume.pool_id) && wanted(volumeState(volume)));
  const full = alert.key === "POOL_FULL";
  const blocked = affected((state) => !full && state === "blocked");
  const exposed = affected((state) => !full && state !== "blocked");
  const starved = affected((state) => full && state === "pool full");
  const lines = linesOf(alert).map((reasons, index) => <Line key={index} cluster={cluster} reasons={reasons} />);
  return (
    <>
      {alert.next_step && (
        <p>
          <strong>Next step:</strong> <Message text={alert.next_step} />
        </p>
      )}
      {blocked.length > 0 && (
        <p>
          <strong>Blocked volumes:</strong> <Links to="volumes" ids={blocked} />
        </p>
      )}
      {starved.length > 0 && (
        <p>
          <strong>Volumes whose writes can fail:</strong> <Links to="volumes" ids={starved} />
        </p>
      )}
      {exposed.length > 0 && (
        <p>
          <strong>Volumes with reduced redundancy:</strong> <Links to="volumes" ids={exposed} />
        </p>
      )}
      <ul>{lines.slice(0, LINES_SHOWN)}</ul>
      {lines.length > LINES_SHOWN && (
        <details>
          <summary>{lines.length - LINES_SHOWN} more</summary>
          <ul>{lines.slice(LINES_SHOWN)}</ul>
        </details>
      )}
      <Remedies codes={alert.reasons.map((reason) => reason.code)} />
    </>
  );
}

function AlertItem({ cluster, alert }: { cluster: Cluster; alert: v1.Alert }) {
  const seen = !!alert.acknowledged_by;
  // The disk may have been acknowledged while other replicas existed.
  const urgent = holdsLastReplicas(alert);
  const actions = [
    ...recoveryActions(cacheFailure(cluster, alert.failed_cache_id)),
    ...alert.pool_ids
      .flatMap((id) => byId(cluster.pools, id) ?? [])
      .filter((pool) => pool.delayed_pgs && alert.reasons.some(({ code }) => code === "ACTIVATION_DELAYED"))
      .map((pool) => action(`Activate ${pool.name}`, "backend", () => activate(pool))),
    ...(alert.drill_id ? [] : alert.failed_device_ids)
      .slice(0, 3)
      .flatMap((id) => byId(cluster.devices, id) ?? [])
      .map((device) =>
        action(`Replace ${device.name}`, "backend", () => replaceDevice(cluster, device), { primary: true }),
      ),
    !urgent && action(seen ? "Show again" : "Acknowledge", "acknowledge", () => acknowledge(alert, seen)),
  ];
  return (
    <div class="item">
      <div class="row">
        <h3>
          <Badge state={(alert.severity === "warning" && RISK_BADGES[alert.risk]) || alert.severity} /> {alert.title}
        </h3>
        <Actions list={actions} />
      </div>
      {seen && !urgent && <p class="muted">Acknowledged by {alert.acknowledged_by}.</p>}
      {(urgent || !seen) && <Details cluster={cluster} alert={alert} />}
    </div>
  );
}

export const QuorumAdvice = () => (
  <p>
    <strong>Next step:</strong>{" "}
    <Message
      text="Start `ashlar-mdm` on the servers that are down, or repair the network between them; a majority must run,
        with a manager among it. Until then I/O continues, but an SDS that fails blocks its data. If the MDMs are lost
        for good, see `ashlar mdm recover --help`."
    />{" "}
    <a href="/manual/failures/disaster-recovery.html#loss-of-mdm-quorum" target="_blank" rel="noreferrer">
      Recovery steps
    </a>
  </p>
);

export function Alerts({ cluster }: { cluster: Cluster }) {
  // During an outage, standing warnings would push its figures off a small screen.
  const urgent = !!cluster.outage || cluster.alerts.some(({ severity }) => severity !== "warning");
  const ranked = [...cluster.alerts].sort((a, b) => RANKS[a.risk] - RANKS[b.risk]);
  const folded = ranked.filter(({ severity, risk }) => urgent && severity === "warning" && risk === "none");
  const item = (alert: v1.Alert) => <AlertItem key={alert.key} cluster={cluster} alert={alert} />;
  return (
    <>
      {cluster.outage && (
        <Mdms cluster={cluster}>
          <QuorumAdvice />
        </Mdms>
      )}
      {cluster.alerts.length > 0 && (
        <Card title={cluster.outage ? "Last known alerts" : "Alerts"}>
          {ranked.filter((alert) => !folded.includes(alert)).map(item)}
          {folded.length > 0 && (
            <details class="warnings">
              <summary>{plural(folded.length, "warning")}</summary>
              {folded.map(item)}
            </details>
          )}
        </Card>
      )}
    </>
  );
}

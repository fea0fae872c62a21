// SPDX-License-Identifier: MIT
// The servers: machines with their daemons, holds, and replacement.
import { get, post } from "../api";
import * as field from "../fields";
import { capitalize, duration } from "../format";
import { action, prompt, type Prompt } from "../forms";
import { byId, displayName, hasFeature, probeOf, sdsState, serverState, type Cluster } from "../model";
import type * as v1 from "../v1";
import { Badge, Link, Message } from "../widgets";
import { confirm } from "./common-prompts";
import { checkStillFree, checkTypedPath, diskChoice, freeDisks, typesPath } from "./free-disks";
import { maintenanceAction, removalAction } from "./server-operations";
import { successorFields, successors } from "./successors";

const HOLD_S = 1800;
const HOLD_MAX_S = 7 * 86400;
const KINDS = {
  sds: "SDS",
  mdm: "MDM",
  "target-node": "target node",
  gateway: "gateway",
  "replication-daemon": "replication daemon",
  client: "client",
};

const act = <T = object,>(server: v1.Server, name: string, body?: object) =>
  post<T>(`servers/${server.id}/actions/${name}`, body);

async function hold(server: v1.Server): Promise<Prompt> {
  const { reason, effects } = await get<v1.StopCheck>(`servers/${server.id}/can-stop`);
  if (reason) throw new Error(reason);
  return prompt({
    title: `Hold ${server.name}`,
    verb: "Hold",
    text: `It can stop now${effects ? `, but ${effects}` : ""}. While it is held, nothing else may take away what the
      cluster then needs. Put its SDS into maintenance too, so that no rebuild starts.`,
    fields: {
      seconds: field.seconds("Duration", { initial: HOLD_S, max: HOLD_MAX_S }),
      reason: field.text("Reason", { empty: "Optional" }),
    },
    submit: async (values) => void (await act(server, "hold", values)),
  });
}

const release = (server: v1.Server) =>
  confirm(`Release ${server.name}?`, "Release", "The safety checks count on it again.", () => act(server, "release"));

export const sdssOf = (server?: v1.Server) => server?.daemons.filter(({ kind }) => kind === "sds") ?? [];

function diskFields(cluster: Cluster, devices: v1.Device[], free: v1.Disk[]) {
  const isOfServer = ({ sds_name }: v1.Disk, texts: field.Texts) =>
    sdssOf(byId(cluster.servers, texts.server)).some(({ name }) => name === sds_name);
  const fields: Record<string, field.Field<string | undefined>> = {};
  for (const { name, path, id } of devices) {
    const is = (fate: string) => (texts: field.Texts) => texts[`fate${id}`] === fate;
    fields[`fate${id}`] = field.choice(`Device ${name}`, [
      ["new", "An empty disk takes its place"],
      ["moved", "It was moved, with its data"],
      ["none", "No disk takes its place"],
    ]);
    fields[`disk${id}`] = field.when(
      (texts) => is("new")(texts) && free.some((disk) => isOfServer(disk, texts)),
      diskChoice(`New disk for ${name}`, free, isOfServer),
    );
    fields[`new${id}`] = field.when(
      (texts) => is("new")(texts) && typesPath(`disk${id}`)(texts),
      field.path(`Path of the new disk for ${name}`, { initial: path }),
    );
    fields[`moved${id}`] = field.when(is("moved"), field.path(`New path of ${name}`, { initial: path }));
  }
  return fields;
}

async function replace(cluster: Cluster, old: v1.Server) {
  const free = await freeDisks(cluster);
  const sdss = sdssOf(old).map(({ object_id }) => object_id);
  const devices = cluster.devices.filter(({ sds_id }) => sdss.includes(sds_id));
  const hasMdm = (server: v1.Server) => server.daemons.some(({ kind }) => kind === "mdm");
  const offered = cluster.servers.filter((each) => each.id !== old.id && !(hasMdm(old) && hasMdm(each)));
  return prompt({
    title: `Replace ${old.name}`,
    verb: "Replace",
    danger: true,
    operation: "replaceServer",
    text: `First accept the new server, or start the same
      daemons on it${hasMdm(old) ? ", its MDM on the same ports" : ""}. The new disks are
      formatted, and ${old.name} is removed from the cluster.`,
    fields: {
      server: field.pick("New server", field.named(offered)),
      ...diskFields(cluster, devices, free),
      ...successorFields(cluster, old),
      force: field.checkbox("Overwrite a file system or other signature on the new disks"),
      confirmation: field.confirmation("server", old.name),
    },
    submit: async (values) => {
      const given = values as Record<string, unknown>;
      const picked = devices.map(({ id }) => given[`disk${id}`]);
      const chosen = await checkStillFree(free.filter(({ id }) => picked.includes(id)));
      const heir = sdssOf(byId(cluster.servers, values.server))[0]?.name;
      const ssds = successors(cluster, old, values).new_caches.map(({ path }) => path);
      for (const path of [...devices.map(({ id }) => given[`new${id}`]), ...ssds])
        await checkTypedPath(cluster, heir, path, values.force);
      const pathOf = (fate: string, id: string) =>
        given[fate + id] ?? (fate === "new" && chosen.find((disk) => disk.id === given[`disk${id}`])?.path);
      const disks = (fate: string) =>
        devices.map(({ id }) => ({ device_id: id, path: pathOf(fate, id) })).filter(({ path }) => path);
      const { id } = await act<v1.ClusterOperation>(old, "replace", {
        new_server_id: values.server,
        new_disks: disks("new"),
        moved_disks: disks("moved"),
        ...successors(cluster, old, values),
        force: values.force,
      });
      location.hash = `operations/${id}`;
    },
  });
}

export function Daemon({ cluster, server, daemon }: { cluster: Cluster; server: v1.Server; daemon: v1.ServerDaemon }) {
  const sds = daemon.kind === "sds" ? byId(cluster.sdss, daemon.object_id) : undefined;
  const mdm = daemon.kind === "mdm" ? byId(cluster.mdms, daemon.object_id) : undefined;
  const name = [daemon.kind, server.name].includes(daemon.name) ? "" : displayName(daemon.name);
  const probe = mdm && probeOf(cluster, mdm.id);
  const state = sds ? sdsState(cluster, sds) : (probe?.state ?? daemon.state).replace("-", " ");
  return (
    <div class="daemon">
      {mdm?.role === "tie-breaker" ? "Tie-breaker" : capitalize(KINDS[daemon.kind])}{" "}
      {sds && name ? <Link to="servers" id={sds.id} /> : name} {state !== "up" && <Badge state={state} />}
      {state === "up" && mdm?.state === "leader" && <Badge state="leader" />}
    </div>
  );
}

export function State({ cluster, server }: { cluster: Cluster; server: v1.Server }) {
  return (
    <>
      <Badge state={serverState(cluster, server)} />{" "}
      {server.held && <Badge state={server.maintenance ? "maintenance" : "held"} />}
      {server.held && (
        <div class="muted">
          By {server.held_by}
          {!server.maintenance && `, for ${duration(server.hold_seconds_left ?? 0)}`}
          {server.hold_reason && `: ${server.hold_reason}`}
        </div>
      )}
      {server.cloned && <Message text="Several machines have its `/etc/machine-id`." />}
      {server.cluster_operation_id && (
        <div>
          <Link to="operations" id={server.cluster_operation_id} name={`Operation ${server.cluster_operation_id}`} />
        </div>
      )}
    </>
  );
}

/** A row of the list has only the daily ones; a server's page has `all`. */
export function machineActions(cluster: Cluster, server: v1.Server, all: boolean) {
  const known = server.state !== "new";
  const whole = known && hasFeature(cluster, "operators");
  const blocked = hasFeature(cluster, "servers") ? undefined : "It needs `ashlar system upgrade`";
  return [
    whole && maintenanceAction(server),
    server.held
      ? !server.maintenance && action("Release", "backend", () => release(server))
      : known && (all || !whole) && action("Hold", "backend", () => hold(server), { blocked }),
    known &&
      (all || server.state !== "up") &&
      action("Replace server", "superuser", () => replace(cluster, server), { blocked }),
    whole && removalAction(server),
  ];
}

// SPDX-License-Identifier: MIT
import { act } from "../api";
import { bytes, compact, micros } from "../format";
import { Select, useDialog, type Ask, type Prompt } from "../forms";
import { may, iops, latency, nameOf, type Device, type Named, type Overview, type PageProps, type Sds } from "../model";
import { Badge, Card, Usage } from "../widgets";

interface Context {
  cluster: Overview;
  ask: Ask;
}

const inMaintenance = (sds: Sds) => sds.state === "maintenance" || sds.state === "draining";

const enterMaintenance = (type: string, target: Named): Prompt => ({
  title: `Put ${target.name} into maintenance?`,
  verb: "Enter maintenance",
  danger: true,
  submit: (values) => act(type, target.id, "enterMaintenanceMode", values),
  children: (
    <>
      <p>Stop a server only after its state has changed from Draining to Maintenance.</p>
      <Select
        label="Mode"
        name="protected"
        options={[
          ["false", "Instant: its data has one replica meanwhile"],
          ["true", "Protected: build an extra replica first"],
        ]}
      />
    </>
  ),
});

const exitMaintenance = (type: string, target: Named): Prompt => ({
  title: `Return ${target.name} to service?`,
  verb: "Exit maintenance",
  submit: () => act(type, target.id, "exitMaintenanceMode"),
  children: <p>Changes made during the maintenance will be resynchronized.</p>,
});

function MaintenanceButton(props: Context & { type: string; target: Named; active: boolean }) {
  const prompt = (props.active ? exitMaintenance : enterMaintenance)(props.type, props.target);
  return (
    <button
      class="link"
      hidden={!may(props.cluster, "backend")}
      aria-label={`${prompt.verb}: ${props.target.name}`}
      onClick={() => props.ask(prompt)}
    >
      {prompt.verb}
    </button>
  );
}

function DeviceRow({ device, pool }: { device: Device; pool: string }) {
  return (
    <div class="device" title={device.path}>
      <div class="row">
        {device.name}
        {device.state === "up" ? (
          <span class="muted">
            {compact(iops(device))} IOPS, {micros(latency(device))}
          </span>
        ) : (
          <Badge state={device.state} />
        )}
      </div>
      <Usage used={device.used ?? 0} total={device.capacity} />
      <span class="muted">
        {device.used === null ? "Unknown usage" : bytes(device.used)} of {bytes(device.capacity)} in {pool}
      </span>
      {device.recentErrors > 0 && <span class="badge warn">{device.recentErrors} errors in the last hour</span>}
    </div>
  );
}

function Server({ sds, ...context }: Context & { sds: Sds }) {
  const { devices, pools } = context.cluster;
  return (
    <div class="item">
      <div class="row">
        <strong>{sds.name}</strong>
        <Badge state={sds.state} />
      </div>
      <div class="row muted">
        {sds.address}
        <MaintenanceButton {...context} type="Sds" target={sds} active={inMaintenance(sds)} />
      </div>
      {devices
        .filter((device) => device.sds === sds.id)
        .map((device) => (
          <DeviceRow key={device.id} device={device} pool={nameOf(pools, device.pool)} />
        ))}
    </div>
  );
}

function FaultSet({ set, members, ...context }: Context & { set?: Named; members: Sds[] }) {
  if (!members.length) return null;
  const button = set && members.length > 1 && (
    <MaintenanceButton {...context} type="FaultSet" target={set} active={members.every(inMaintenance)} />
  );
  return (
    <Card title={set ? `Fault set ${set.name}` : "No fault set"} aside={button}>
      {members.map((sds) => (
        <Server key={sds.id} sds={sds} {...context} />
      ))}
    </Card>
  );
}

export function Topology({ cluster }: PageProps) {
  const [dialog, ask] = useDialog();
  const members = (domain: Named, set?: Named) =>
    cluster.sdss.filter((sds) => sds.domain === domain.id && sds.faultSet === (set?.id ?? null));
  return (
    <>
      <h2 class="muted">MDM cluster</h2>
      <div class="grid tiles">
        {cluster.mdms.map((mdm) => (
          <Card key={mdm.name} title={mdm.name} aside={<Badge state={mdm.state} />}>
            <span class="muted">{mdm.address}</span>
          </Card>
        ))}
      </div>
      {cluster.domains.map((domain) => (
        <div class="stack" key={domain.id}>
          <h2 class="muted">Protection domain {domain.name}</h2>
          <div class="grid tiles">
            {[...cluster.faultSets, undefined].map((set) => (
              <FaultSet key={set?.id} set={set} members={members(domain, set)} cluster={cluster} ask={ask} />
            ))}
          </div>
        </div>
      ))}
      {dialog}
    </>
  );
}

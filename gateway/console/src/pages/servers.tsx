// SPDX-License-Identifier: MIT
// One row and one page for each server.
import { editor, settingsAction } from "../attributes";
import { isDrilled } from "../drills";
import { bytes, plural } from "../format";
import { action, Actions } from "../forms";
import { byId, deviceState, hasFeature, nameOf, sdsState, serverState, type Cluster, type PageProps } from "../model";
import { SDS, SYSTEM } from "../resources";
import { controls, factsOf, ioColumns, Table, text, type Column } from "../table";
import type * as v1 from "../v1";
import { Back, Badge, Card, Facts, Link } from "../widgets";
import { accept, AgentState, enableAction, forget, invite, moduleOf, OtherDisks, useReported } from "./agents";
import { Caches } from "./caches";
import { cancelRemoval, drain, rename } from "./common-prompts";
import { replaceIfFailing } from "./device-prompts";
import { DeviceTable } from "./devices";
import { startAction } from "./drill-prompts";
import { EventsOf } from "./events";
import { Daemon, machineActions, sdssOf, State } from "./machines";
import { Paths } from "./paths";
import * as prompts from "./server-prompts";
import { maintenance, Topology } from "./topology";
import { WhatIfLink } from "./what-if";

/** A server that has only joined has no daemons yet, and one that was set up by hand has no agent. */
interface Row {
  id: string;
  name: string;
  server?: v1.Server;
  agent?: v1.Agent;
}

function rowsOf({ servers }: Cluster, agents: v1.Agent[]): Row[] {
  const agentOf = (server: v1.Server) =>
    agents.find(({ sds_name }) => sdssOf(server).some(({ name }) => name === sds_name)) ??
    agents.find(({ name }) => name === server.name);
  const known = servers.map((server) => ({ id: server.id, name: server.name, server, agent: agentOf(server) }));
  const others = agents.filter((agent) => known.every((row) => row.agent !== agent));
  return [...known, ...others.map((agent) => ({ id: agent.id, name: agent.name, agent }))];
}

const sdsIds = ({ server }: Row) => sdssOf(server).map(({ object_id }) => object_id);

function Condition({ cluster, row: { server, agent } }: { cluster: Cluster; row: Row }) {
  const quiet = server && agent?.state === "connected" && !agent.problem && !agent.setting_up;
  return (
    <>
      {server && <State cluster={cluster} server={server} />} {agent && !quiet && <AgentState agent={agent} />}
    </>
  );
}

/** Their number, and those that need attention. */
function Storage({ cluster, row, disks }: { cluster: Cluster; row: Row; disks: v1.Disk[] }) {
  const ids = sdsIds(row);
  const devices = cluster.devices.filter(({ sds_id }) => ids.includes(sds_id));
  const own = disks.filter((disk) => disk.server === row.agent?.name && !disk.excluded);
  const free = own.filter(({ addable }) => addable).length;
  return (
    <>
      {plural(devices.length, "device")}
      {free > 0 && `, ${plural(free, "free disk")}`}
      {devices
        .filter((device) => deviceState(device) !== "up" && byId(cluster.sdss, device.sds_id)?.up)
        .map((device) => (
          <div key={device.id} class="finding">
            <Link to="devices" id={device.id} /> <Badge state={deviceState(device)} />
            <Actions of={device.name} list={[replaceIfFailing(cluster, device, "Replace device")]} />
          </div>
        ))}
      {own
        .filter((disk) => disk.health_warning && !byId(devices, disk.device_id)?.disk_warning)
        .map((disk) => (
          <div key={disk.id}>
            {disk.name} <Badge state={disk.health_warning?.replace("-", " ") ?? ""} />
          </div>
        ))}
    </>
  );
}

function release({ server, agent }: Row) {
  const version = agent?.installed_version ?? server?.releases.join(", ") ?? "–";
  return agent?.needs_restart.length ? `${version}; restart ${agent.needs_restart.join(", ")}` : version;
}

const columnsOf = (cluster: Cluster, disks: v1.Disk[]): Column<Row>[] => [
  {
    ...text<Row>(
      "State",
      ({ server, agent }) => (server ? serverState(cluster, server) : (agent?.state ?? "")),
      "wrap",
    ),
    render: (row) => <Condition cluster={cluster} row={row} />,
  },
  {
    ...text<Row>("Daemons", ({ server }) => server?.daemons.map(({ name }) => name).join(" ") ?? ""),
    render: ({ server }) =>
      server?.daemons.map((daemon, index) => <Daemon key={index} {...{ cluster, server, daemon }} />) ?? "–",
  },
  { title: "Storage", value: () => 0, render: (row) => <Storage {...{ cluster, row, disks }} />, class: "wrap" },
  text("Address", ({ server, agent }) => server?.addresses.join(", ") ?? agent?.address ?? "", "wrap"),
  text("Release", release, "wrap"),
];

const actionsOf = (cluster: Cluster, { server, agent }: Row, all: boolean) => [
  agent?.state === "pending" && action("Accept", "secure", () => accept(cluster, agent), { primary: true }),
  ...(server ? machineActions(cluster, server, all) : []),
  agent && all && enableAction(cluster, agent),
  agent && (all || agent.state !== "connected") && action("Forget", "secure", () => forget(agent)),
];

function Machine({ cluster, row, disks }: { cluster: Cluster; row: Row; disks: v1.Disk[] }) {
  const { agent } = row;
  return (
    <Card title={`Server ${row.name}`} aside={<Actions of={row.name} list={actionsOf(cluster, row, true)} />}>
      <Facts
        of={{
          ...factsOf(columnsOf(cluster, disks), row),
          Storage: false, // the tables below have it
          "Kernel module": agent && moduleOf(agent),
          Processors: agent?.cpus,
          Memory: agent?.memory_bytes && bytes(agent.memory_bytes),
          "System disk":
            agent?.system_disk_bytes &&
            `${bytes(agent.system_disk_free_bytes ?? 0)} of ${bytes(agent.system_disk_bytes)} free`,
        }}
      />
    </Card>
  );
}

function Sds({ cluster, sds, disks }: { cluster: Cluster; sds: v1.Sds; disks: v1.Disk[] }) {
  const unit = { kind: "sds", id: sds.id } as const;
  const blocked = isDrilled(cluster, sds.id) ? "It is the target of the running drill" : undefined;
  const actions = [
    startAction(cluster, unit),
    maintenance(SDS, sds, [sds], "SDS maintenance"),
    action("Rename", "backend", () => rename(SDS, sds)),
    action("Fault set", "backend", () => prompts.setFaultSet(cluster, sds)),
    settingsAction(SDS, "backend", sds),
    !!sds.dissent_address && action("Declare clone", "backend", () => prompts.declareClone(sds)),
    sds.state === "removing" && action("Cancel removal", "backend", () => cancelRemoval(SDS, sds)),
    action("Remove", "backend", () => drain(SDS, "SDS", sds), { blocked }),
  ];
  return (
    <>
      <Card
        title={`SDS ${sds.name}`}
        badge={sdsState(cluster, sds)}
        aside={
          <Actions list={actions}>
            <WhatIfLink unit={unit} />
          </Actions>
        }
      >
        <Facts
          of={{
            Address: sds.address,
            "Protection domain": nameOf(cluster, sds.protection_domain_id),
            "Fault set": nameOf(cluster, sds.fault_set_id) || "None",
            ...factsOf(ioColumns(cluster), sds),
          }}
        />
      </Card>
      <DeviceTable {...{ cluster, sds, disks }} />
      <Caches cluster={cluster} sds={sds} />
      <Paths cluster={cluster} from={sds.id} />
      <EventsOf cluster={cluster} object={`sds:${sds.name}`} />
    </>
  );
}

const trafficClasses = () =>
  editor(SYSTEM, undefined, SYSTEM.dialogs.marking, {
    title: "Traffic classes",
    text: "Configure the switches and adapters first. Daemons and clients follow online; NVMe hosts must reconnect.",
  });

/** `id` is that of a server, or of an SDS on it. */
export function Servers({ cluster, id }: PageProps) {
  const agents = useReported<v1.Agent>(cluster, "agents").filter(({ client }) => !client);
  const disks = useReported<v1.Disk>(cluster, "disks");
  const rows = rowsOf(cluster, agents);
  const row = byId(rows, id) ?? rows.find((each) => id && sdsIds(each).includes(id));
  const sds = byId(cluster.sdss, id) ?? byId(cluster.sdss, row && sdsIds(row)[0]);
  if (row ?? sds) {
    const own = disks.filter(({ server }) => server === row?.agent?.name);
    return (
      <>
        <Back to="servers" />
        {row && <Machine {...{ cluster, row, disks }} />}
        {sds ? <Sds cluster={cluster} sds={sds} disks={own} /> : <OtherDisks cluster={cluster} disks={own} local />}
      </>
    );
  }
  // An MDM before 0.5.0 knows no servers.
  if (!rows.length) return <Topology cluster={cluster} />;
  const columns: Column<Row>[] = [
    {
      ...text<Row>("Name", ({ name }) => name, "wrap"),
      render: (each) => <Link to="servers" id={each.id} name={each.name} />,
    },
    ...columnsOf(cluster, disks),
    controls(
      ({ name, agent }) => (agent?.state === "pending" ? agent.name : name),
      (each) => actionsOf(cluster, each, false),
    ),
  ];
  const add = agents.length
    ? action("Add servers", "secure", invite, { primary: true })
    : action("Add SDS", "backend", () => prompts.addServer(cluster), { primary: true });
  const mark = hasFeature(cluster, "traffic-classes") && action("Traffic classes", "backend", trafficClasses);
  return <Table noun="servers" rows={rows} columns={columns} rowKey={(each) => each.id} actions={[add, mark]} />;
}

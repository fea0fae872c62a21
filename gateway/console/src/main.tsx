// SPDX-License-Identifier: MIT
import { render, type ComponentType } from "preact";
import { useEffect, useState } from "preact/hooks";
import { Banner, QuorumAdvice } from "./alerts";
import { post, usePoll } from "./api";
import { fitFormsTo, loadSchemas } from "./attributes";
import * as field from "./fields";
import { plural } from "./format";
import { ask, Dialog, Form, prompt } from "./forms";
import {
  ClusterContext,
  hasFeature,
  isOpen,
  isTenant,
  loadCluster,
  may,
  mayVisit,
  nameOf,
  type PageProps,
  type Cluster,
} from "./model";
import { Access } from "./pages/access";
import { Audit } from "./pages/audit";
import { Classes } from "./pages/classes";
import { Clients } from "./pages/clients";
import { Dashboard } from "./pages/dashboard";
import { Devices } from "./pages/devices";
import { DrillBanner, Drills } from "./pages/drills";
import { Events } from "./pages/events";
import { Operations } from "./pages/operations";
import { Pools } from "./pages/pools";
import { Replication } from "./pages/replication";
import { Backups } from "./pages/restores";
import { Servers } from "./pages/servers";
import { Snapshots } from "./pages/snapshots";
import { Targets } from "./pages/targets";
import { TenantDashboard, Tenants } from "./pages/tenants";
import { Topology } from "./pages/topology";
import { Volumes } from "./pages/volumes";
import { WhatIf } from "./pages/what-if";
import "./style.css";
import { Alert, Badge } from "./widgets";

const Home = (props: PageProps) =>
  isTenant(props.cluster) ? <TenantDashboard {...props} /> : <Dashboard {...props} />;

/** The menu. A page's route follows from its name alone. */
const GROUPS: Record<string, Record<string, ComponentType<PageProps>>> = {
  "": { Dashboard: Home },
  Storage: { Volumes, Snapshots, Backups, Replication, Pools, Classes },
  Attaching: { Clients, Targets },
  Hardware: { Servers, Devices, Topology, "What if": WhatIf, Drills },
  Administration: { Operations, Events, Tenants, Access, Audit },
};
const PAGES = Object.values(GROUPS).flatMap((group) => Object.entries(group));
const HEALTH = { ok: "healthy", degraded: "degraded", failed: "failed" };
const SCHEMA_RETRY_MS = 10_000;
const MANY_VOLUMES = 1000;

const brand = () => (
  <div class="brand">
    <img src="/logo.svg" alt="" />
    Ashlar
  </div>
);

const SIGN_IN = prompt({
  title: "Sign in",
  verb: "Sign in",
  fields: {
    username: field.text("User name", { hint: "For a directory account, USER@DIRECTORY." }),
    password: field.password("Password"),
  },
  submit: ({ username, password }) => post("session/actions/login", { name: username, password, cookie: true }),
});

const CHANGE_PASSWORD = prompt({
  title: "Change password",
  verb: "Change password",
  fields: {
    oldPassword: field.password("Current password"),
    newPassword: field.password("New password", 8),
    repeated: field.password("Repeat it"),
  },
  submit: async ({ oldPassword, newPassword, repeated }) => {
    if (repeated !== newPassword) throw new Error("The new passwords differ.");
    await post("session/actions/change-password", { old_password: oldPassword, new_password: newPassword });
  },
});

const signOut = () => void post("session/actions/logout").catch(() => location.reload());

function applyTheme() {
  const preferred = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
  document.documentElement.dataset.theme = localStorage.getItem("theme") ?? preferred;
}

function toggleTheme() {
  localStorage.setItem("theme", document.documentElement.dataset.theme === "dark" ? "light" : "dark");
  applyTheme();
}

const routeOf = (page: string) => page.toLowerCase().replace(" ", "-");

function useRoute() {
  const [hash, setHash] = useState(location.hash);
  useEffect(() => {
    const update = () => setHash(location.hash);
    update();
    addEventListener("hashchange", update);
    return () => removeEventListener("hashchange", update);
  }, []);
  // Earlier releases called the page of devices "disks".
  return hash
    .slice(1)
    .replace(/^disks\b/, "devices")
    .split("/");
}

function MenuGroup({ label, names, current }: { label: string; names: string[]; current: string }) {
  return names.length ? (
    <div role={label ? "group" : undefined} aria-label={label || undefined}>
      {label && <small aria-hidden>{label}</small>}
      {names.map((name) => (
        <a key={name} href={`#${routeOf(name)}`} aria-current={name === current ? "page" : undefined}>
          {name}
        </a>
      ))}
    </div>
  ) : null;
}

function Console({ cluster, error }: { cluster: Cluster; error?: Error }) {
  const [route, ...path] = useRoute();
  const [menu, setMenu] = useState(false);
  usePoll("schemas", SCHEMA_RETRY_MS, loadSchemas);
  fitFormsTo(cluster);
  const pages = PAGES.filter(([name]) => {
    if (name === "Backups") return hasFeature(cluster, isTenant(cluster) ? "backup-logbook" : "backups");
    return name === "Audit" ? may(cluster, "users") && !isOpen(cluster) : mayVisit(cluster, routeOf(name));
  });
  const [title, Page] = pages.find(([name]) => routeOf(name) === route) ?? PAGES[0]!;
  const health = error ? "unknown" : cluster.outage ? "no quorum" : HEALTH[cluster.status.health];
  const warnings = cluster.alerts.filter((alert) => alert.severity === "warning" && !alert.acknowledged_by).length;
  useEffect(() => {
    document.title = `${cluster.name}: ${health} · Ashlar`;
  }, [cluster.name, health]);
  useEffect(() => scrollTo(0, 0), [route, path.join()]);
  return (
    <div class="shell">
      <aside class={menu ? "open" : undefined}>
        {brand()}
        <button class="menu" aria-expanded={menu} onClick={() => setMenu(!menu)}>
          Menu
        </button>
        <nav onClick={() => setMenu(false)}>
          {Object.entries(GROUPS).map(([label, group]) => (
            <MenuGroup
              key={label}
              label={label}
              names={pages.map(([name]) => name).filter((name) => name in group)}
              current={title}
            />
          ))}
        </nav>
        <div class="account">
          <span>
            {cluster.session.name}{" "}
            <small>
              {cluster.session.role}
              {isTenant(cluster) && ` in ${nameOf(cluster, cluster.session.tenant_id)}`}
            </small>
          </span>
          <button onClick={toggleTheme}>Theme</button>
          {cluster.session.kind === "user" && !cluster.session.from_directory && (
            <button onClick={() => ask(CHANGE_PASSWORD)}>Password</button>
          )}
          <button onClick={signOut}>Sign out</button>
          <a href="/manual/" target="_blank" rel="noreferrer">
            Manual
          </a>
        </div>
      </aside>
      <main>
        <Banner cluster={cluster} error={error} link={title !== "Dashboard"} />
        <DrillBanner cluster={cluster} />
        <header class="row">
          <h1>{title}</h1>
          <span class="actions" role="status">
            {cluster.name} <Badge state={health} />
            {warnings > 0 && (
              <a class="badge warn" href="#dashboard">
                {plural(warnings, "warning")}
              </a>
            )}
          </span>
        </header>
        <Page cluster={cluster} id={path[0]} path={path} />
        <Dialog />
      </main>
    </div>
  );
}

const interval = (cluster?: Cluster) => ((cluster?.volumes.length ?? 0) > MANY_VOLUMES ? 5000 : 1000);

function App() {
  const { data, error } = usePoll("state", interval, loadCluster);
  const signedOut = error?.status === 401;
  const temporaryPassword = error?.status === 403;
  if (data)
    return (
      <ClusterContext.Provider value={data}>
        <Console cluster={data} error={error} />
      </ClusterContext.Provider>
    );
  return (
    <main class="login card">
      <h1>{brand()}</h1>
      {signedOut && <Form prompt={SIGN_IN} />}
      {!error && <p role="status">Connecting…</p>}
      {!signedOut && <Alert message={error?.message} />}
      {error?.status === 503 && <QuorumAdvice />}
      {temporaryPassword && <Form prompt={CHANGE_PASSWORD} />}
      {temporaryPassword && <button onClick={signOut}>Sign out</button>}
    </main>
  );
}

applyTheme();
render(<App />, document.body);

// SPDX-License-Identifier: MIT
import { render } from "preact";
import { useEffect, useState } from "preact/hooks";
import { post, usePoll } from "./api";
import { Field, Form, useDialog, type Prompt } from "./forms";
import { may, type Overview, type Sample } from "./model";
import { Audit } from "./pages/audit";
import { Clients } from "./pages/clients";
import { Dashboard } from "./pages/dashboard";
import { Events } from "./pages/events";
import { Policies } from "./pages/policies";
import { Snapshots } from "./pages/snapshots";
import { Topology } from "./pages/topology";
import { Volumes } from "./pages/volumes";
import "./style.css";
import { Alert, Badge } from "./widgets";

const PAGES = Object.entries({ Dashboard, Topology, Volumes, Snapshots, Clients, Policies, Events, Audit });
const HISTORY_S = 600;

const brand = () => (
  <div class="brand">
    <img src="/logo.svg" alt="" />
    Ashlar
  </div>
);

const changePassword = (): Prompt => ({
  title: "Change password",
  verb: "Change password",
  submit: async ({ repeated, ...values }) => {
    if (repeated !== values.newPassword) throw new Error("The new passwords differ.");
    return await post("/api/instances/User/action/setPassword", values);
  },
  children: (
    <>
      <Field label="Current password" name="oldPassword" type="password" autocomplete="current-password" />
      <Field label="New password" name="newPassword" type="password" autocomplete="new-password" minLength={8} />
      <Field label="Repeat it" name="repeated" type="password" autocomplete="new-password" />
    </>
  ),
});

function applyTheme() {
  const preferred = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
  document.documentElement.dataset.theme = localStorage.getItem("theme") ?? preferred;
}

function toggleTheme() {
  localStorage.setItem("theme", document.documentElement.dataset.theme === "dark" ? "light" : "dark");
  applyTheme();
}

function useRoute() {
  const [hash, setHash] = useState(location.hash);
  useEffect(() => {
    const update = () => setHash(location.hash);
    update();
    addEventListener("hashchange", update);
    return () => removeEventListener("hashchange", update);
  }, []);
  return hash.slice(1).split("/");
}

function useHistory(cluster: Overview) {
  const [history, setHistory] = useState<Sample[]>([]);
  useEffect(() => {
    const { read, write, pools, work } = cluster;
    const time = Date.now() / 1000;
    const recent = (sample: Sample) => sample.time < time && sample.time > time - HISTORY_S;
    setHistory((samples) => [...samples.filter(recent), { time, read, write, pools, work }]);
  }, [cluster]);
  return history;
}

function Console({ cluster, error }: { cluster: Overview; error?: Error }) {
  const [route, id] = useRoute();
  const history = useHistory(cluster);
  const [dialog, ask] = useDialog();
  const pages = PAGES.filter(([name]) => name !== "Audit" || may(cluster, "audit"));
  const [title, Page] = pages.find(([name]) => name.toLowerCase() === route) ?? PAGES[0]!;
  const health = error ? "unknown" : cluster.health === "ok" ? "healthy" : cluster.health;
  useEffect(() => {
    document.title = `${cluster.name}: ${health} · Ashlar`;
  }, [cluster.name, health]);
  return (
    <div class="shell">
      <aside>
        {brand()}
        <nav>
          {pages.map(([name]) => (
            <a key={name} href={`#${name.toLowerCase()}`} aria-current={name === title ? "page" : undefined}>
              {name}
            </a>
          ))}
        </nav>
        <div class="account">
          <span>
            {cluster.user} <small>{cluster.role}</small>
          </span>
          <button onClick={toggleTheme}>Theme</button>
          {cluster.clusterUser && <button onClick={() => ask(changePassword())}>Password</button>}
          <button onClick={() => void post("/ashlar/logout")}>Sign out</button>
        </div>
      </aside>
      <main class={error && "stale"}>
        <header class="row">
          <h1>{title}</h1>
          <span class="actions" role="status">
            {cluster.name} <Badge state={health} />
          </span>
        </header>
        <Alert message={error && `${error.message}. The data below is out of date.`} />
        <Page cluster={cluster} history={history} id={id} />
        {dialog}
      </main>
    </div>
  );
}

function App() {
  const { data, error } = usePoll<Overview>("/ashlar/overview", 1000);
  const signedOut = error?.status === 401;
  const temporaryPassword = error?.status === 403;
  if (data && !signedOut && !temporaryPassword) return <Console cluster={data} error={error} />;
  return (
    <main class="login card">
      {brand()}
      {signedOut ? (
        <Form verb="Sign in" submit={(values) => post("/ashlar/login", values)}>
          <Field label="User name" name="username" autocomplete="username" autofocus />
          <Field label="Password" name="password" type="password" autocomplete="current-password" />
        </Form>
      ) : (
        <p role="status">{error?.message ?? "Connecting…"}</p>
      )}
      {temporaryPassword && <Form {...changePassword()} />}
      {temporaryPassword && <button onClick={() => void post("/ashlar/logout")}>Sign out</button>}
    </main>
  );
}

applyTheme();
render(<App />, document.body);

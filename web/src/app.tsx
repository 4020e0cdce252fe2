// The page's entry point: the login, the frame around all views, and the choice of a view by the address.
//
// The page is never blank. Without a login, a connection or a leader, and if a view throws, it says so.
// SPDX-License-Identifier: Apache-2.0
import { render } from "preact";
import { useErrorBoundary, useLayoutEffect, useRef } from "preact/hooks";
import { logIn, logOut, messageOf, session } from "./api/client";
import { cluster, watch } from "./api/cluster";
import { useAbortable } from "./api/hooks";
import { redraw, useRedraws } from "./api/redraw";
import { Badge, Command, Empty, Failure, href, Missing, type Children } from "./parts/basics";
import "./style/base.css";
import "./style/layout.css";
import "./style/pictures.css";
import { Backups } from "./views/backups";
import { DeployView, forgetDrafts } from "./views/deploy";
import { Drivers } from "./views/drivers";
import { Events } from "./views/events";
import { Nodes, NodeView } from "./views/nodes";
import { Overview, problemCount } from "./views/overview";
import { Secrets } from "./views/secrets";
import { Services, ServiceView } from "./views/services";
import { Stacks, StackView } from "./views/stacks";
import { TaskView } from "./views/task";
import { Volumes } from "./views/volumes";

const SECTIONS = ["", "services", "stacks", "nodes", "volumes", "backups", "secrets", "drivers", "events"];
const STACK_SECTIONS = ["", "services", "stacks", "nodes", "volumes", "secrets", "events"]; // for a user of some stacks

/** The parts of #/SECTION/NAME/TAB. Unlike decodeURIComponent, this accepts a broken escape. */
function address() {
  const decode = (part: string) => new URLSearchParams(`part=${part}`).get("part")!;
  const [, section = "", name = "", tab, at] = location.hash.split("/").map(decode);
  return { section, name, tab: tab || "summary", at: Number(at) || undefined };
}

function View({ section, name, tab, at }: ReturnType<typeof address>) {
  if (session.login?.Stacks && SECTIONS.includes(section) && !STACK_SECTIONS.includes(section))
    return <Empty>This view is about the whole cluster, and your login is for some stacks.</Empty>;
  switch (section) {
    case "":
      return <Overview />;
    case "services":
      return name ? <ServiceView name={name} tab={tab} at={at} /> : <Services />;
    case "tasks":
      return <TaskView id={name} tab={tab} />;
    case "stacks":
      return name ? <StackView name={name} /> : <Stacks />;
    case "deploy":
      return <DeployView stack={name} />;
    case "nodes":
      return name ? <NodeView id={name} tab={tab} /> : <Nodes />;
    case "volumes":
      return <Volumes />;
    case "backups":
      return <Backups />;
    case "secrets":
      return <Secrets />;
    case "drivers":
      return <Drivers />;
    case "events":
      return <Events />;
    default:
      return <Missing what={`view ${section}`} />;
  }
}

/** Holds one view. It takes the focus, so that the keyboard starts at the view's top. */
function Main({ children }: Children) {
  const [error, retry] = useErrorBoundary(reportError.bind(window));
  const main = useRef<HTMLElement>(null);
  useLayoutEffect(() => {
    main.current!.focus();
    scrollTo(0, 0);
  }, []);
  return (
    <main ref={main} tabindex={-1} class={cluster.lost && "stale"}>
      {error ? (
        <Failure error={`this view has failed: ${messageOf(error)}`}>
          <button onClick={retry}>Try again</button>
        </Failure>
      ) : (
        children
      )}
    </main>
  );
}

function Frame({ user, role }: { user: string; role: string }) {
  useAbortable(watch, []);
  const place = address();
  const { lost, resets, status } = cluster;
  const alarm = lost ? "(offline) " : problemCount() ? `(${problemCount()}) ` : "";
  const title = `${alarm}${place.name || place.section || "overview"} · skep`;
  useLayoutEffect(() => {
    document.title = title;
    return () => void (document.title = "skep");
  }, [title]);
  return (
    <>
      <header class="top">
        <a class="brand" href="#/">
          <img src="/ui/icon.svg" alt="" />
          skep
        </a>
        <nav aria-label="Views">
          {(session.login?.Stacks ? STACK_SECTIONS : SECTIONS).map((section) => (
            <a
              href={href(section)}
              aria-current={section === (place.section === "deploy" ? "stacks" : place.section) && "page"}
            >
              {section || "overview"}
            </a>
          ))}
        </nav>
        <div class="about">
          {lost ? <Badge tone="critical" text="offline" /> : resets > 0 && <Badge tone="ok" text="live" />}
          <span title={user}>{role}</span>
          <button class="quiet" onClick={() => logOut().then(forgetDrafts)}>
            Log out
          </button>
        </div>
      </header>
      <div class="banner">
        <Failure error={session.notice}>You are still logged in as before.</Failure>
        <Failure error={lost && `no connection: ${lost}`}>
          The page keeps trying. If this lasts, check that skepd runs, or run <code>skep ui</code> on another manager.
        </Failure>
        {!lost && resets > 0 && !status.Leader && (
          <Failure error="this manager has no leader">
            Nothing can change until most managers reach each other. Start those that are down.
          </Failure>
        )}
      </div>
      <Main key={href(place.section, place.name)}>
        {resets > 0 ? <View {...place} /> : <p class="loading">Connecting…</p>}
      </Main>
    </>
  );
}

function App() {
  useRedraws();
  const { login, notice } = session;
  if (login) return <Frame key={login.Token} user={login.User} role={login.Role} />;
  return (
    <main class="login">
      <img src="/ui/icon.svg" alt="" />
      <h1>Log in with a link.</h1>
      <Failure error={notice} />
      <p class="muted">Run this on a manager, and open the link that it prints. Each link works once.</p>
      <Command text="skep ui" />
    </main>
  );
}

addEventListener("hashchange", () => logIn().then(redraw));
addEventListener("keydown", (event) => {
  const search = document.querySelector<HTMLElement>("input[type=search]");
  if (event.key !== "/" || !search || event.target instanceof HTMLInputElement) return;
  event.preventDefault();
  search.focus();
});
await logIn().catch((error) => (session.notice = messageOf(error))); // a browser may forbid sessionStorage
document.body.replaceChildren();
render(<App />, document.body);

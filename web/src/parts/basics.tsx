// The small elements that all views are made of.
// SPDX-License-Identifier: Apache-2.0
import type { ComponentChildren } from "preact";
import { useRef, useState } from "preact/hooks";
import { refusal } from "../api/client";
import { cluster } from "../api/cluster";
import type { Answer } from "../api/hooks";
import type { Labels, Service } from "../api/types";
import { ago, moment, printable, prose, sentence } from "../format";
import { colourOf, nodeName, type State } from "../model";

export type Children = { children?: ComponentChildren };

/** The address of a view. It is always a fragment, whatever a name holds. */
export const href = (...parts: string[]) => `#/${parts.map(encodeURIComponent).join("/")}`;

/** A state as a dot and a word. */
export const Badge = ({ tone, text }: State) => <span class={`badge ${tone}`}>{text}</span>;

/** How long ago that was. Pointing at it tells the time. */
export const Age = ({ time }: { time: string }) => <time title={moment(time)}>{ago(time)}</time>;

/** A service's name, with the colour of its tasks. */
export const ServiceLink = ({ service }: { service: Service }) => (
  <a class="service" style={colourOf(service.ID)} href={href("services", service.Name)}>
    {service.Name}
  </a>
);

/** The services of these names, with commas between. Data outlives its service. */
export function ServiceNames({ names }: { names: string[] }) {
  const present = new Set([...cluster.services.values()].map(({ Name }) => Name));
  const link = (name: string) =>
    present.has(name) ? <a href={href("services", name)}>{printable(name)}</a> : `${printable(name)} (removed)`;
  return <>{names.map((name, index) => [index > 0 && ", ", link(name)])}</>;
}

/** Nodes are addressed by id, since two can have the same name. */
export const NodeLink = ({ id }: { id?: string }) => (id ? <a href={href("nodes", id)}>{nodeName(id)}</a> : null);

/** The top of a view. Its children are the view's controls. */
export const Heading = ({ title, about, children }: { title: string; about?: ComponentChildren } & Children) => (
  <header class="heading">
    <div>
      <h1>{printable(title)}</h1>
      <p class="about">{about}</p>
    </div>
    <div class="controls">{children}</div>
  </header>
);

/** A titled part of a view. */
export const Section = ({ title, children }: { title: ComponentChildren } & Children) => (
  <section>
    <h2>{title}</h2>
    {children}
  </section>
);

type TabsProps = { base: string[]; current: string; views: Record<string, ComponentChildren> };

/** Tabs for the views below the address `base`. A terminal stays open while it is hidden. */
export function Tabs({ base, current, views }: TabsProps) {
  const hasTerminal = useRef(false);
  hasTerminal.current ||= current === "terminal";
  const offered = Object.keys(views).filter((name) => name !== "terminal" || !refusal("deploy"));
  return (
    <>
      <nav class="tabs" aria-label="Details">
        {offered.map((name) => (
          <a href={href(...base, name)} aria-current={name === current && "page"}>
            {name}
          </a>
        ))}
      </nav>
      {Object.hasOwn(views, current) ? current !== "terminal" && views[current] : <Missing what={`view ${current}`} />}
      <div key="terminal" hidden={current !== "terminal"}>
        {hasTerminal.current && views.terminal}
      </div>
    </>
  );
}

/** A command for a shell, to copy. */
export function Command({ text }: { text: string }) {
  const [last, setLast] = useState({ text: "", outcome: "" });
  const report = (outcome: string) => () => setLast({ text, outcome });
  const copy = () => navigator.clipboard.writeText(text).then(report("Copied"), report("Can't copy"));
  return (
    <div class="command">
      <code>{text}</code>
      <button type="button" class="quiet" onClick={copy}>
        {last.text === text ? last.outcome : "Copy"}
      </button>
    </div>
  );
}

/** Says that there is nothing, and what to do next. */
export const Empty = ({ command, children }: { command?: string } & Children) => (
  <div class="empty">
    <p>{children}</p>
    {command && <Command text={command} />}
  </div>
);

/** Shown instead of tasks if the cluster has too many tasks to list. */
export const TooManyTasks = ({ command }: { command: string }) => (
  <Empty command={command}>
    The page shows no single tasks in a cluster with more than {cluster.status.TasksOver}. Use the command line.
  </Empty>
);

/** For an address that names nothing. */
export const Missing = ({ what }: { what: string }) => (
  <Empty>
    There is no {printable(what)}. See the <a href="#/">overview</a>, or the <a href="#/events">events</a> for what was
    removed.
  </Empty>
);

/** Words of the API. It quotes commands in backticks. */
export const Prose = ({ text }: { text: string }) => (
  <>
    {prose(text)
      .split(/`([^`]+)`/)
      .map((part, index) => (index % 2 ? <code>{part}</code> : part))}
  </>
);

/** The same as a sentence. */
export const Message = ({ text }: { text: string }) => <Prose text={sentence(text)} />;

/** Nothing without an error. */
export const Failure = ({ error, children }: { error?: string } & Children) =>
  error ? (
    <p class="notice" role="alert">
      <Message text={error} /> {children}
    </p>
  ) : null;

/** Renders an answer, or says why there is none. */
export const Loaded = <T,>({ answer, children }: { answer: Answer<T>; children: (data: T) => ComponentChildren }) => (
  <>
    <Failure error={answer.error}>The page keeps trying.</Failure>
    {answer.data ? children(answer.data) : !answer.error && <p class="loading">Loading…</p>}
  </>
);

/** Names and values. Empty values are left out. */
export const Facts = ({ facts }: { facts: Record<string, string | undefined> }) => (
  <dl class="card facts">
    {Object.entries(facts).map(
      ([name, value]) =>
        value && (
          <>
            <dt>{name}</dt>
            <dd>{printable(value)}</dd>
          </>
        ),
    )}
  </dl>
);

/** Labels as a value for `Facts`. */
export const labelLines = (labels?: Labels) =>
  Object.entries(labels ?? {})
    .map((pair) => pair.join("="))
    .join("\n");

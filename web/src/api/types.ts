// What the API answers, as far as the page reads it. First the short rows of /skep/v1/watch, then Docker's objects.
// SPDX-License-Identifier: Apache-2.0

export type Level = "ok" | "warning" | "critical";
export type Labels = Record<string, string>;

export interface Node {
  ID: string;
  Name: string;
  Role: "manager" | "worker";
  State: "ready" | "down" | "unknown" | "disconnected";
  Availability: "active" | "pause" | "drain";
  Address: string;
  NanoCPUs: number;
  MemoryBytes: number;
  Reachability?: string;
  Version: number;
}

export interface Service {
  ID: string;
  Name: string;
  Stack?: string;
  Image: string;
  Mode: "replicated" | "global" | "replicated-job" | "global-job";
  Desired: number;
  Running: number;
  Completed?: number;
  /** Its stack is stopped. */
  Stopped?: true;
  Schedule?: { Text: string; Idle: boolean; Failed: boolean; Last?: string; Next?: string };
  SpecVersion: number;
  Ports?: string[];
  Update?: { State: string; Stage: string; Message: string };
}

export interface Task {
  ID: string;
  Service: string;
  Slot?: number;
  Node?: string;
  State: string;
  Desired: string;
  Outdated?: true;
  /** Of an outdated task. The others have their service's. */
  Image?: string;
  Since: string;
  Error?: string;
}

export interface Revision {
  ID: string;
  Stack: string;
  Revision: number;
  RollbackTo: number;
  Outcome: "" | "running" | "good" | "failed" | "rolled back" | "superseded";
  /** The service that has made the deploy fail. */
  Culprit: string;
  Version: number;
}

export interface Problem {
  Level: Level;
  Check: string;
  Kind: "service" | "node" | "volume" | "cluster" | "receiver" | "address";
  ID?: string;
  Name?: string;
  What: string;
  Why?: string;
  /** The task whose logs tell more. */
  Task?: string;
  /** Tells the problems of one check and subject apart. */
  Topic?: string;
  /** A command that mends it, or tells more. */
  Command?: string;
  /** What mends a service. A rollback is that of its stack if there is a `Stack`. */
  Cure?: { Action: "activate" | "promote" | "rollback" | "run"; Node?: string; Stack?: string; To?: number };
}

export interface Status {
  Level: Level;
  Leader?: string;
  /** Set to the limit if the cluster has more tasks than that. The page then gets no tasks. */
  TasksOver?: number;
  Checks: { Name: string; Level: Level; Summary: string; Problems: number }[];
  /** Only the worst problems. `Checks` counts all problems. */
  Problems: Problem[];
}

export interface TaskSpec {
  ContainerSpec: {
    Image: string;
    Command?: string[];
    Env?: string[];
    Args?: string[];
    Healthcheck?: { Test?: string[] };
    Mounts?: { Type: string; Source?: string; Target: string }[];
    Secrets?: { SecretName: string }[];
    Configs?: { ConfigName: string }[];
  };
  Networks?: { Target: string }[];
  Placement?: { Constraints?: string[]; Platforms?: { Architecture: string; OS: string }[] };
  Resources?: Partial<Record<"Limits" | "Reservations", { NanoCPUs?: number; MemoryBytes?: number }>>;
  ForceUpdate?: number;
}

export interface ServiceSpec {
  Name: string;
  Labels?: Labels;
  TaskTemplate: TaskSpec;
  Mode: { Replicated?: { Replicas: number } };
  UpdateConfig?: { Parallelism?: number; Order?: string };
}

export interface NodeSpec {
  Labels?: Labels;
  Availability: Node["Availability"];
}

/** An object of the cluster's store, as `inspect` gives it. */
export interface Inspected<Spec> {
  ID: string;
  Version: { Index: number };
  CreatedAt: string;
  Spec: Spec;
  PreviousSpec?: Spec;
}

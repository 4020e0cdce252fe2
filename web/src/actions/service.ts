// What can be done to a service. An update sends back the whole inspected spec, so fields that the page doesn't know
// stay as they are. The manager keeps the registry's login.
// SPDX-License-Identifier: Apache-2.0
import { call, messageOf } from "../api/client";
import type { Service, ServiceSpec, TaskSpec } from "../api/types";
import { count, imageName, shell } from "../format";
import { isJob } from "../model";
import type { Action } from "./dialog";

type Maker = (service: Service) => Action<ServiceSpec>;
type Distribution = { Descriptor: { digest: string }; Platforms?: { architecture: string; os: string }[] };

/** An image couldn't be looked up in its registry. The error's `cause` is the image's name. */
class LookupError extends Error {}

const command = (...words: string[]) => shell("skep", "service", ...words);

async function update({ ID }: Service, version: number, spec: ServiceSpec, query = ""): Promise<string[]> {
  const path = `/services/${ID}/update?version=${version}${query}`;
  return (await call<{ Warnings?: string[] }>("POST", path, spec)).Warnings ?? [];
}

/** Pins the image to its digest and platforms, as the command does. */
async function pinImage(template: TaskSpec) {
  const container = template.ContainerSpec;
  const found = await call<Distribution>("GET", `/distribution/${encodeURIComponent(container.Image)}/json`);
  if (!container.Image.includes("@")) container.Image += `@${found.Descriptor.digest}`;
  // Nodes call "arm" by other names, such as "armv7l".
  const Platforms = found.Platforms?.map(({ architecture, os }) => ({
    Architecture: architecture === "arm" ? "" : architecture,
    OS: os,
  }));
  if (Platforms?.length) template.Placement = { ...template.Placement, Platforms };
}

function replacement(service: Service, { UpdateConfig }: ServiceSpec): string {
  if (service.Schedule) return "this applies to the job's next run";
  if (isJob(service)) return "this runs the job again";
  const parallelism = UpdateConfig ? UpdateConfig.Parallelism : 1;
  return `this replaces ${count(service.Desired, "task")}, ${parallelism ? `${parallelism} at a time` : "all at once"}`;
}

const scale: Maker = (service) => ({
  verb: "Scale",
  field: { label: "Replicas", initial: String(service.Desired), type: "number" },
  plan({ Spec }, value) {
    if (!/^\d{1,9}$/.test(value)) return "enter a whole number, 0 or more";
    const Replicas = Number(value);
    const added = Replicas - Spec.Mode.Replicated!.Replicas;
    if (added === 0) return "that is the present number. Enter another one";
    const after = { ...Spec, Mode: { Replicated: { Replicas } } };
    return {
      after,
      effect: `this ${added > 0 ? "starts" : "stops"} ${count(Math.abs(added), "task")}`,
      command: command("scale", `${service.Name}=${Replicas}`),
      run: (version) => update(service, version, after),
    };
  },
});

const changeImage: Maker = (service) => ({
  verb: "Change image",
  field: { label: "Image", initial: imageName(service.Image), type: "text" },
  plan({ Spec }, image) {
    if (!/^\w[\w.:/@-]*$/.test(image)) return "enter an image, such as nginx:1.27";
    const after = structuredClone(Spec);
    after.TaskTemplate.ContainerSpec.Image = /:[^/]*$/.test(image) ? image : `${image}:latest`;
    return {
      after,
      effect:
        (image === imageName(service.Image) ? "if the tag names another image by now, " : "") +
        replacement(service, Spec),
      command: command("update", "--image", image, service.Name),
      async run(version, lastError) {
        // The page has no login for registries, so a private image fails just as a typo does.
        await pinImage(after.TaskTemplate).catch((error) => {
          if (lastError instanceof LookupError && lastError.cause === image) return;
          const reason = `the image ${image} can't be looked up: ${messageOf(error)}`;
          throw new LookupError(`${reason}. Confirm again to use it anyway`, { cause: image });
        });
        return update(service, version, after);
      },
    };
  },
});

const restart: Maker = (service) => ({
  verb: "Restart",
  plan({ Spec }) {
    const after = structuredClone(Spec);
    after.TaskTemplate.ForceUpdate = (Spec.TaskTemplate.ForceUpdate ?? 0) + 1;
    return {
      after,
      effect: replacement(service, Spec),
      command: command("update", "--force", service.Name),
      run: (version) => update(service, version, after),
    };
  },
});

export const runNow: Maker = (service) => ({
  verb: "Run now",
  plan: () => ({
    effect: "this runs the job once, in addition to its schedule",
    command: command("run", service.Name),
    run: async () => void (await call("POST", `/skep/v1/services/${service.ID}/run`)),
  }),
});

export const rollBack: Maker = (service) => ({
  verb: "Roll back",
  plan({ Spec, PreviousSpec }) {
    if (!PreviousSpec) return "there is no earlier version to go back to";
    return {
      after: PreviousSpec,
      effect: "this undoes the last change",
      command: command("rollback", service.Name),
      run: (version) => update(service, version, Spec, "&rollback=previous"),
    };
  },
});

export const promote: Maker = (service) => ({
  verb: "Promote",
  plan: ({ Spec, PreviousSpec }) => ({
    before: PreviousSpec,
    after: Spec,
    effect: "this gives the canary's version to all other replicas",
    command: command("promote", service.Name),
    run: async () => void (await call("POST", `/skep/v1/services/${service.ID}/promote`)),
  }),
});

const remove: Maker = (service) => ({
  verb: "Remove",
  destroys: true,
  plan: () => ({
    effect: `this stops ${count(service.Running, "task")}, and removes the service and its logs for good. Named volumes stay`,
    command: command("rm", service.Name),
    async run() {
      await call("DELETE", `/services/${service.ID}`);
      location.hash = "#/services";
    },
  }),
});

/** The object of a service's actions. */
export const serviceTarget = ({ ID, Name }: Service) =>
  ({ name: Name, path: `/services/${ID}`, role: Name.startsWith("skep-system") ? "admin" : "deploy" }) as const;

/** The actions that the service's mode and state allow. */
export function serviceActions(service: Service): Action<ServiceSpec>[] {
  const makers = service.Schedule ? [runNow, changeImage, remove] : [changeImage, restart, rollBack, remove];
  if (service.Mode === "replicated") makers.unshift(scale);
  if (service.Update?.Stage === "awaits_promotion") makers.unshift(promote);
  return makers.map((make) => make(service));
}

// The names that the HTTPS proxy serves: where each leads, who may reach it, when its certificate expires, and what is wrong with it.
// SPDX-License-Identifier: Apache-2.0
import { cluster } from "../api/cluster";
import { useGet } from "../api/hooks";
import type { Service } from "../api/types";
import { ago, byName, fromNow, moment, printable } from "../format";
import { Badge, Failure, href, Message, Section } from "./basics";
import { Table } from "./lists";

const TONES = { pending: "busy", valid: "ok", expired: "critical", unused: "idle" } as const;
const ISSUERS: Record<string, string> = { acme: "ACME", private: "private CA", imported: "imported" };

interface HttpsName {
  Name: string;
  Routes: { Path: string; Service: string; Port: number }[];
  Access: { Path: string; Allow: string[]; Password: boolean; Login: string }[];
  Issuer: string;
  ExpiresAt: string | null;
  State: keyof typeof TONES;
  Problem: string;
}

const Visitors = ({ Access }: HttpsName) =>
  Access.map(({ Path, Allow, Password, Login }) => {
    const checks = [Allow.length > 3 ? `${Allow.length} ranges` : Allow.join(", "), Password && "password", Login && `login at ${Login}`];
    return (
      <div title={Allow.join(", ")}>
        {Path && <code>{printable(Path)}</code>} {printable(checks.filter(Boolean).join(" and ") || "everybody")}
      </div>
    );
  });

const Certificate = ({ State, Problem, ExpiresAt, Issuer }: HttpsName) => (
  <>
    <Badge tone={Problem && State !== "expired" ? "warning" : TONES[State]} text={State} />{" "}
    {ExpiresAt && (
      <small>
        <time title={moment(ExpiresAt)}>{State === "expired" ? ago(ExpiresAt) : `expires ${fromNow(ExpiresAt)}`}</time>,{" "}
        {ISSUERS[Issuer]}
      </small>
    )}
    <div>{Problem && <Message text={Problem} />}</div>
  </>
);

/** The names that lead to these services, beginning with those with a problem. Renders nothing if there are none. */
export function HttpsNames({ services }: { services: Service[] }) {
  const { data, error } = useGet<{ Names: HttpsName[] }>("/skep/v1/https", {
    // A new certificate is a new secret, and a name's problem is also the cluster's.
    version: JSON.stringify([cluster.listsVersion, cluster.status.Problems.filter(({ Check }) => Check === "https")]),
    poll: true,
  });
  const wanted = new Set(services.map(({ Name }) => Name));
  const names = (data?.Names ?? []).filter(({ Routes }) => Routes.some(({ Service }) => wanted.has(Service)));
  if (names.length === 0 && (!error || !cluster.status.Leader || cluster.lost)) return null; // the banner says why
  return (
    <Section title="HTTPS">
      <Failure error={error} />
      <Table
        rows={byName(names).sort((a, b) => Number(!a.Problem) - Number(!b.Problem))}
        id={({ Name }) => Name}
        step={10}
        empty={null}
        columns={{
          Name: ({ Name }) => printable(Name),
          "Leads to": ({ Routes }) =>
            Routes.map(({ Path, Service, Port }) => (
              <div>
                <a href={href("services", Service)}>{Service}</a> <code>{printable(`:${Port}${Path}`)}</code>
              </div>
            )),
          Access: Visitors,
          Certificate,
        }}
      />
    </Section>
  );
}

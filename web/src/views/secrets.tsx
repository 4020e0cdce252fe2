// The names of secrets. The API never gives out their values.
// SPDX-License-Identifier: Apache-2.0
import { refusal, session } from "../api/client";
import { cluster } from "../api/cluster";
import { useGet } from "../api/hooks";
import type { Inspected, Labels } from "../api/types";
import { naturally, printable } from "../format";
import { Age, Empty, Heading, labelLines, Loaded } from "../parts/basics";
import { Table } from "../parts/lists";

/** The view at #/secrets. */
export const Secrets = () => (
  <>
    <Heading title="Secrets" about="Names only. A value goes to the tasks that use it, and never to this page." />
    <Loaded
      answer={useGet<Inspected<{ Name: string; Labels?: Labels }>[]>("/secrets", { version: cluster.listsVersion })}
    >
      {(secrets) => (
        <Table
          rows={[...secrets].sort((a, b) => naturally(a.Spec.Name, b.Spec.Name))}
          id={(secret) => secret.ID}
          empty={
            refusal("deploy") || session.login?.Stacks ? (
              <Empty>There are no secrets yet. A stack's file can declare some.</Empty>
            ) : (
              <Empty command="skep secret create db_password password.txt">
                There are no secrets yet. Make one from a file.
              </Empty>
            )
          }
          columns={{
            Secret: (secret) => secret.Spec.Name,
            Created: (secret) => <Age time={secret.CreatedAt} />,
            Labels: (secret) => <code>{printable(labelLines(secret.Spec.Labels))}</code>,
          }}
        />
      )}
    </Loaded>
  </>
);

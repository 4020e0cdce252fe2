// The dialog before a backup that is made now. The manager ends the backup if its client leaves, so the dialog
// stays open until the outcome has come.
// SPDX-License-Identifier: Apache-2.0
import { useState } from "preact/hooks";
import { call, messageOf, refusal } from "../api/client";
import { frameReader, stream } from "../api/stream";
import { printable } from "../format";
import { Confirm } from "./dialog";

const [PROGRESS_CHANNEL, ERROR_CHANNEL] = [2, 3];

async function backUp(showProgress: (line: string) => void) {
  // A repository that is a folder can be written only by its node.
  const { FolderNode } = await call<{ FolderNode?: string }>("GET", "/skep/v1/backups");
  let failure = "";
  let hasReport = false;
  function take(text: string, channel: number) {
    if (channel === PROGRESS_CHANNEL) showProgress(text.trim().split("\n").at(-1)!.replace(/^~/, ""));
    else if (channel === ERROR_CHANNEL) failure = text;
    else hasReport = true;
  }
  await stream(`${FolderNode ? `/skep/v1/nodes/${FolderNode}/engine` : ""}/skep/v1/backups/jobs`, {
    signal: new AbortController().signal,
    body: { Action: "run" },
    open: () => frameReader(take),
  }).catch((error) => (failure ||= messageOf(error))); // the manager breaks the connection after its own error
  if (!hasReport) throw new Error(failure || "the backup has ended without a result");
}

/** A button that backs the whole cluster up. */
export function BackUpNow() {
  const [progress, setProgress] = useState<string>(); // absent while the dialog is closed
  return (
    <>
      <button class={refusal("admin") && "muted"} onClick={() => setProgress("")}>
        Back up now
      </button>
      {progress !== undefined && (
        <Confirm
          verb="Back up now"
          name="the cluster"
          role="admin"
          command="skep backup run"
          send={() => backUp(setProgress)}
          onClose={() => setProgress(undefined)}
        >
          <p>This makes a backup as the schedule does, with the same pauses. Closing this tab ends it.</p>
          {progress && <p class="muted">{printable(progress)}</p>}
        </Confirm>
      )}
    </>
  );
}

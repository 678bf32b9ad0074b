// Asks the server for its state once a second while the page is visible. Each answer sends the
// event "sample" to the window.

import {call} from "./api.js";

const historyLength = 5 * 60 * 1000;

// samples contains the answers of the last five minutes, oldest first. A restart empties it.
export const samples = [];

export const mayEdit = () => !samples.at(-1)?.readOnly;

export async function poll() {
  await sample();
  setTimeout(poll, 1000);
}

async function sample() {
  if (document.hidden) return;
  const answer = await call("overview", {}, {timeout: 8000}).catch(() => null);
  document.getElementById("offline").hidden = answer !== null;
  if (answer === null) return;
  const now = answer.metrics.uptime;
  if (now < samples.at(-1)?.metrics.uptime) samples.length = 0;
  samples.push({...answer, at: Date.now()});
  while (now - samples[0].metrics.uptime > historyLength) samples.shift();
  dispatchEvent(new Event("sample"));
}

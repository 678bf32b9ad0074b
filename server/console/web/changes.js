// The page with the latest changes. It follows them only while it is visible.

import {stream} from "./api.js";
import {badge, button, code, fill, h, link, muted, searchField, searchForm, table} from "./dom.js";
import {decode, fromBase64, keyName, time, toBase64, utf8} from "./format.js";
import {listBox, problem, stale} from "./panel.js";
import {readable} from "./urlname.js";

const maxRows = 200;
const tones = {created: "good", deleted: "bad"};

export function changesPage(signal) {
  const list = listBox();
  const prefix = searchField("");
  const source = h(
    "select",
    {"aria-label": "Source", onchange: () => (location.hash = `changes/${source.value}`)},
    h("option", {value: "znode"}, "Znodes"),
    h("option", {value: "etcd"}, "etcd keys"),
  );
  let running;
  let paused = false;

  const restart = pause => {
    paused = pause;
    fill(toggle, paused ? "Resume" : "Pause");
    running?.abort();
    running = new AbortController();
    if (!paused && !document.hidden) follow(list, source.value, prefix.value, running.signal);
  };
  const toggle = button("Pause", () => restart(!paused));
  signal.addEventListener("abort", () => running?.abort());
  document.addEventListener("visibilitychange", () => restart(paused), {signal});
  list.addEventListener("focusin", event => event.target.matches("a") && restart(true));
  const select = item => {
    source.value = item === "etcd" ? "etcd" : "znode";
    prefix.placeholder = prefix.ariaLabel = item === "etcd" ? "Key prefix" : "Path of a subtree";
    restart(false);
  };
  const form = searchForm("Show", () => restart(false), source, prefix);
  form.append(toggle);
  return {element: h("section.card.stack", {}, form, list), select};
}

// withoutRepeats keeps the first change of each kind and name, so that a busy znode or key does not
// fill the list.
function withoutRepeats(changes) {
  const seen = new Set();
  return changes.filter(c => !seen.has(c.kind + c.name) && seen.add(c.kind + c.name));
}

async function follow(list, source, prefix, signal) {
  const again = () => follow(list, source, prefix, signal);
  const etcd = source === "etcd";
  const name = c =>
    etcd
      ? link("etcd", c.name, keyName(c.name))
      : link("znodes", decode(fromBase64(c.name)), readable(keyName(c.name)));
  const row = c => [badge(c.kind, tones[c.kind]), name(c), time(c.time), code(c.at)];
  const headings = ["Change", etcd ? "Key" : "Path", "Time", etcd ? "Revision" : "Zxid"];
  let rows = [];
  fill(list, muted("Waiting for changes…"));
  try {
    for await (const {changes} of stream(
      `${source}/changes`,
      {prefix: toBase64(utf8(prefix))},
      signal,
    )) {
      if (!changes) continue;
      rows = withoutRepeats([...changes.reverse(), ...rows]).slice(0, maxRows);
      fill(list, table(headings, rows.map(row)));
    }
  } catch (error) {
    if (signal.aborted) return;
    if (rows.length === 0) fill(list);
    else list.prepend(h("div.stale", {}, stale(Date.now(), again)));
    list.prepend(problem(error));
  }
}

// Shows the page that the URL names: #PAGE or #PAGE/ITEM.

import "./account.js";
import {changesPage} from "./changes.js";
import {fill, h, markCurrent, update} from "./dom.js";
import {eventsPage} from "./events.js";
import {keysPage} from "./keys.js";
import {outageBanner} from "./outage.js";
import {overviewPage} from "./overview.js";
import {problem} from "./panel.js";
import {poll, samples} from "./samples.js";
import {otherServers} from "./servers.js";
import {sessionsPage} from "./sessions.js";
import {trafficPage} from "./traffic.js";
import {znodesPage} from "./znodes.js";

// A page gets a signal for its end. It returns its element, and select(item) if it has items.
const pages = new Map(
  Object.entries({
    overview: overviewPage,
    traffic: trafficPage,
    events: eventsPage,
    znodes: znodesPage,
    etcd: keysPage,
    sessions: sessionsPage,
    changes: changesPage,
  }),
);
const main = document.querySelector("main");
let current;
let accountChanged = false;

async function openPage(name, signal) {
  try {
    return await pages.get(name)(signal);
  } catch (error) {
    return {element: h("div.card", {}, problem(error))};
  }
}

async function route(reopen) {
  const [, wanted, item] = /^#?([^/]*)\/?(.*)/.exec(location.hash);
  const name = pages.has(wanted) ? wanted : "overview";
  const stays = name === current?.name;
  const searches = reopen && stays ? searchFields().map(field => field.value) : [];
  if (reopen || !stays) {
    current?.end.abort(stays ? "reopen" : undefined);
    const end = new AbortController();
    current = {name, end, page: openPage(name, end.signal)};
    markCurrent(document.querySelector("nav"), `#${name}`);
    fill(main);
    if (!stays) fill(document.getElementById("result"));
  }
  const {end, page} = current;
  const {element, select} = await page;
  if (end.signal.aborted) return;
  if (!element.isConnected) fill(main, element);
  select?.(decodeItem(item));
  for (const [i, field] of searchFields().entries()) {
    if (!searches[i]) continue;
    field.value = searches[i];
    field.form?.requestSubmit();
  }
}

const searchFields = () => [...main.querySelectorAll("[type=search]")];

// reopenForAccount waits for the dialogs, because their actions belong to the page that is open.
function reopenForAccount() {
  if (!accountChanged || document.querySelector("dialog")) return;
  accountChanged = false;
  route(true);
  main.focus({preventScroll: true});
}

function decodeItem(item) {
  try {
    return decodeURIComponent(item);
  } catch {
    return item; // it contains a percent sign that the user has typed
  }
}

function drawOtherServers() {
  for (const list of document.querySelectorAll(".others")) update(list, otherServers());
}

document.querySelector("nav").addEventListener("click", ({target}) => {
  if (target.hash === location.hash) route(true);
});
addEventListener("hashchange", () => {
  route(false);
  drawOtherServers();
});
addEventListener("account", () => {
  accountChanged = true;
  reopenForAccount();
});
addEventListener("dialogclosed", reopenForAccount);
addEventListener("sample", () => {
  const self = samples.at(-1).members.find(m => m.self);
  const name = !self
    ? "not a member"
    : self.role === "standalone"
      ? self.role
      : `server ${self.id} · ${self.role}`;
  fill(document.getElementById("server"), name);
  drawOtherServers();
  const banner = document.getElementById("outage");
  const {outage} = samples.at(-1);
  update(banner, outageBanner(samples.at(-1)));
  if (self?.zxid && main.querySelector(".not-serving")) route(true);
  document.title = `${outage ? "Outage" : "zebu"} · ${name}`;
});
addEventListener("keydown", event => {
  if (event.key !== "/" || event.target.closest("input, dialog")) return;
  event.preventDefault();
  main.querySelector("input")?.focus();
});
route(true);
poll();

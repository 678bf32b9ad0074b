// The timeline of the events of all servers.

import {call} from "./api.js";
import {badge, h, muted, table, update} from "./dom.js";
import {oneLine, time} from "./format.js";
import {problem, repeat} from "./panel.js";
import {notes, serverLink} from "./servers.js";

const interval = 2000;

// recent contains the events of the last minutes while the overview is shown, newest first. Their
// property "at" is the time on the clock of the browser.
export let recent = [];

function eventsTable(events, more) {
  const withServers = events.some(e => e.server);
  const row = e => [
    h("span.nowrap", {}, time(e.time)),
    badge(e.kind, e.problem ? "warn" : "muted"),
    ...(withServers ? [serverLink(e.server, e.server)] : []),
    h("p", {}, oneLine(e.text)),
  ];
  const headings = ["Time", "Kind", ...(withServers ? ["Server"] : []), "What happened"];
  return h("div", {}, table(headings, events.map(row), more));
}

// recentCard returns a card with the latest events, which stays up to date until signal.
export function recentCard(signal) {
  const card = h("section.card.stack", {id: "recent"});
  const title = h(
    "div.row",
    {},
    h("h2", {}, "Recent events"),
    h("a", {href: "#events"}, "More"),
  );
  const draw = answer => {
    recent = answer.events.map(e => ({...e, at: e.time + Date.now() - answer.now}));
    return [notes(answer.notes), eventsTable(recent.slice(0, 5), false)];
  };
  repeat(signal, interval, async () => {
    const parts = await call("events", {recent: true}).then(draw, error => [problem(error)]);
    update(card, [title.cloneNode(true), ...parts]);
  });
  return card;
}

export function eventsPage(signal) {
  const list = h("section.card.stack", {}, muted("Loading…"));
  const kind = h("select", {"aria-label": "Kind"}, h("option", {value: ""}, "All kinds"));
  const load = async () => {
    const wanted = kind.value;
    const draw = answer => {
      if (kind.length === 1) kind.append(...answer.kinds.map(k => h("option", {}, k)));
      return [notes(answer.notes), eventsTable(answer.events, answer.more)];
    };
    const parts = await call("events", {kind: wanted}).then(draw, error => [problem(error)]);
    if (kind.value === wanted) update(list, parts);
  };
  kind.addEventListener("change", load);
  repeat(signal, interval, load);
  return {element: h("div.stack", {}, h("div.row", {}, h("h1", {}, "Events"), kind), list)};
}

// The page with the busiest clients and paths of the ensemble.

import {call} from "./api.js";
import {badge, button, code, h, muted, table, update} from "./dom.js";
import {clock, count, oneLine, size} from "./format.js";
import {clientActions, limitsCard} from "./orders.js";
import {isAimedAt, problem, repeat} from "./panel.js";
import {notes, serverLink} from "./servers.js";

const orders = {load: "Load", requests: "Requests", bytes: "Bytes", events: "Watch events"};

const rate = n => (n === 0 ? "–" : n < 10 ? n.toFixed(1) : count(n));
const text = value => (value ? code(oneLine(value)) : "–");
const path = r => [text(r.path), r.path && r.api === "etcd" ? [" ", badge("etcd")] : null];
const when = r => (r.until ? `${clock(r.from)} – ${clock(r.until)}` : `since ${clock(r.from)}`);

// columns has the cell of a row for each heading.
const columns = {
  Client: r => [text(r.client), r.session && h("small.below", {}, r.session)],
  Address: r => text(r.client),
  Identity: r => text(r.identity),
  Path: path,
  Prefix: path,
  "Requests/s": r => rate(r.requests),
  "Bytes/s": r => (r.bytes ? size(r.bytes) : "–"),
  "Events/s": r => rate(r.events),
  Operation: r => oneLine(r.op ?? "–"),
  Server: r => r.servers?.map(id => [serverLink(id, id), " "]) ?? "–",
  When: when,
  "": clientActions,
};

function rowsTable(rows, first, second, past) {
  const headings = [first, second, "Requests/s", "Bytes/s", "Events/s", "Operation"];
  if (first !== "Identity" && rows.some(r => r.identity)) headings.push("Identity");
  if (rows.some(r => r.servers)) headings.push("Server");
  if (past) headings.push("When");
  headings.push("");
  return h(
    "div.rates",
    {},
    table(
      headings,
      rows.map(r => headings.map(name => columns[name](r))),
    ),
  );
}

const totals = ({requests, bytes, events}) =>
  `Now: ${count(requests)} requests, ${size(bytes)} and ${count(events)} watch events per second`;

// busiestCard returns a card with the busiest clients, which stays up to date until signal.
export function busiestCard(signal) {
  const card = h("section.card.stack", {id: "busiest"});
  const title = h("div.row", {}, h("h2", {}, "Busiest now"), h("a", {href: "#traffic"}, "More"));
  const draw = s => [notes(s.notes), rowsTable(s.busiest.slice(0, 3), "Client", "Path", false)];
  repeat(signal, 1000, async () => {
    const parts = await call("traffic", {order: "load"}).then(draw, error => [problem(error)]);
    if (!isAimedAt(card)) update(card, [title.cloneNode(true), ...parts]);
  });
  return card;
}

export function trafficPage(signal) {
  const query = {past: false, order: "load"};
  const controls = h("div.row", {});
  const lists = h("div.stack", {}, muted("Loading…"));
  let current;

  const choice = (label, key, value) => {
    const b = button(label, () => {
      query[key] = value;
      for (const other of b.parentNode.children) other.setAttribute("aria-pressed", other === b);
      start();
    });
    b.setAttribute("aria-pressed", query[key] === value);
    return b;
  };
  const start = () => {
    current?.abort();
    current = new AbortController();
    const end = AbortSignal.any([signal, current.signal]);
    const {past} = query;
    let isFirst = true;
    repeat(end, past ? 10000 : 1000, async () => {
      const parts = await call("traffic", query).then(
        s => summary(s, past),
        error => [problem(error)],
      );
      if (!end.aborted && (isFirst || !isAimedAt(lists))) update(lists, parts);
      isFirst = false;
    });
  };
  controls.append(
    h("h1", {}, "Traffic"),
    h("div.choice", {}, choice("Now", "past", false), choice("Last 10 minutes", "past", true)),
    h(
      "div.choice",
      {role: "group", "aria-label": "Sort by"},
      Object.entries(orders).map(([order, label]) => choice(label, "order", order)),
    ),
  );
  addEventListener("order", start, {signal});
  start();
  return {element: h("div.stack", {}, controls, lists)};
}

function summary(s, past) {
  const card = (title, rows, first, second) =>
    h(
      "div",
      {},
      rows.length > 0 &&
        h("section.card", {}, h("h2", {}, title), rowsTable(rows, first, second, past)),
    );
  return [
    muted(totals(s.total) + (past ? ". Each row shows its busiest five seconds." : ".")),
    notes(s.notes),
    h("div", {}, s.limits && limitsCard(s.limits)),
    card("Connections", s.clients, "Client", "Path"),
    card("Addresses", s.addresses, "Address", "Path"),
    card("Paths and keys", s.paths, "Path", "Client"),
    card("Prefixes", s.prefixes, "Prefix", "Client"),
    card("Identities", s.identities, "Identity", "Path"),
  ];
}

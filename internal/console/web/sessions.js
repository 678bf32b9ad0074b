// The page with the sessions and what they hold.

import {call} from "./api.js";
import {
  address,
  badge,
  code,
  h,
  link,
  markCurrent,
  muted,
  searchField,
  searchForm,
  section,
  table,
} from "./dom.js";
import {count, duration, oneLine, plural} from "./format.js";
import {clientActions} from "./orders.js";
import {listBox, load, repeat} from "./panel.js";
import {notes} from "./servers.js";
import {readable} from "./urlname.js";

export function sessionsPage(signal) {
  const list = listBox();
  const details = h("section.card.stack", {id: "details"});
  const text = searchField("Session id or address");
  let selected = "";

  const mark = () => markCurrent(list, address("sessions", selected));
  const drawList = () => load(list, sessions(text.value)).then(mark);
  const select = id => {
    selected = id;
    mark();
    load(details, describe(id));
  };
  const reload = () => drawList().then(() => select(selected));
  addEventListener("order", reload, {signal});
  repeat(signal, 2000, () => list.querySelector(".ending") && reload());
  drawList();
  const left = h("section.card.stack", {}, searchForm("Search", drawList, text), list);
  return {element: h("div.split.wide", {}, left, details), select};
}

function client(s) {
  if (s.ending) return badge("ending", "warn.ending");
  if (!s.client) return muted("no connection found");
  const server = s.server && h("small.below", {}, `on server ${s.server}`);
  return [code(oneLine(s.client)), " ", s.secure && badge("TLS"), server];
}

async function sessions(text) {
  const page = await call("sessions", {text});
  const row = s => [
    link("sessions", s.id, s.id),
    client(s),
    count(s.ephemerals),
    ...(s.client ? [count(s.requests), duration(s.timeout), duration(s.age)] : ["–", "–", "–"]),
    !s.ending && clientActions({client: s.client, session: s.id}),
  ];
  const total = `${plural(page.total, "session")} in total, ${count(page.here)} on this server.`;
  const hidden = page.hidden > 0 ? ` Sign in to see ${count(page.hidden)} more.` : "";
  return [
    muted(total + hidden),
    page.notes && [muted("Client details are missing from some servers:"), notes(page.notes)],
    table(
      ["Session", "Client", "Ephemerals", "Requests", "Timeout", "Connected", ""],
      page.items.map(row),
      page.more,
    ),
  ];
}

async function describe(id) {
  if (!id) return h("p.empty", {}, "Select a session to see its ephemeral znodes and its watches.");
  const {owner, notes: missing, ephemerals, watches} = await call("session", {id});
  const znode = path => link("znodes", path, readable(path));
  return [
    h("div.row", {}, h("h2", {}, code(id)), clientActions({session: id})),
    h("p", {}, "Client: ", oneLine(owner)),
    missing && notes(missing),
    section(
      "Ephemeral znodes",
      table(
        ["Path"],
        ephemerals.items.map(p => [znode(p)]),
        ephemerals.more,
      ),
    ),
    section(
      "Watches on this server",
      table(
        ["Path", "Kind"],
        watches.items.map(w => [znode(w.path), w.kind]),
        watches.more,
      ),
    ),
  ];
}

// The page with the sessions and what they hold.

import {call} from "./api.js";
import {
  address,
  badge,
  code,
  fill,
  h,
  link,
  markCurrent,
  muted,
  notice,
  searchField,
  searchForm,
  section,
  table,
  update,
} from "./dom.js";
import {count, duration, oneLine, plural} from "./format.js";
import {clientActions} from "./orders.js";
import {isAimedAt, listBox, listInterval, problem, repeat} from "./panel.js";
import {notes} from "./servers.js";
import {readable} from "./urlname.js";

export function sessionsPage(signal) {
  const list = listBox();
  const details = h("section.card.stack", {id: "details"});
  const text = searchField("Session id or address");
  let selected = "";

  const mark = () => markCurrent(list, address("sessions", selected));
  const drawList = keepCurrent(list, signal, () => sessions(text.value.trim()));
  const drawDetails = keepCurrent(details, signal, () => describe(selected));
  const select = id => {
    selected = id;
    mark();
    fill(details);
    drawDetails();
  };
  new MutationObserver(mark).observe(list, {childList: true, subtree: true});
  addEventListener("order", () => [drawList(), drawDetails()], {signal});
  drawList();
  const left = h("section.card.stack", {}, searchForm("Search", drawList, text), list);
  return {element: h("div.split.wide", {}, left, details), select};
}

// keepCurrent returns a function that starts to fill an element, again and again.
function keepCurrent(element, pageEnd, content) {
  let running;
  return () => {
    running?.abort();
    running = new AbortController();
    const signal = AbortSignal.any([pageEnd, running.signal]);
    let isFirst = true;
    repeat(signal, listInterval, async () => {
      const began = Date.now();
      const parts = await content().catch(problem);
      if (signal.aborted || (!isFirst && isAimedAt(element))) return;
      isFirst = false;
      const focused = element.querySelector("a:focus")?.href;
      update(element, [parts].flat(Infinity).filter(Boolean));
      const links = [...element.querySelectorAll("a")];
      links.find(a => a.href === focused)?.focus({preventScroll: true});
      // All members list their connections for this, which can take long.
      await new Promise(resolve => setTimeout(resolve, 3 * (Date.now() - began)));
    });
  };
}

function client(s) {
  if (s.ending) return badge("ending", "warn");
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
    h("div.stale.muted", {}, total + hidden),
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
  const {open, owner, notes: missing, ephemerals, watches} = await call("session", {id});
  const title = h("h2", {}, code(oneLine(id)));
  const client = [h("p", {}, "Client: ", oneLine(owner)), missing && notes(missing)];
  if (!open) {
    const text = "This session is not open: it has expired, was closed, or never existed.";
    return [title, notice(text, "warn"), client];
  }
  const znode = path => link("znodes", path, readable(path));
  return [
    h("div.row", {}, title, clientActions({session: id})),
    client,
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

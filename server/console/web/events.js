// The timeline of the events of all servers.

import {call} from "./api.js";
import {badge, h, muted, searchField, table, update} from "./dom.js";
import {oneLine, plural, time} from "./format.js";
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

// episodeList shows one line for each incident, with its events folded below it. unfolded has the
// times of those that the user has opened, so that they stay open when the list is drawn again.
function episodeList(episodes, unfolded) {
  if (episodes.length === 0) return [muted("None.")];
  return episodes.map(e =>
    h(
      "details.episode",
      {
        open: unfolded.has(e.time) && "",
        ontoggle: ({target}) => (target.open ? unfolded.add(e.time) : unfolded.delete(e.time)),
      },
      h(
        "summary",
        {},
        h("span.nowrap.muted", {}, time(e.time)),
        h("span.text", {}, oneLine(e.summary)),
        badge(plural(e.count, "event"), e.problem ? "warn" : "muted"),
      ),
      eventsTable(e.events, e.events.length < e.count),
    ),
  );
}

// recentCard returns a card with the latest events, which stays up to date until signal.
export function recentCard(signal) {
  const card = h("section.card.stack", {id: "recent"});
  const title = h("div.row", {}, h("h2", {}, "Recent events"), h("a", {href: "#events"}, "More"));
  const unfolded = new Set();
  const draw = answer => {
    recent = answer.episodes
      .flatMap(episode => episode.events.toReversed())
      .map(e => ({...e, at: e.time + Date.now() - answer.now}));
    return [notes(answer.notes), ...episodeList(answer.episodes.slice(0, 5), unfolded)];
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
  const search = searchField("Search for a path, client or session");
  const since = h("input", {type: "datetime-local"});
  const until = h("input", {type: "datetime-local"});
  const unfolded = new Set();
  const draw = answer => {
    if (kind.length === 1) kind.append(...answer.kinds.map(k => h("option", {}, k)));
    const more = answer.more ? [muted("Select a time range to see earlier incidents.")] : [];
    return [notes(answer.notes), ...episodeList(answer.episodes, unfolded), ...more];
  };
  // An empty field gives an invalid date, which is null in JSON.
  const query = () => ({
    kind: kind.value,
    search: search.value.trim(),
    since: new Date(since.value),
    until: new Date(until.value),
  });
  const load = async () => {
    const wanted = query();
    const parts = await call("events", wanted).then(draw, error => [problem(error)]);
    if (JSON.stringify(query()) === JSON.stringify(wanted)) update(list, parts);
  };
  const filters = h(
    "div.row.filters",
    {role: "search", onchange: load},
    search,
    kind,
    h("label", {}, "From", since),
    h("label", {}, "Until", until),
  );
  repeat(signal, interval, load);
  return {element: h("div.stack", {}, h("h1", {}, "Events"), filters, list)};
}

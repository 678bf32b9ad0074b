// The page with the ensemble, the numbers of this server and the graphs.

import {badge, code, facts, h, muted, table, update} from "./dom.js";
import {recentCard} from "./events.js";
import {count, duration, oneLine, plural, sentence, size, time} from "./format.js";
import {graph} from "./graph.js";
import {samples} from "./samples.js";
import {serverLink} from "./servers.js";
import {busiestCard} from "./traffic.js";

const tones = {
  leader: "good",
  standalone: "good",
  looking: "warn",
  "read-only": "warn",
  unreachable: "bad",
};

export function overviewPage(signal) {
  const element = h("div.stack", {}, muted("Loading…"));
  const [busiest, events] = [busiestCard(signal), recentCard(signal)];
  const draw = () => {
    const s = samples.at(-1);
    if (!s) return;
    busiest.hidden = Boolean(s.outage);
    const parts = [
      s.outage ? h("div", {}) : headline(s),
      h(
        "div.stack",
        {},
        s.members.length > 1 && scope(s),
        s.problems?.map(text => h("p.notice.warn", {}, sentence(text))),
        s.priorities && h("p.notice", {}, `Priorities: ${s.priorities}.`),
      ),
      h("div.grid", {}, s.members.map(memberCard)),
      h("div.grid.tiles", {}, tiles(s)),
      h("div.grid", {}, graphs(s)),
      busiest,
      events,
      h("div", {}, s.certificates && certificates(s.certificates)),
    ];
    update(element, parts);
  };
  addEventListener("sample", draw, {signal});
  draw();
  return {element};
}

function headline(s) {
  const leader = s.members.find(m => m.role === "leader");
  const serving = s.members.filter(m => m.zxid && m.role !== "read-only").length;
  const title =
    s.members[0].role === "standalone"
      ? "Standalone server"
      : leader
        ? `Server ${leader.id} is the leader`
        : "No leader found";
  const tone = serving === s.members.length ? "good" : leader ? "warn" : "bad";
  const known = !s.members.some(m => m.notAsked);
  return h(
    "div.row",
    {},
    h("h1", {}, title),
    known && badge(`${serving} of ${s.members.length} serving`, tone),
  );
}

function scope(s) {
  return h(
    "p.notice",
    {id: "scope"},
    h("strong", {}, `Server ${s.members.find(m => m.self)?.id ?? ""} only: `),
    "reads, latency, write stages, elections, disk and certificates. ",
    h("a", {href: "#traffic"}, "Traffic"),
    " shows the load on all servers.",
  );
}

function product(version) {
  const zebu = /-zebu\.([^,]*)/.exec(version);
  return zebu ? `zebu ${zebu[1]}` : `ZooKeeper ${version.split("-")[0]}`;
}

function memberCard(m) {
  const alone = m.role === "standalone";
  const frame = m.role === "leader" || m.role === "unreachable" ? `.${m.role}` : "";
  return h(
    `section.card.stack.member${frame}`,
    {},
    h(
      "div",
      {},
      h(
        "div.row",
        {},
        h("h2", {}, alone ? "Server" : serverLink(m.id, `Server ${m.id}`)),
        m.self && !alone && h("small", {}, "this server"),
        badge(m.role, tones[m.role]),
      ),
      h("small", {}, m.address, m.version && ` · ${product(m.version)}`),
    ),
    m.zxid &&
      facts({
        "Last zxid": code(m.zxid),
        Lag: m.lag === null ? undefined : count(m.lag),
        Connections: count(m.connections),
      }),
    m.note && muted(oneLine(m.note)),
  );
}

function tiles(s) {
  const m = s.metrics;
  const tile = (name, value, detail, tone) =>
    h(
      "div.card",
      {},
      h("small", {}, name),
      h(tone ? `strong.${tone}` : "strong", {}, value),
      h("small", {}, detail),
    );
  const days = m.tls_expires_in_days;
  const overdue = m.tls_overdue_certificates > 0;
  const revision = m.etcd_debugging_mvcc_current_revision;
  return [
    tile("Sessions", count(s.sessions), `total, ${plural(m.ephemerals_count, "ephemeral")}`),
    tile("Znodes", count(m.znode_count), `${size(m.approximate_data_size)} of data`),
    revision !== undefined &&
      tile(
        "etcd revision",
        count(revision),
        `${size(m.etcd_mvcc_db_total_size_in_use_in_bytes)} in use`,
      ),
    "quorum_size" in m &&
      tile("Elections", count(m.cnt_election_time), `in ${duration(m.uptime)} of uptime`),
    tile("Disk", size(s.diskUsed), "diskFree" in s ? `${size(s.diskFree)} free` : "in data files"),
    days === undefined
      ? tile("Certificates", "None", "TLS is off")
      : days < 0
        ? tile("Certificates", "Expired", "replace them now", "bad")
        : tile("Certificates", plural(days, "day"), "until the earliest expiry", overdue && "warn"),
  ];
}

function graphs(s) {
  const growth = (a, b, name) =>
    b.metrics[name] < a.metrics[name] ? NaN : b.metrics[name] - a.metrics[name];
  const seconds = (a, b) => growth(a, b, "uptime") / 1000;
  const mean = name => (a, b) => growth(a, b, `sum_${name}`) / growth(a, b, `cnt_${name}`);
  const stage = name => [name, (a, b) => mean(`zebu_write_stage_${name}_us`)(a, b) / 1000];
  const stages = ["plan", "log", "quorum", "apply", "reply"].filter(
    name => name !== "quorum" || "learners" in s.metrics,
  );
  return [
    graph("Throughput", "per second", count, {
      "reads on this server": (a, b) => growth(a, b, "cnt_readlatency") / seconds(a, b),
      "all writes": (a, b) => (a.epoch === b.epoch ? (b.counter - a.counter) / seconds(a, b) : NaN),
    }),
    graph("Latency", "mean per znode request", duration, {
      reads: mean("readlatency"),
      writes: mean("updatelatency"),
    }),
    graph("Write stages", "mean per batch", duration, Object.fromEntries(stages.map(stage))),
  ];
}

function certificates(all) {
  return h(
    "section.card",
    {},
    h("h2", {}, "Certificates"),
    table(
      ["Link", "Subject", "Expires"],
      all.map(c => [c.link, code(oneLine(c.subject)), time(c.expires)]),
    ),
  );
}

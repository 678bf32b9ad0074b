// @ts-check
// The tab with the history of a znode or a key.

import {job} from "./api.js";
import {diffView} from "./diff.js";
import {
  badge,
  button,
  code,
  fill,
  h,
  link,
  muted,
  notice,
  section,
  signInButton,
  table,
} from "./dom.js";
import {count, fromBase64, keyName, oneLine, plural, sentence, size, time} from "./format.js";
import {problem} from "./panel.js";
import {restoreDeleted, restoreVersion} from "./restore.js";
import {mayEdit} from "./samples.js";
import {serverLink} from "./servers.js";
import {readable} from "./urlname.js";

/**
 * @typedef {import("./restore.js").Item} Item
 * @typedef {object} Authorship
 * @property {number} time
 * @property {string} zxid
 * @property {string[]} [addresses]
 * @property {string[]} [users]
 * @property {string} [session]
 * @property {string} [server]
 * @property {string} [cause]
 * @property {string} [condition]
 * @typedef {Authorship & {type: string, data: string | null, acl?: string[]}} Version
 * @typedef {Authorship & {root: string, count: number, before: string}} Deletion
 * @typedef {Authorship & {type: string, path: string}} ChildChange
 * @typedef {{root: string, count: number, first: string, last: string}} RevisionRow
 * @typedef {{deletions: RevisionRow[], compacted?: string, earlier?: string}} Revisions
 * @typedef {{until?: string, untilRevision?: string}} Position
 * @typedef {object} Answer
 * @property {Revisions} [revisions]
 * @property {string} [findClients]
 * @property {Version[]} versions
 * @property {Deletion[]} deletions
 * @property {ChildChange[]} [children]
 * @property {string} [earlierChildren]
 * @property {string} [earlierVersions]
 * @property {string} [earlierDeletions]
 * @property {number} from
 * @property {string[]} [notes]
 */

/** @type {Record<string, {label: string, tone?: string, hasData?: boolean}>} */
const types = {
  snapshot: {label: "oldest known", hasData: true},
  create: {label: "created", tone: "good", hasData: true},
  setData: {label: "changed", hasData: true},
  setACL: {label: "ACL"},
  delete: {label: "deleted", tone: "bad"},
  etcdPut: {label: "put", hasData: true},
  etcdDelete: {label: "deleted", tone: "bad"},
};

/**
 * historyView searches the history until it is done, the user cancels, or signal ends.
 * @param {Item} item
 * @param {AbortSignal} signal
 */
export function historyView(item, signal) {
  const element = h("div.stack.history", {});
  const again = button("Search again", () => search({}));
  /** @param {Position} position */
  const search = async position => {
    const cancel = new AbortController();
    const progress = muted("Searching this server's logs…");
    fill(
      element,
      h(
        "div.row.spread",
        {},
        progress,
        button("Cancel", () => cancel.abort()),
      ),
    );
    try {
      /** @type {Answer} */
      const answer = await job(
        `${item.api}/history`,
        {name: item.name, ...position},
        AbortSignal.any([signal, cancel.signal]),
        read =>
          fill(progress, read ? `${count(read)} records read…` : "Waiting for another search…"),
      );
      const covered = answer.from ? `begin at ${time(answer.from)}` : "are empty";
      const footer = h("div.row.spread", {}, muted(`This server's logs ${covered}.`), again);
      fill(element, results(item, answer, search), footer);
    } catch (error) {
      const why = cancel.signal.aborted ? muted("The search was cancelled.") : problem(error);
      fill(element, why, h("div", {}, again));
    }
  };
  search({});
  return element;
}

/**
 * @param {Item} item
 * @param {Answer} answer
 * @param {(position: Position) => void} search
 */
function results(item, answer, search) {
  /** @type {(until?: string, field?: keyof Position) => unknown} */
  const earlier = (until, field = "until") =>
    until &&
    h(
      "div",
      {},
      button("Show earlier", () => search({[field]: until})),
    );
  const kept = answer.revisions;
  const onlyRequests = [...answer.versions, ...answer.deletions].some(c => c.condition);
  const ofPrefix = item.api === "etcd" && item.name !== "" ? " with this prefix" : "";
  return [
    answer.notes?.map(text => notice(sentence(text), "warn")),
    kept &&
      section(
        `Deleted keys${ofPrefix}`,
        revisions(item, kept),
        earlier(kept.earlier, "untilRevision"),
      ),
    onlyRequests &&
      muted(
        "The logs do not show all effects, so entries below may be requests that changed nothing.",
      ),
    (answer.deletions.length > 0 || (item.name === "" && !kept)) &&
      section(
        `Deletions${ofPrefix}${kept ? " in the logs" : ""}`,
        deletions(item, answer.deletions),
        earlier(answer.earlierDeletions),
      ),
    answer.findClients && muted(oneLine(answer.findClients)),
    answer.findClients?.startsWith("Sign in") && h("div", {}, signInButton("znode")),
    answer.children &&
      section("Children", children(answer.children), earlier(answer.earlierChildren)),
    item.name !== "" && versions(item, answer.versions),
    earlier(answer.earlierVersions),
  ];
}

/** @param {string} [text] */
const detail = text => text && h("small.below", {}, oneLine(text));

/** @param {Authorship} c */
const when = c => [h("span.nowrap", {}, time(c.time)), detail(c.zxid)];

/** @param {string} id */
const via = id => h("small.below", {}, "via ", serverLink(id, `server ${id}`));

/** @param {Authorship} c */
function who(c) {
  const names = [...(c.users ?? []), ...(c.addresses ?? [])];
  return [
    names.length > 0 ? names.map(name => h("code.below", {}, oneLine(name))) : "–",
    c.session ? detail(c.session) : c.server && via(c.server),
  ];
}

/** @param {ChildChange[]} all */
function children(all) {
  const rows = all.map(c => [
    when(c),
    [badge(types[c.type].label, types[c.type].tone), detail(c.cause)],
    link("znodes", c.path, readable(c.path.slice(c.path.lastIndexOf("/") + 1))),
    h("span.nowrap", {}, who(c)),
  ]);
  return h("div.scroll", {}, table(["Time", "Change", "Child", "By"], rows.reverse()));
}

/** @type {(item: Item, source: import("./restore.js").Source) => unknown} */
const undo = (item, source) => mayEdit() && button("Undo…", () => restoreDeleted(item, source));

/**
 * revisions lists the deletions that the key space still has.
 * @param {Item} item
 * @param {Revisions} kept
 */
function revisions(item, {deletions, compacted}) {
  const rows = deletions.map(({root, count, first, last}) => [
    first === last ? first : `${first} to ${last}`,
    [code(keyName(root)), detail(plural(count, "key"))],
    undo(item, {root, revisions: `${first}..${last}`}),
  ]);
  const limit = compacted
    ? ` Deletions up to revision ${compacted} are compacted: to undo them, use a backup.`
    : "";
  return [
    h("div.scroll", {}, table(["Revision", "Deleted", ""], rows.reverse())),
    muted(`The key space has no times or clients. Keys with a lease are omitted.${limit}`),
  ];
}

/**
 * @param {Item} item
 * @param {Deletion[]} all
 */
function deletions(item, all) {
  const noun = item.api === "etcd" ? "key" : "znode";
  /** @param {string} root */
  const nameOf = root => (item.api === "etcd" ? keyName(root) : readable(keyName(root)));
  const rows = all.map(d => [
    when(d),
    [code(nameOf(d.root)), detail(plural(d.count, d.condition ? "request" : noun))],
    who(d),
    !d.condition && undo(item, {root: d.root, zxid: d.before}),
  ]);
  return h("div.scroll", {}, table(["Time", "Deleted", "By", ""], rows.reverse()));
}

/**
 * versions lists the changes, and shows the differences between the two that are chosen.
 * @param {Item} item
 * @param {Version[]} all
 */
function versions(item, all) {
  const withData = all.filter(v => types[v.type].hasData);
  const chosen = {from: withData.at(-2), to: withData.at(-1)};
  const differences = h("div.stack", {});
  const draw = () => {
    const {from, to} = chosen;
    if (!to) return;
    const title = from ? `From ${from.zxid} to ${to.zxid}` : `Data at ${to.zxid}`;
    const isEmpty = !from && !to.data;
    fill(
      differences,
      h("h3", {}, title),
      isEmpty ? muted("None.") : diffView(fromBase64(from?.data), fromBase64(to.data)),
    );
  };
  /** @type {(side: "from" | "to", v: Version) => Element} */
  const radio = (side, v) =>
    h("input", {
      type: "radio",
      name: side,
      "aria-label": `Compare ${side} ${v.zxid}`,
      checked: chosen[side] === v && "",
      onchange: () => {
        chosen[side] = v;
        draw();
      },
    });
  const rows = all.map(v => {
    const {label, tone, hasData} = types[v.type];
    const content = hasData ? size(atob(v.data ?? "").length) : v.acl?.join(", ");
    const details = [content, v.cause, v.condition && `if ${v.condition}`].filter(Boolean);
    return [
      when(v),
      [badge(label, tone), detail(details.join(", "))],
      who(v),
      hasData && radio("from", v),
      hasData && radio("to", v),
      hasData && mayEdit() && button("Restore…", () => restoreVersion(item, v)),
    ];
  });
  draw();
  const list = table(["Time", "Change", "By", "From", "To", ""], rows.reverse());
  return [section("Versions", h("div.scroll", {}, list)), differences];
}

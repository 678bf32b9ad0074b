// @ts-check
// The present state of the selected znode, which updates itself.

import {aclDialog, aclTable} from "./acl.js";
import {call} from "./api.js";
import {createDialog, dataView, deleteDialog, editDialog} from "./data.js";
import {button, code, facts, fill, h, link, muted, notice, section, table, update} from "./dom.js";
import {count, fromBase64, time} from "./format.js";
import {problem, repeat} from "./panel.js";
import {mayEdit} from "./samples.js";
import {urlView} from "./urlname.js";

/**
 * @typedef {object} Znode
 * @property {string | null} data
 * @property {number} version
 * @property {number} aclVersion
 * @property {number} children
 * @property {string} czxid
 * @property {string} mzxid
 * @property {number} ctime
 * @property {number} mtime
 * @property {string} [owner]
 * @property {import("./acl.js").Entry[]} [acl]
 * @property {{items: {session: string, kind: string}[], more: boolean}} [watches] only for administrators
 * @typedef {(path: string) => void} Changed Selects a znode after the user's change.
 */

/** @param {string} path */
export const parentOf = path => path.slice(0, Math.max(0, path.lastIndexOf("/"))) || "/";

/** @param {string} id */
const session = id => link("sessions", id, id);

/**
 * znodeView asks for a znode every second. A watch would need a session, and miss changes of ACLs.
 * @param {string} path
 * @param {Changed} changed
 * @param {AbortSignal} signal
 */
export function znodeView(path, changed, signal) {
  const element = h("div.stack", {});
  const [above, data, below] = [0, 1, 2].map(() => h("div.stack", {}));
  const refused = new AbortController();
  /** @type {Znode} */
  let node;

  /** @param {Znode} next */
  const draw = next => {
    if (next.mzxid === node?.mzxid) next.data = node.data;
    else
      fill(data, dataView(fromBase64(next.data), data.querySelector("[data-chosen]")?.textContent));
    node = next;
    update(above, [h("div.row", {}, mayEdit() && actions(path, () => node, changed)), stat(node)]);
    update(below, [section("ACL", aclTable(node.acl ?? [])), watches(node)]);
    if (!element.contains(data)) fill(element, above, urlView(path), data, below);
  };
  /** @param {Error & {status?: number, signIn?: string}} error */
  const fail = error => {
    if (error.signIn) refused.abort(); // each refusal is a line in the audit log
    const missing = "This znode does not exist. If it was deleted, restore it from History.";
    const failure = error.signIn ? problem(error) : notice(error.message);
    update(element, [error.status === 404 ? h("p.empty", {}, missing) : failure]);
  };
  repeat(AbortSignal.any([signal, refused.signal]), 1000, () =>
    call("znode/get", {path, known: node?.mzxid}).then(draw, fail),
  );
  return element;
}

/** @param {Znode} node */
function stat(node) {
  return facts({
    Version: count(node.version),
    Children: count(node.children),
    Created: [time(node.ctime), h("br", {}), code(node.czxid)],
    Changed: [time(node.mtime), h("br", {}), code(node.mzxid)],
    "Ephemeral owner": node.owner && session(node.owner),
  });
}

/** @param {Znode} node */
function watches({watches: all}) {
  if (!all) return section("Watches on this server", muted("Only administrators can see them."));
  const {items, more} = all;
  const rows = items.map(w => [session(w.session), w.kind]);
  return section("Watches on this server", table(["Session", "Kind"], rows, more));
}

/**
 * actions returns the buttons. Each dialog keeps the state that was shown when it was opened, so
 * that it cannot overwrite a later change.
 * @param {string} path
 * @param {() => Znode} shown
 * @param {Changed} changed
 */
function actions(path, shown, changed) {
  const reload = () => call("znode/get", {path});
  /** @type {(data: string, old: Znode) => Promise<void>} */
  const save = (data, {mzxid}) => call("znode/set", {path, mzxid, data}).then(() => changed(path));
  const remove = () => {
    const {mzxid} = shown();
    deleteDialog(path, () =>
      call("znode/delete", {path, mzxid}).then(() => changed(parentOf(path))),
    );
  };
  const child = {
    title: "New znode",
    label: "Path",
    prefix: path.replace(/\/?$/, "/"),
    effect: "The new znode is persistent and inherits its parent's ACL.",
  };
  /** @type {(path: string, data: string) => Promise<void>} */
  const create = (path, data) => call("znode/create", {path, data}).then(() => changed(path));
  return [
    button("Edit", () => editDialog(path, shown(), save, reload)),
    button("Edit ACL", () => aclDialog(path, shown(), () => changed(path))),
    !shown().owner && button("Add child", () => createDialog(child, create)),
    shown().children === 0 && button("Delete", remove),
  ];
}

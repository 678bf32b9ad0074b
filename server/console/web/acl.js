// @ts-check
// Shows and edits the ACL of a znode.

import {call} from "./api.js";
import {dialog, isConflict} from "./dialog.js";
import {button, code, h, muted, notice, table} from "./dom.js";
import {oneLine} from "./format.js";

/**
 * @typedef {{scheme: string, id: string, perms: number}} Entry
 * @typedef {{scheme: string, id: string, keep?: number, password?: string}} Identity
 * @typedef {{element: Element, read: () => Identity}} IdentityField
 */

const permissions = ["read", "write", "create", "delete", "admin"]; // in the order of their bits
const allPermissions = 31;

/** @type {Record<string, string>} */
const examples = {
  digest: "User",
  ip: "10.0.0.0/8",
  sasl: "Principal",
  x509: "CN=name",
  world: "anyone",
};

/** The entry that makes the server give an ACL to new children. It matches no client. */
const marker = {scheme: "ip", id: "255.255.255.255", perms: 2};
const markerText = "New children get this ACL instead of the open one";

/** @param {Entry} a */
const isMarker = a => a.scheme === marker.scheme && a.id === marker.id && a.perms === marker.perms;

/** @param {number} perms */
const names = perms => permissions.filter((_, bit) => (perms >> bit) & 1).join(", ") || "none";

/** @param {Entry} entry */
const identity = entry => code(oneLine(`${entry.scheme}:${entry.id}`));

/** @param {Entry[]} acl */
export const aclTable = acl =>
  table(
    ["Identity", "Permissions"],
    acl.map(a => (isMarker(a) ? [code("inherit"), markerText] : [identity(a), names(a.perms)])),
  );

/** @returns {IdentityField} */
function newIdentity() {
  const id = h("input", {"aria-label": "Identity", required: "", autocapitalize: "off"});
  const password = h("input", {
    type: "password",
    "aria-label": "Password",
    placeholder: "Password",
    autocomplete: "new-password",
  });
  const onchange = () => {
    id.placeholder = examples[scheme.value];
    id.value = scheme.value === "world" ? "anyone" : "";
    password.hidden = scheme.value !== "digest";
    password.value = "";
  };
  const options = Object.keys(examples).map(name => h("option", {}, name));
  const scheme = h("select", {"aria-label": "Scheme", onchange}, options);
  onchange();
  return {
    element: h("div.row", {}, scheme, id, password),
    read: () => ({scheme: scheme.value, id: id.value.trim(), password: password.value}),
  };
}

/**
 * @param {IdentityField} who
 * @param {number} perms
 */
function entryField(who, perms) {
  const boxes = permissions.map((name, bit) =>
    h("input", {type: "checkbox", name, checked: ((perms >> bit) & 1) === 1 && ""}),
  );
  const labels = boxes.map(box => h("label.check", {}, box, box.name));
  const remove = button("Remove", () => element.remove());
  const element = h("div.acl", {}, who.element, h("div.row.spread", {}, labels, remove));
  const checked = () => boxes.reduce((sum, box, bit) => sum | (box.checked << bit), 0);
  return {element, read: () => ({...who.read(), perms: checked()})};
}

/**
 * warning says what the user loses, or is empty.
 * @param {string} path
 * @param {{lost: number, unnamed: boolean}} preview
 */
function warning(path, {lost, unnamed}) {
  const losesAdmin = (lost >> permissions.indexOf("admin")) & 1;
  const sentences = [
    lost && `You will lock yourself out and lose these permissions: ${names(lost)}.`,
    losesAdmin && "Only the super user or an identity with admin permission can revert this.",
    lost && path === "/" && "The console and backups need all permissions on /.",
    !lost && unnamed && "You will be treated as an anonymous user, which may lock you out.",
  ];
  return sentences.filter(Boolean).join(" ");
}

/** @typedef {{acl?: Entry[], czxid: string, aclVersion: number}} Loaded */

/** @param {Loaded} node */
const loadedFields = ({acl = []}) =>
  acl.flatMap((entry, keep) => {
    if (isMarker(entry)) return [];
    return entryField({element: identity(entry), read: () => ({...entry, keep})}, entry.perms);
  });

/** @param {Loaded} node */
const inherits = ({acl = []}) => acl.some(isMarker);

/**
 * aclDialog edits an ACL. After a conflict it shows the other client's entries with the user's new
 * ones.
 * @param {string} path
 * @param {Loaded} node
 * @param {() => void} changed
 */
export function aclDialog(path, node, changed) {
  let loaded = loadedFields(node);
  /** @type {typeof loaded} */
  const added = [];
  const list = h(
    "div.stack",
    {},
    loaded.map(f => f.element),
  );
  const inherit = h("input", {type: "checkbox", name: "inherit", checked: inherits(node) && ""});
  /** @param {import("./dialog.js").Failure} error */
  const rebase = async error => {
    if (!isConflict(error)) throw error;
    const isEdited = inherit.checked !== inherits(node);
    node = await call("znode/get", {path});
    if (!isEdited) inherit.checked = inherits(node);
    for (const field of loaded) field.element.remove();
    loaded = loadedFields(node);
    list.prepend(...loaded.map(f => f.element));
    throw new Error("Another client changed the ACL. These are its entries, and those you added.");
  };
  const add = button("Add an entry", () => {
    const field = entryField(newIdentity(), allPermissions);
    added.push(field);
    list.append(field.element);
    field.element.querySelector("input").focus();
  });
  const isPlain = location.protocol !== "https:";
  const hint = isPlain && muted("This page sends passwords unencrypted.");
  const inheritField = h("label.check", {}, inherit, `Inherit. ${markerText}`);
  const form = [list, h("div.row", {}, add, hint), inheritField];
  dialog(`ACL of ${oneLine(path)}`, form, "Save…", async () => {
    const entries = [...loaded, ...added].filter(f => f.element.isConnected).map(f => f.read());
    if (inherit.checked) entries.push(marker);
    const edit = {path, czxid: node.czxid, aclVersion: node.aclVersion, acl: entries};
    const loss = warning(path, await call("znode/acl", {...edit, preview: true}).catch(rebase));
    const content = [loss && notice(loss), aclTable(entries), muted("Children keep their ACLs.")];
    const [label, tone] = loss ? ["Save anyway", "danger"] : ["Save", "primary"];
    const save = () => call("znode/acl", edit).then(changed);
    return dialog("Confirm the change", content, label, save, tone);
  });
}

// The page with the tree of znodes.

import {call} from "./api.js";
import {createDialog, dataView, deleteDialog, editDialog} from "./data.js";
import {
  address,
  button,
  code,
  facts,
  h,
  link,
  markCurrent,
  searchField,
  searchForm,
  section,
  table,
} from "./dom.js";
import {count, fromBase64, oneLine, size, time} from "./format.js";
import {listBox, load, pagedList} from "./panel.js";
import {mayEdit} from "./samples.js";

const permissions = ["read", "write", "create", "delete", "admin"]; // in the order of their bits
const parentOf = path => path.slice(0, Math.max(0, path.lastIndexOf("/"))) || "/";
const lastPath = page => page?.items.at(-1).path;

export async function znodesPage() {
  await call("znode/check");
  const open = new Set(["/"]);
  const list = listBox();
  const details = h("section.card.stack", {id: "details"});
  const text = searchField("Part of a path or of data");
  let selected;

  const mark = () => markCurrent(list, address("znodes", selected));
  const drawList = () => load(list, text.value ? search(text.value) : tree(open, mark)).then(mark);
  const select = (item, reload = false) => {
    selected = item || "/";
    for (let p = parentOf(selected); p !== "/"; p = parentOf(p)) open.add(p);
    mark();
    if (reload || !list.querySelector("[aria-current]")) drawList();
    load(details, describe(selected, changed));
  };
  const changed = path => {
    history.replaceState(null, "", address("znodes", path));
    select(path, true);
  };
  const left = h("section.card.stack", {}, searchForm("Search", drawList, text), list);
  return {element: h("div.split", {}, left, details), select};
}

function entry(node, name, toggle) {
  const note = node.denied
    ? "no access"
    : node.ephemeral
      ? "ephemeral"
      : node.children > 0
        ? `${count(node.children)} ${node.children === 1 ? "child" : "children"}`
        : node.size > 0 && size(node.size);
  return h("div.entry", {}, toggle, link("znodes", node.path, oneLine(name)), h("small", {}, note));
}

function search(text) {
  return pagedList(
    page => call("znode/search", {text, after: lastPath(page)}),
    node => h("li", {}, entry(node, node.path)),
  );
}

// tree shows the children of the paths in the set open. It calls drawn after it has added some.
async function tree(open, drawn) {
  const children = path =>
    pagedList(page => call("znode/list", {path, after: lastPath(page)}), branch);
  const branch = node => {
    const name = node.path.split("/").at(-1);
    if (node.children === 0) return h("li", {}, entry(node, name, h("span.toggle", {})));
    const below = h("div", {});
    const draw = () => {
      toggle.setAttribute("aria-expanded", open.has(node.path));
      load(below, open.has(node.path) ? children(node.path) : Promise.resolve()).then(drawn);
    };
    const onclick = () => {
      if (!open.delete(node.path)) open.add(node.path);
      draw();
    };
    const toggle = h("button.toggle", {
      "aria-label": `Children of ${name}`,
      "aria-expanded": "false",
      tabindex: -1,
      onclick,
    });
    if (open.has(node.path)) draw();
    return h("li", {}, entry(node, name, toggle), below);
  };
  return [entry({path: "/"}, "/"), await children("/")];
}

async function describe(path, changed) {
  const node = await call("znode/get", {path});
  const session = id => link("sessions", id, id);
  return [
    h(
      "div.row",
      {},
      h("h2", {}, code(oneLine(path))),
      h(
        "div.row",
        {},
        button("Reload", () => changed(path)),
        mayEdit() && actions(path, node, changed),
      ),
    ),
    facts({
      Version: count(node.version),
      Children: count(node.children),
      Created: [time(node.ctime), h("br", {}), code(node.czxid)],
      Changed: [time(node.mtime), h("br", {}), code(node.mzxid)],
      "Ephemeral owner": node.owner && session(node.owner),
    }),
    dataView(fromBase64(node.data)),
    section(
      "ACL",
      table(
        ["Identity", "Permissions"],
        (node.acl ?? []).map(a => [
          code(oneLine(`${a.scheme}:${a.id}`)),
          permissions.filter((_, bit) => (a.perms >> bit) & 1).join(", "),
        ]),
      ),
    ),
    section(
      "Watches on this server",
      table(
        ["Session", "Kind"],
        node.watches.items.map(w => [session(w.session), w.kind]),
        node.watches.more,
      ),
    ),
  ];
}

function actions(path, node, changed) {
  const change = (name, body, next) =>
    call(name, {path, mzxid: node.mzxid, ...body}).then(() => changed(next));
  const child = {
    title: "New znode",
    label: "Path",
    prefix: path.replace(/\/?$/, "/"),
    effect: "The new znode is persistent and gets the ACL of its parent.",
  };
  return [
    button("Edit", () =>
      editDialog(path, fromBase64(node.data), data => change("znode/set", {data}, path)),
    ),
    !node.owner &&
      button("Add child", () =>
        createDialog(child, (path, data) => change("znode/create", {path, data}, path)),
      ),
    node.children === 0 &&
      button("Delete", () => deleteDialog(path, () => change("znode/delete", {}, parentOf(path)))),
  ];
}

// The page with the tree of znodes.

import {call} from "./api.js";
import {address, fill, h, link, markCurrent, notice, searchField, searchForm} from "./dom.js";
import {count, plural, size, toBase64, utf8} from "./format.js";
import {listBox, load, pagedList} from "./panel.js";
import {detailsCard} from "./tabs.js";
import {isURL, readable} from "./urlname.js";
import {parentOf, znodeView} from "./znode.js";

const maxSoughtPages = 50;
const lastPath = page => page?.items.at(-1).path;

export async function znodesPage(signal) {
  await call("znode/check");
  const open = new Set(["/"]);
  const list = listBox();
  const details = detailsCard(signal);
  const text = searchField("Part of a path or of data");
  let selected;
  let sought; // the selected path, until the list has been scrolled to it

  const mark = () => {
    markCurrent(list, address("znodes", selected));
    const current = sought && list.querySelector("[aria-current]");
    if (!current) return;
    sought = undefined;
    reveal(list, current);
  };
  const drawList = () => {
    const wanted = text.value.trim();
    load(list, wanted ? search(wanted) : tree(open, () => sought));
  };
  const select = (item, reload = false) => {
    selected = sought = item || "/";
    for (let p = parentOf(selected); p !== "/"; p = parentOf(p)) open.add(p);
    mark();
    if (reload) sought = selected;
    if (sought) drawList();
    const path = selected;
    const znode = {api: "znode", name: toBase64(utf8(path)), changed: () => changed(path)};
    const name = path.split("/").at(-1);
    const title = readable(isURL(name) ? name : path);
    details.show(znode, end => znodeView(path, changed, end), title);
  };
  const changed = path => {
    history.replaceState(null, "", address("znodes", path));
    select(path, true);
  };
  new MutationObserver(mark).observe(list, {childList: true, subtree: true});
  const left = h("section.card.stack", {}, searchForm("Search", drawList, text), list);
  return {element: h("div.split", {}, left, details.element), select};
}

// reveal scrolls a list so that an element is in its middle, unless the element is visible.
function reveal(list, element) {
  const [box, row] = [list.getBoundingClientRect(), element.getBoundingClientRect()];
  if (row.top >= box.top && row.bottom <= box.bottom) return;
  list.scrollTop += row.top - box.top - (box.height - row.height) / 2;
}

// childrenOf lists the children of path. It loads further pages to reach the znode sought, or the
// child that leads to it.
async function childrenOf(path, sought, render) {
  const prefix = path.replace(/\/?$/, "/");
  const child = sought?.startsWith(prefix) && prefix + sought.slice(prefix.length).split("/")[0];
  const isMissing = error => error.status === 404;
  let pages = 0;
  let exists;
  const needsMore = async page => {
    if (!child || ++pages >= maxSoughtPages || page.items.some(n => n.path === child)) {
      pages = maxSoughtPages;
      return false;
    }
    exists ??= !(await call("znode/get", {path: child}).then(() => false, isMissing));
    return exists;
  };
  const next = page => call("znode/list", {path, after: lastPath(page)});
  return pagedList(next, render, {needsMore, isLive: true});
}

function note(node) {
  return node.denied
    ? "no access"
    : node.ephemeral
      ? "ephemeral"
      : node.children > 0
        ? `${count(node.children)} ${node.children === 1 ? "child" : "children"}`
        : node.size > 0 && size(node.size);
}

function entry(node, name, toggle) {
  return h(
    isURL(name) ? "div.entry.url" : "div.entry",
    {},
    toggle,
    link("znodes", node.path, readable(name)),
    h("small", {}, note(node)),
  );
}

async function search(text) {
  let unsearched;
  const next = async previous => {
    const page = await call("znode/search", {text, after: lastPath(previous)});
    unsearched = page.unsearched;
    return page;
  };
  const found = await pagedList(next, node => h("li", {}, entry(node, node.path)));
  if (!unsearched) return found;
  const gap = `Incomplete search: no access to ${plural(unsearched, "znode")} and any descendants.`;
  return [notice(gap, "warn"), found];
}

// tree shows the children of the paths in the set open.
// sought returns the path that must be in the list, if there is one.
async function tree(open, sought) {
  const updaters = new WeakMap();
  const children = path => childrenOf(path, sought(), render);
  const render = (node, old) => {
    const element = old ?? branch(node);
    updaters.get(element)(node);
    return element;
  };
  const branch = ({path}) => {
    const name = path.split("/").at(-1);
    const below = h("div", {});
    let shown; // the znode as it was last listed
    const draw = () => {
      toggle.setAttribute("aria-expanded", open.has(path));
      if (open.has(path) && shown.children > 0) load(below, children(path));
      else load(below, Promise.resolve());
    };
    const onclick = () => {
      if (!open.delete(path)) open.add(path);
      draw();
    };
    const label = `Children of ${name}`;
    const toggle = h("button.toggle", {"aria-label": label, tabindex: -1, onclick});
    const row = entry({path}, name, toggle);
    const element = h("li", {}, row, below);
    updaters.set(element, node => {
      const before = shown;
      shown = node;
      toggle.disabled = node.children === 0;
      if (!before || note(before) !== note(node)) fill(row.lastChild, note(node));
      if (!before || (before.children === 0) !== (node.children === 0)) draw();
    });
    return element;
  };
  return [entry({path: "/"}, "/"), await children("/")];
}

// The page with the etcd keys. Keys can contain any bytes, so they are in base64, also in the URL.

import {call} from "./api.js";
import {createDialog, dataView, deleteDialog, editDialog} from "./data.js";
import {isConflict} from "./dialog.js";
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
} from "./dom.js";
import {count, duration, fromBase64, keyName, toBase64, utf8} from "./format.js";
import {listBox, load, pagedList, stale} from "./panel.js";
import {mayEdit} from "./samples.js";
import {detailsCard} from "./tabs.js";

const encode = text => toBase64(utf8(text));

// keyOf also accepts a key that the user has typed into the URL as text.
function keyOf(item) {
  try {
    if (btoa(atob(item)) === item) return item;
  } catch {
    // It is not base64.
  }
  return encode(item);
}

export async function keysPage(signal) {
  await call("etcd/check");
  const list = listBox();
  const details = detailsCard(signal);
  const prefix = searchField("Prefix");
  const text = searchField("Contains");
  let selected = "";

  const mark = () => markCurrent(list, address("etcd", selected));
  const drawList = () => {
    const query = {prefix: encode(prefix.value), text: encode(text.value.trim())};
    load(
      list,
      pagedList(
        page => call("etcd/list", {...query, after: page?.last}),
        key => h("li.entry", {}, link("etcd", key, keyName(key))),
      ),
    );
  };
  new MutationObserver(mark).observe(list, {childList: true, subtree: true});
  const select = item => {
    const key = keyOf(item);
    selected = key;
    mark();
    details.show({api: "etcd", name: key, changed: () => changed(key)}, () => {
      const present = h("div.stack", {});
      load(present, describe(key, changed));
      return present;
    });
  };
  const changed = key => {
    history.replaceState(null, "", address("etcd", key));
    select(key);
    drawList();
  };
  const create = () =>
    createDialog(
      {title: "New key", label: "Key", prefix: prefix.value, effect: "The new key has no lease."},
      (name, data) => call("etcd/put", {key: encode(name), data}).then(() => changed(encode(name))),
    );
  drawList();
  const left = h(
    "section.card.stack",
    {},
    searchForm("Search", drawList, prefix, text),
    list,
    h("div", {}, mayEdit() && button("New key", create)),
  );
  return {element: h("div.split", {}, left, details.element), select};
}

async function describe(key, changed) {
  if (!key)
    return h("p.empty", {}, "Select a key to see its value. Deleted keys are under History.");
  const kv = await call("etcd/get", {key});
  const reload = () =>
    call("etcd/get", {key}).catch(e => (e.status === 404 ? {isDeleted: true} : Promise.reject(e)));
  const name = keyName(key);
  const change = (api, data, {revision}, next) =>
    call(api, {key, revision, data}).then(
      () => changed(next),
      error => {
        if (isConflict(error)) changed(key);
        throw error;
      },
    );
  const save = (data, old) => change("etcd/put", data, old, key);
  return [
    h("div.stale", {}, stale(Date.now(), () => changed(key))),
    h(
      "div.row",
      {},
      mayEdit() && [
        button("Edit", () => editDialog(name, kv, save, reload)),
        button("Delete", () => deleteDialog(name, () => change("etcd/delete", null, kv, ""))),
      ],
    ),
    facts({
      Version: count(kv.version),
      "Created at revision": kv.created,
      "Changed at revision": kv.revision,
      Lease: kv.lease && code(kv.lease),
      "Expires in": kv.ttl && duration(1000 * kv.ttl),
    }),
    dataView(fromBase64(kv.data)),
  ];
}

// Links to the consoles of the other servers.

import {h, signInButton} from "./dom.js";
import {oneLine, sentence} from "./format.js";
import {samples} from "./samples.js";

const members = () => samples.at(-1)?.members ?? [];

// serverLink leads to the current page on another server. It is only text if that has no console.
export function serverLink(id, text) {
  const url = members().find(m => m.id === id && !m.self)?.console;
  return url ? h("a", {href: url + location.hash, rel: "noreferrer"}, text) : text;
}

export const otherServers = () =>
  members()
    .filter(m => m.console && !m.self)
    .map(m => serverLink(m.id, `Server ${m.id}`));

// kindFor returns the kind of credentials for which a note asks, if it does.
const kindFor = text => (text.includes("etcd user") ? "etcd" : /sign in/i.test(text) && "znode");

// notes shows why something is missing.
export function notes(all) {
  const note = n =>
    h(
      "p.notice.warn",
      {},
      n.server && [serverLink(n.server, `Server ${n.server}`), ": "],
      (n.server ? oneLine(n.text) : sentence(n.text)).replace(/\.?$/, ". "),
      kindFor(n.text) && signInButton(kindFor(n.text)),
    );
  return h("div.stack", {}, all?.map(note));
}

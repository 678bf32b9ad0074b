// @ts-check
// The card of the selected znode or key, with one tab for the present and one for the history.

import {button, code, fill, h} from "./dom.js";
import {keyName} from "./format.js";
import {historyView} from "./history.js";

// resumed is the tab of a page that is opened again, as after a sign-in.
let resumed = "Now";

/**
 * detailsCard returns the card, and a function that shows an item in it. Another item begins with
 * the present, because a search of the history is costly.
 * @param {AbortSignal} pageEnd
 */
export function detailsCard(pageEnd) {
  const element = h("section.card.stack", {id: "details"});
  let tabEnd = new AbortController();
  let openTab = "Now";
  pageEnd.addEventListener("abort", () => {
    resumed = pageEnd.reason === "reopen" ? openTab : "Now";
  });
  /**
   * @param {import("./restore.js").Item} item
   * @param {(signal: AbortSignal) => Element} present
   * @param {string} [label]
   */
  const show = (item, present, label = keyName(item.name)) => {
    const content = h("div", {});
    const tabs = ["Now", "History"].map(name => button(name, () => open(name)));
    /** @param {string} name */
    const open = name => {
      [openTab, resumed] = [name, "Now"];
      tabEnd.abort();
      tabEnd = new AbortController();
      const signal = AbortSignal.any([pageEnd, tabEnd.signal]);
      for (const tab of tabs) tab.setAttribute("aria-pressed", tab.textContent === name);
      fill(content, name === "Now" ? present(signal) : historyView(item, signal));
    };
    const title = h("h2", {}, item.name ? code(label) : "All keys");
    fill(element, h("div.row.tabs", {}, title, tabs), content);
    open(resumed);
  };
  return {element, show};
}

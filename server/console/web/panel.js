// Parts of a page whose content comes from the server.

import {button, fill, h, muted, notice, signInButton} from "./dom.js";
import {clock} from "./format.js";

export function problem(error) {
  // The page is opened again when the server serves.
  if (error.message === "This server is not serving clients.") {
    return notice(error.message, "bad.not-serving");
  }
  if (!error.signIn) return notice(error.message);
  return h("div.stack.empty", {}, h("p", {}, error.message), signInButton(error.signIn));
}

export const listInterval = 2000;

const latest = new WeakMap();

// load fills an element with the result of a promise, unless a later load has begun.
export async function load(element, promise) {
  latest.set(element, promise);
  const content = await promise.catch(problem);
  if (latest.get(element) === promise) fill(element, content);
}

// repeat calls action, and again some milliseconds after its end, while the page is visible.
export async function repeat(signal, pause, action) {
  while (!signal.aborted) {
    if (!document.hidden) await action();
    await new Promise(resolve => setTimeout(resolve, pause));
  }
}

// isAimedAt reports whether the user is about to press a button of a row, which must then stay.
export const isAimedAt = element =>
  element.querySelector("td button:is(:active, :focus-visible)") !== null ||
  (matchMedia("(hover)").matches && element.querySelector("td button:hover") !== null);

// stale says that something was loaded at a time, and does not update.
export const stale = (at, reload) => [
  h("span.warn", {}, `As of ${clock(at)}; not updating.`),
  button("Reload", reload),
];

// pagedList returns a list with a button for further pages. next gets the previous page, if there
// is one, and returns the following one. render returns the element for an item, and can reuse the
// one that the item had before. Further pages are loaded without a click for as long as needsMore
// is true for the last one. If isLive is true, a list of one page updates itself.
export async function pagedList(next, render, {needsMore = () => false, isLive = false} = {}) {
  const [status, list, footer] = [h("div.stale", {}), h("ul", {}), h("div", {})];
  const element = h("div", {}, status, list, footer);
  let rows = new Map();
  let pages = [];
  let loadedAt;
  let isLoading = false;
  const updates = () => isLive && pages.length === 1 && !pages[0].more;
  const draw = () => {
    const items = pages.flatMap(page => page.items).map(item => [item.path ?? item, item]);
    rows = new Map(items.map(([name, item]) => [name, render(item, rows.get(name))]));
    arrange(list, [...rows.values()]);
    fill(status, !updates() && stale(loadedAt, () => attempt(reload)));
    const {more, items: last} = pages.at(-1);
    const label = last.length > 0 ? "Show more" : "Continue search";
    const nothing = rows.size === 0 && !isLive && muted("Nothing found.");
    fill(footer, more ? button(label, () => attempt(showMore)) : nothing);
  };
  const reload = async () => {
    const [at, loaded] = [Date.now(), [await next()]];
    const wants = async page => loaded.length < pages.length || (await needsMore(page));
    while (loaded.at(-1).more && (await wants(loaded.at(-1)))) {
      loaded.push(await next(loaded.at(-1)));
    }
    [pages, loadedAt] = [loaded, at];
    draw();
  };
  const showMore = async () => {
    const shown = rows.size;
    pages.push(await next(pages.at(-1)));
    draw();
    list.children[shown]?.querySelector("a")?.focus();
  };
  const attempt = async action => {
    if (isLoading) return;
    isLoading = true;
    await action().catch(error => {
      if (error.signIn) isLive = false; // each refusal is a line in the audit log
      fill(status, stale(loadedAt, () => attempt(reload)), problem(error));
    });
    isLoading = false;
  };
  const poll = async () => {
    if (!element.isConnected) return;
    if (updates() && !document.hidden) await attempt(reload);
    setTimeout(poll, listInterval);
  };
  await reload();
  if (isLive) setTimeout(poll, listInterval);
  return element;
}

// arrange gives a list its rows. It does not move those that stay, so they keep the focus.
function arrange(list, rows) {
  const wanted = new Set(rows);
  for (const row of [...list.children]) if (!wanted.has(row)) row.remove();
  let following = list.firstChild;
  for (const row of rows) {
    if (row === following) following = row.nextSibling;
    else list.insertBefore(row, following);
  }
}

// listBox returns a container in which the arrow keys move between links and open znodes.
export function listBox() {
  const onkeydown = event => {
    const row = event.target.closest(".entry, tr");
    if (!row || event.altKey || !event.key.startsWith("Arrow")) return;
    event.preventDefault();
    const links = [...box.querySelectorAll("a")];
    const step = {ArrowDown: 1, ArrowUp: -1}[event.key];
    if (step) links[links.indexOf(row.querySelector("a")) + step]?.focus();
    else row.querySelector(`[aria-expanded=${event.key === "ArrowLeft"}]`)?.click();
  };
  const onfocusin = ({target}) => {
    // lets Tab leave the list
    if (!target.matches("a")) return;
    for (const a of box.querySelectorAll("a")) a.tabIndex = a === target ? 0 : -1;
  };
  const box = h("div.list", {onkeydown, onfocusin});
  return box;
}

// Parts of a page whose content comes from the server.

import {signIn} from "./account.js";
import {button, fill, h, muted, notice} from "./dom.js";

export function problem(error) {
  // The page is opened again when the server serves.
  if (error.message === "This server is not serving clients.") {
    return notice(error.message, "bad.not-serving");
  }
  if (!error.signIn) return notice(error.message);
  return h(
    "div.stack.empty",
    {},
    h("p", {}, error.message),
    h("button.primary", {onclick: () => signIn(error.signIn)}, "Sign in"),
  );
}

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

// pagedList returns a list with a button for further pages. next gets the previous page, if there
// is one, and returns the following one. render returns the element for an item.
// Further pages are loaded without a click for as long as needsMore is true for the last one.
export async function pagedList(next, render, needsMore = () => false) {
  const list = h("ul", {});
  const append = async previous => {
    const page = await next(previous);
    const items = page.items.map(render);
    if (page.more && (await needsMore(page))) {
      list.append(...items);
      await append(page);
      return items[0];
    }
    if (page.more) {
      const more = h(
        "li",
        {},
        button(items.length > 0 ? "Show more" : "Continue search", () => {
          more.remove();
          append(page).then(
            first => first?.querySelector("a, button")?.focus(),
            error => list.append(h("li", {}, problem(error))),
          );
        }),
      );
      items.push(more);
    }
    list.append(...items);
    if (!list.firstChild) list.append(h("li", {}, muted("Nothing found.")));
    return items[0];
  };
  await append();
  return list;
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

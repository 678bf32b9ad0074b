// Elements that all pages use. Strings always become text nodes, never markup.

// h creates an element from "tag.class.class". Attributes named on… are event listeners.
export function h(name, attributes, ...children) {
  const [tag, ...classes] = name.split(".");
  const element = ["svg", "path", "title"].includes(tag)
    ? document.createElementNS("http://www.w3.org/2000/svg", tag)
    : document.createElement(tag);
  element.classList.add(...classes);
  for (const [key, value] of Object.entries(attributes)) {
    if (key.startsWith("on")) element.addEventListener(key.slice(2), value);
    else if (value !== false) element.setAttribute(key, value);
  }
  return fill(element, children);
}

// fill replaces the children of an element. It leaves out false, null and undefined.
export function fill(element, ...children) {
  element.replaceChildren(...children.flat(Infinity).filter(c => c !== false && c != null));
  return element;
}

// update is fill for elements. Those without changes keep their selection and the position of a
// screen reader.
export function update(element, parts) {
  if (element.children.length !== parts.length) return fill(element, parts);
  for (const [i, old] of [...element.children].entries()) {
    if (!old.isEqualNode(parts[i])) old.replaceWith(parts[i]);
  }
}

export const code = text => h("code", {}, text);
export const muted = text => h("p.muted", {}, text);
export const badge = (text, tone = "muted") => h(`span.badge.${tone}`, {}, text);
export const notice = (text, tone = "bad") => h(`p.notice.${tone}`, {role: "alert"}, text);
export const button = (text, onclick) => h("button", {type: "button", onclick}, text);
export const section = (title, ...content) => h("section", {}, h("h3", {}, title), content);

// address returns the fragment of the URL for an item on a page.
export const address = (page, item) =>
  `#${page}/${encodeURIComponent(item).replaceAll("%2F", "/")}`;
export const link = (page, item, text) => h("a", {href: address(page, item)}, code(text));

// markCurrent marks the links to href in a container.
export function markCurrent(container, href) {
  for (const a of container.querySelectorAll("a")) {
    if (a.getAttribute("href") === href) a.setAttribute("aria-current", "true");
    else a.removeAttribute("aria-current");
  }
}

// facts shows the properties of an object that are not undefined.
export function facts(values) {
  return h(
    "dl.facts",
    {},
    Object.entries(values).map(
      ([name, value]) => value !== undefined && h("div", {}, h("dt", {}, name), h("dd", {}, value)),
    ),
  );
}

// table shows rows of cells. more means that there are further rows.
export function table(headings, rows, more = false) {
  if (rows.length === 0) return muted("None.");
  const cell = (content, i) => h("td", {"data-heading": headings[i]}, content);
  return [
    h(
      "table",
      {},
      h(
        "thead",
        {},
        h(
          "tr",
          {},
          headings.map(text => h("th", {scope: "col"}, text)),
        ),
      ),
      h(
        "tbody",
        {},
        rows.map(row => h("tr", {}, row.map(cell))),
      ),
    ),
    more && muted(`Only ${rows.length} are shown.`),
  ];
}

export const searchField = label =>
  h("input", {
    type: "search",
    placeholder: label,
    "aria-label": label,
    autocapitalize: "off",
    spellcheck: "false",
  });

export function searchForm(label, action, ...fields) {
  const onsubmit = event => {
    event.preventDefault();
    action();
  };
  return h("form.row", {role: "search", onsubmit}, fields, h("button", {}, label));
}

// signInButton asks for the credentials of a kind: "znode" or "etcd".
export const signInButton = kind =>
  h(
    "button.primary",
    {type: "button", onclick: () => dispatchEvent(new CustomEvent("signin", {detail: kind}))},
    "Sign in",
  );

// report shows a result until the user dismisses it or opens another page.
export function report(text, tone) {
  const place = document.getElementById("result");
  const dismiss = button("Dismiss", () => fill(place));
  fill(place, h(`div.notice.row.spread.${tone}`, {}, h("p", {}, text), dismiss));
}

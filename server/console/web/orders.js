// @ts-check
// Limiting a client, and ending a session. Each order sends the event "order" to the window.

import {signIn} from "./account.js";
import {call} from "./api.js";
import {dialog} from "./dialog.js";
import {button, code, h, muted, notice, report, table} from "./dom.js";
import {count, duration, oneLine, size, time} from "./format.js";
import {mayEdit} from "./samples.js";
import {notes} from "./servers.js";
import {readable} from "./urlname.js";

/**
 * @typedef {{client?: string, identity?: string, session?: string}} Row
 * @typedef {{address?: string, identity?: string}} Client
 * @typedef {Client & {requestsPerSecond?: number, bytesPerSecond?: number, until: number}} Limit
 */

/** @param {Client} client */
const nameOf = ({address, identity}) =>
  address ? `address ${address}` : `identity ${oneLine(identity)}`;

/**
 * give sends an order, and reports its effect and the members that do not obey.
 * @param {string} name
 * @param {object} fields
 * @param {(timeout: number) => string} effect
 */
async function give(name, fields, effect) {
  const {timeout, warning = ""} = await call(`order/${name}`, fields);
  report(`${effect(timeout)} ${warning}`, warning ? "warn" : "good");
  dispatchEvent(new Event("order"));
}

/**
 * asAdministrator calls open if the user may give orders, if necessary after a sign-in.
 * @param {(texts: {fencing: string}) => unknown} open
 */
function asAdministrator(open) {
  call("order/check").then(open, async error => {
    if (!error.signIn) report(error.message, "bad");
    else if (await signIn(error.signIn, error.message)) asAdministrator(open);
  });
}

/** @param {Row} row */
function limitDialog({client, identity}) {
  /** @type {Client[]} */
  const clients = [];
  if (client) clients.push({address: client.replace(/^(?:\[(.*)\]|([^:]*)):\d+$/, "$1$2")});
  if (identity) clients.push({identity: identity.replace(/^\w+:/, "")});
  const who = h(
    "select",
    {},
    clients.map(c => h("option", {}, nameOf(c))),
  );
  const requests = h("input", {value: "100", inputmode: "numeric", autofocus: ""});
  const bytes = h("input", {placeholder: "No limit, or a size such as 1MiB"});
  const period = h("input", {value: "30m", required: ""});
  const form = [
    h("label", {}, "Apply to", who),
    h("label", {}, "Requests per second", requests),
    h("label", {}, "Bytes per second", bytes),
    h("label", {}, "Duration", period),
    muted("Rate limits apply per member. Clients keep their sessions."),
  ];
  dialog("Set a rate limit", form, "Limit", () => {
    const chosen = clients[who.selectedIndex];
    const rates = {requests: requests.value.trim(), bytes: bytes.value.trim()};
    const effect = () => `Rate limit set for ${nameOf(chosen)}. See the Traffic page.`;
    return give("limit", {...chosen, ...rates, for: period.value.trim()}, effect);
  });
  requests.select();
}

/**
 * @param {Row} row
 * @param {string} fencing
 */
async function endDialog({session, client}, fencing) {
  const held = await call("session", {id: session}).catch(() => null);
  if (held && !held.open) return report(`Session ${session} is no longer open.`, "warn");
  /** @type {string[]} */
  const paths = held?.ephemerals.items ?? [];
  const rows = paths.map(path => [code(readable(path))]);
  const content = [
    h("p", {}, code(session)),
    h("p", {}, "Client: ", oneLine(held?.owner ?? client ?? "unknown")),
    held?.notes && notes(held.notes),
    h("p", {}, "The connection closes immediately. Ephemeral znodes are deleted after the " +
      "session timeout."),
    rows.length > 0 && h("div.scroll", {}, table(["Ephemeral znodes"], rows, held.ephemerals.more)),
    notice(fencing, "warn"),
  ];
  /** @param {number} timeout */
  const effect = timeout =>
    `Session ${session} is disconnected and expires in about ${duration(timeout)}.`;
  dialog("End a session", content, "End session", () => give("end", {session}, effect), "danger");
}

/**
 * clientActions returns the buttons for a row. Their titles name the client, so that a list is
 * drawn again if only that has changed.
 * @param {Row} row
 */
export function clientActions(row) {
  const title = oneLine([row.client, row.identity, row.session].filter(Boolean).join(" "));
  const limit = () => asAdministrator(() => limitDialog(row));
  const end = () => asAdministrator(({fencing}) => endDialog(row, fencing));
  return (
    mayEdit() && [
      (row.client || row.identity) && h("button", {title, onclick: limit}, "Limit…"),
      row.session && h("button", {title, onclick: end}, "End session…"),
    ]
  );
}

/** @param {Client} client */
function liftDialog({address, identity}) {
  const name = nameOf({address, identity});
  dialog("Remove a rate limit", h("p", {}, `Remove the rate limit for ${name}?`), "Remove", () =>
    give("lift", {address, identity}, () => `Rate limit removed for ${name}.`),
  );
}

/** @param {Limit[]} limits */
export function limitsCard(limits) {
  const rows = limits.map(l => [
    code(nameOf(l)),
    l.requestsPerSecond ? count(l.requestsPerSecond) : "–",
    l.bytesPerSecond ? size(l.bytesPerSecond) : "–",
    time(l.until),
    mayEdit() && button("Remove…", () => asAdministrator(() => liftDialog(l))),
  ]);
  const list = table(["Client", "Requests/s", "Bytes/s", "Until", ""], rows);
  return h("section.card", {id: "limits"}, h("h2", {}, "Rate limits"), list);
}

// @ts-check
// Modal dialogs. They stay open after an error, so the user's input is not lost.

import {button, fill, h, muted, notice, signInButton} from "./dom.js";
import {oneLine} from "./format.js";

/** @typedef {Error & {status?: number, signIn?: string}} Failure */

/** @param {Failure} error */
const explain = error => [
  notice(oneLine(error.message)),
  error.signIn && h("div", {}, signInButton(error.signIn)),
];

/** @param {Failure} error */
export const isConflict = error => error.status === 409;

/**
 * dialog shows a form until the user cancels it or action succeeds. It also stays open if action
 * returns false. The result is a promise of whether action has succeeded. A request that has been
 * sent may take effect, so the user cannot cancel a running action unless it calls allowCancel.
 * @param {string} title
 * @param {unknown} content
 * @param {string} label
 * @param {(allowCancel: () => void) => unknown} action
 * @returns {Promise<boolean>}
 */
export function dialog(title, content, label, action, tone = "primary") {
  const problem = h("div.stack", {});
  const submit = h(`button.${tone}`, {type: "submit"}, label);
  const cancel = button("Cancel", () => box.close());
  /** @param {boolean} allowed */
  const allowCancel = allowed => {
    cancel.disabled = !allowed;
    box.setAttribute("closedby", allowed ? "closerequest" : "none");
  };
  /** @param {Event} event */
  const onsubmit = async event => {
    event.preventDefault();
    submit.disabled = true;
    allowCancel(false);
    fill(problem);
    try {
      if ((await action(() => allowCancel(true))) !== false) box.close("done");
    } catch (error) {
      fill(problem, explain(/** @type {Failure} */ (error)));
    }
    allowCancel(true);
    submit.disabled = false;
    submit.focus();
  };
  /** @param {Event} event */
  const oncancel = event => cancel.disabled && event.preventDefault();
  const buttons = h("div.row.end", {}, cancel, submit);
  const form = h("form.stack", {onsubmit}, h("h2", {}, title), content, problem, buttons);
  const box = h("dialog", {"aria-label": title, oncancel}, form);
  const forgetRefusal = () => fill(problem);
  addEventListener("account", forgetRefusal);
  document.body.append(box);
  box.showModal();
  return new Promise(resolve =>
    box.addEventListener("close", () => {
      box.remove();
      removeEventListener("account", forgetRefusal);
      dispatchEvent(new Event("dialogclosed"));
      resolve(box.returnValue === "done");
    }),
  );
}

/** @typedef {{content: unknown, action?: (allowCancel: () => void) => Promise<unknown>}} Preview */

/**
 * previewDialog is a dialog whose content takes time. It can be confirmed only if the preview has
 * an action. A sign-in or a conflict renews the preview. The signal ends when the dialog closes.
 * @param {string} title
 * @param {string} label
 * @param {(signal: AbortSignal) => Promise<Preview>} prepare
 */
export function previewDialog(title, label, prepare) {
  const closed = new AbortController();
  const body = h("div.stack", {});
  /** @type {Preview} */
  let preview;
  const renew = async () => {
    fill(body, muted("Preparing the preview…"));
    submit.disabled = true;
    preview = await prepare(closed.signal).catch(error => ({content: explain(error)}));
    fill(body, preview.content);
    submit.disabled = !preview.action;
  };
  dialog(title, body, label, allowCancel =>
    (preview.action?.(allowCancel) ?? Promise.resolve(false)).catch(async error => {
      if (isConflict(error)) await renew();
      throw error;
    }),
  ).then(() => closed.abort());
  const submit = body.closest("form").querySelector("[type=submit]");
  addEventListener("account", renew, {signal: closed.signal});
  renew();
}

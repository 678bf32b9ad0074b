// @ts-check
// The dialogs that restore a version or a deleted subtree, after a preview.

import {call, job} from "./api.js";
import {previewDialog} from "./dialog.js";
import {diffView} from "./diff.js";
import {code, fill, h, muted, report, table} from "./dom.js";
import {count, decode, fromBase64, keyName, plural, time} from "./format.js";

/**
 * @typedef {object} Item A znode or a key.
 * @property {"znode" | "etcd"} api
 * @property {string} name The path or key, in base64.
 * @property {() => void} changed Draws the page again.
 * @typedef {{items: {name: string, text: string}[], more: boolean}} Steps
 * @typedef {{created: number, differing: number, ephemerals: number}} Counts
 * @typedef {Counts & {steps: Steps, failures: Steps}} Answer
 * @typedef {import("./dialog.js").Preview} Preview
 * @typedef {{root: string, zxid?: string, revisions?: string}} Source
 */

/** @type {Record<string, string>} */
const effects = {
  create: "will be created",
  differs: "modified since; left unchanged",
  counter: "sequence counter will be raised",
};

/** @param {Steps} steps */
function stepsTable({items, more}) {
  const rows = items.map(s => [code(keyName(s.name)), effects[s.text] ?? s.text]);
  return rows.length > 0 && h("div.scroll", {}, table(["Name", "Effect"], rows, more));
}

/**
 * previewSubtree finds what a restore would create. For a range of zxids or revisions, that is what
 * a series of deletions deleted below root. For one zxid, it is the znode root of that state.
 * @param {Item} item
 * @param {Source} source
 * @param {AbortSignal} signal
 * @returns {Promise<Preview>}
 */
async function previewSubtree(item, source, signal) {
  const [name, noun] = [`${item.api}/restore`, item.api === "etcd" ? "key" : "znode"];
  /** @type {Answer} */
  const plan = await job(name, {...source, alone: true, preview: true}, signal);
  const state = source.zxid?.includes("..") === false ? `zxid ${source.zxid}` : "the deletion";
  const summary = `This creates ${plural(plan.created, noun)} as of ${state}.`;
  const content = h(
    "div.stack",
    {},
    h("p", {}, plan.created ? `${summary} Existing ones are unchanged.` : "Nothing is missing."),
    plan.ephemerals > 0 &&
      muted(`Skipped: ${count(plan.ephemerals)} that belonged to a session or a lease.`),
    stepsTable(plan.failures),
    stepsTable(plan.steps),
  );
  /** @param {() => void} allowCancel */
  const action = async allowCancel => {
    allowCancel();
    /** @type {Answer} */
    const done = await job(name, {...source, alone: true}, signal).finally(() => {
      item.changed();
      if (signal.aborted) report("The restore was cancelled, and may be incomplete.", "warn");
    });
    if (done.failures.items.length === 0) {
      return report(`Restored ${plural(done.created, noun)}.`, "good");
    }
    fill(content, stepsTable(done.failures));
    throw new Error(`The restore is incomplete. It created ${plural(done.created, noun)}.`);
  };
  const hasWork = plan.created > 0 || plan.steps.items.some(s => s.text === "counter");
  return {content, action: hasWork ? action : undefined};
}

/**
 * @param {Item} item
 * @param {Source} source
 */
export function restoreDeleted(item, source) {
  previewDialog(`Restore ${keyName(source.root)}`, "Restore", signal =>
    previewSubtree(item, source, signal),
  );
}

/**
 * restoreVersion writes earlier data like an edit, so it fails if the preview is out of date.
 * @param {Item} item
 * @param {{type: string, zxid: string, time: number, data: string | null}} version
 */
export function restoreVersion(item, version) {
  const isKey = item.api === "etcd";
  const target = isKey ? {key: item.name} : {path: decode(fromBase64(item.name))};
  previewDialog(`Restore ${keyName(item.name)}`, "Restore", async signal => {
    const now = await call(`${item.api}/get`, target).catch(error => {
      if (error.status !== 404) throw error;
    });
    if (!now && version.type === "snapshot") throw new Error("Undo the deletion first.");
    // A deleted znode also needs its ACL, its type and its parents.
    if (!now && !isKey) return previewSubtree(item, {root: item.name, zxid: version.zxid}, signal);
    const effect = now ? "replaces the current data" : "becomes a new key without a lease";
    const edit = {...target, data: version.data, mzxid: now?.mzxid, revision: now?.revision};
    return {
      content: [
        h("p", {}, `The data from ${time(version.time)} ${effect}.`),
        diffView(fromBase64(now?.data), fromBase64(version.data)),
      ],
      action: async () => {
        await call(isKey ? "etcd/put" : "znode/set", edit);
        item.changed();
        report(`Restored the data from ${time(version.time)}.`, "good");
      },
    };
  });
}

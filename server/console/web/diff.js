// @ts-check
// The differences between two values, line by line.

import {h, muted} from "./dom.js";
import {decode, hexDump, indentJSON, isCRLF, plural, prose, visible} from "./format.js";

/** @typedef {{sign: " " | "-" | "+", text: string}} Line */

const context = 3; // unchanged lines around a change
const maxLines = 2000;
const maxTable = 4e6; // above this product of the lengths, a whole block counts as replaced

/**
 * toLines splits both values in the most readable format that shows a difference.
 * @param {Uint8Array[]} values
 * @returns {string[][]}
 */
function toLines(values) {
  const texts = values.map(decode);
  // prose would hide a change of the line ends.
  const lineEnds = new Set(texts.filter(text => text?.includes("\n")).map(isCRLF));
  const formats = [texts.map(indentJSON), texts]
    .filter(pair => !pair.includes(null))
    .map(pair => pair.map(lineEnds.size > 1 ? visible : prose));
  const pair = formats.find(([a, b]) => a !== b) ?? values.map(hexDump);
  return pair.map(text => (text === "" ? [] : text.split("\n")));
}

/** @type {(sign: Line["sign"], texts: string[]) => Line[]} */
const marked = (sign, texts) => texts.map(text => ({sign, text}));

/**
 * align keeps a longest common subsequence of the lines.
 * @param {string[]} a
 * @param {string[]} b
 */
function align(a, b) {
  if (a.length * b.length > maxTable) return [...marked("-", a), ...marked("+", b)];
  // common[i * width + j] is the length of that subsequence for a from i on, and b from j on.
  const width = b.length + 1;
  const common = new Uint16Array((a.length + 1) * width);
  for (let i = a.length - 1; i >= 0; i--) {
    for (let j = b.length - 1; j >= 0; j--) {
      const at = i * width + j;
      common[at] =
        a[i] === b[j] ? common[at + width + 1] + 1 : Math.max(common[at + width], common[at + 1]);
    }
  }
  /** @type {Line[]} */
  const lines = [];
  let [i, j] = [0, 0];
  while (i < a.length && j < b.length) {
    const at = i * width + j;
    const sign = a[i] === b[j] ? " " : common[at + width] >= common[at + 1] ? "-" : "+";
    lines.push({sign, text: sign === "+" ? b[j] : a[i]});
    if (sign !== "+") i++;
    if (sign !== "-") j++;
  }
  return [...lines, ...marked("-", a.slice(i)), ...marked("+", b.slice(j))];
}

/**
 * @param {string[]} a
 * @param {string[]} b
 */
function compare(a, b) {
  const shorter = Math.min(a.length, b.length);
  let [head, tail] = [0, 0];
  while (head < shorter && a[head] === b[head]) head++;
  while (head + tail < shorter && a.at(-1 - tail) === b.at(-1 - tail)) tail++;
  return [
    ...marked(" ", a.slice(0, head)),
    ...align(a.slice(head, a.length - tail), b.slice(head, b.length - tail)),
    ...marked(" ", a.slice(a.length - tail)),
  ];
}

/**
 * diffView shows what changes from one value to another.
 * @param {Uint8Array} from
 * @param {Uint8Array} to
 */
export function diffView(from, to) {
  if (from.length === to.length && from.every((byte, i) => byte === to[i])) {
    return muted("No differences.");
  }
  const [a, b] = toLines([from, to]);
  const lines = compare(a, b);
  const tags = {" ": "span", "-": "del.bad", "+": "ins.good"};
  const shown = [];
  let omitting = false;
  for (const [i, {sign, text}] of lines.entries()) {
    if (shown.length === maxLines) {
      shown.push(h("span.warn", {}, `Not shown: ${plural(lines.length - i, "more line")}`));
      break;
    }
    const isNear = lines.slice(Math.max(0, i - context), i + context + 1).some(l => l.sign !== " ");
    if (isNear) shown.push(h(tags[sign], {}, `${sign} ${text}`));
    else if (!omitting) shown.push(h("span.muted", {}, "  …"));
    omitting = !isNear;
  }
  return h("pre.diff", {tabindex: 0}, shown);
}

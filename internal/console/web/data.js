// Shows and edits the data of znodes and etcd keys.

import {button, code, dialog, fill, h, muted} from "./dom.js";
import {
  asText,
  decode,
  fromHex,
  hexDump,
  indentJSON,
  oneLine,
  size,
  toBase64,
  toHex,
  utf8,
  visible,
} from "./format.js";

// dataView shows bytes. The button of a format that the user has chosen has data-chosen.
export function dataView(bytes, chosen) {
  if (bytes.length === 0) return h("section", {}, h("h3", {}, "Data"), muted("None."));
  const text = decode(bytes);
  const json = indentJSON(text);
  const formats = {Text: () => asText(bytes), JSON: () => visible(json), Hex: () => hexDump(bytes)};
  if (json === null) delete formats.JSON;
  const output = h("pre", {tabindex: 0});
  const buttons = Object.keys(formats).map(name => button(name, () => show((chosen = name))));
  const show = name => {
    fill(output, formats[name]()).className = name.toLowerCase();
    for (const b of buttons) {
      b.setAttribute("aria-pressed", b.textContent === name);
      b.toggleAttribute("data-chosen", b.textContent === chosen);
    }
  };
  const best = json !== null ? "JSON" : text === null || text.includes("\0") ? "Hex" : "Text";
  show(chosen in formats ? chosen : best);
  return [h("div.row", {}, h("h3", {}, `Data, ${size(bytes.length)}`), buttons), output];
}

// dataField edits bytes. It uses hex for data that a text field would change or hide.
function dataField(bytes) {
  const text = decode(bytes);
  const isText = text !== null && text === visible(text);
  const area = h("textarea", {rows: 10, spellcheck: "false"}, isText ? text : toHex(bytes));
  return {
    element: h("label", {}, isText ? "Data" : "Data in hex", area),
    bytes: () => (isText ? utf8(area.value) : fromHex(area.value)),
  };
}

function confirm(verb, name, effect, action, tone) {
  const content = [h("p", {}, code(oneLine(name))), muted(effect)];
  return dialog("Confirm the change", content, verb, action, tone);
}

// The following functions return a promise of whether the change was made. save gets base64.

export function editDialog(name, old, save) {
  const field = dataField(old);
  return dialog(`Edit ${oneLine(name)}`, field.element, "Save…", () => {
    const data = field.bytes();
    const effect = `Replaces ${size(old.length)} with ${size(data.length)} of new data.`;
    return confirm("Save", name, effect, () => save(toBase64(data)));
  });
}

export function createDialog({title, label, prefix, effect}, save) {
  const name = h("input", {
    value: prefix,
    required: "",
    autocapitalize: "off",
    spellcheck: "false",
  });
  name.setSelectionRange(prefix.length, prefix.length);
  const field = dataField(new Uint8Array());
  return dialog(title, [h("label", {}, label, name), field.element], "Create…", () =>
    confirm("Create", name.value, effect, () => save(name.value, toBase64(field.bytes()))),
  );
}

export const deleteDialog = (name, remove) =>
  confirm("Delete", name, "It will be deleted on all servers.", remove, "danger");

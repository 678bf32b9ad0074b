// Shows and edits the data of znodes and etcd keys.

import {dialog, isConflict} from "./dialog.js";
import {button, code, fill, h, muted, notice} from "./dom.js";
import {
  asText,
  decode,
  fromBase64,
  fromHex,
  hexDump,
  indentJSON,
  isCRLF,
  oneLine,
  prose,
  size,
  toBase64,
  toHex,
  utf8,
  withLF,
} from "./format.js";

// dataView shows bytes. The button of a format that the user has chosen has data-chosen.
export function dataView(bytes, chosen) {
  if (bytes.length === 0) return h("section", {}, h("h3", {}, "Data"), muted("None."));
  const text = decode(bytes);
  const json = indentJSON(text);
  const formats = {
    Text: () => prose(asText(bytes)),
    JSON: () => prose(json),
    Hex: () => hexDump(bytes),
  };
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
  const title = `Data, ${size(bytes.length)}${isCRLF(text ?? "") ? ", CRLF line ends" : ""}`;
  return [h("div.row", {}, h("h3", {}, title), buttons), output];
}

// editable returns the text of bytes, or null if a text field would change them.
function editable(bytes) {
  const text = decode(bytes);
  return text === null || /(?![\n\t])\p{Cc}/u.test(withLF(text)) ? null : text;
}

// dataField edits bytes as text or as hex.
function dataField(initial) {
  const area = h("textarea", {rows: 10, spellcheck: "false"});
  const crlf = h("input", {type: "checkbox"});
  const lineEnds = h("label.check", {}, crlf, "CRLF line ends");
  const hint = h("div", {});
  let format;
  const bytes = () => {
    if (format === "Hex") return fromHex(area.value);
    return utf8(crlf.checked ? area.value.replaceAll("\n", "\r\n") : area.value);
  };
  const show = (name, data) => {
    const text = name === "Hex" ? toHex(data) : editable(data);
    if (text === null) {
      throw new Error("Only hex can keep this data: it is binary, or has mixed line ends.");
    }
    [format, area.value, crlf.checked] = [name, text, isCRLF(text)];
    lineEnds.hidden = name === "Hex";
    for (const b of buttons) b.setAttribute("aria-pressed", b.textContent === name);
    const hides = prose(text) !== withLF(text);
    fill(hint, hides && notice("This text contains invisible characters. Hex shows them.", "warn"));
  };
  const choose = name => {
    try {
      if (name !== format) show(name, bytes());
    } catch (error) {
      fill(hint, notice(error.message));
    }
  };
  const buttons = ["Text", "Hex"].map(name => button(name, () => choose(name)));
  show(editable(initial) === null ? "Hex" : "Text", initial);
  const controls = h("div.row", {}, buttons, lineEnds);
  return {element: [h("label", {}, "Data", area), controls, hint], bytes};
}

function confirm(verb, name, effect, action, tone) {
  const content = [h("p", {}, code(oneLine(name))), muted(effect)];
  return dialog("Confirm the change", content, verb, action, tone);
}

// The following functions return a promise of whether the change was made. save gets base64.

// editDialog passes the version that the user replaces to save. After a conflict it shows the
// version that reload returns, and the user can replace that one.
export function editDialog(name, old, save, reload) {
  const field = dataField(fromBase64(old.data));
  const theirs = h("div.stack.conflict", {});
  return dialog(`Edit ${oneLine(name)}`, [theirs, field.element], "Save…", async () => {
    const [data, replaced] = [field.bytes(), old];
    const rebase = async error => {
      if (!isConflict(error)) throw error;
      old = await reload();
      const text = old.isDeleted
        ? "Another client deleted the key. Save again to create it, without a lease."
        : "Another client changed the value, so yours was not saved. Save again to replace this:";
      fill(theirs, notice(text, "warn"), !old.isDeleted && dataView(fromBase64(old.data)));
    };
    const sizes = [fromBase64(old.data), data].map(bytes => size(bytes.length));
    const effect = `Replaces ${sizes[0]} with ${sizes[1]} of new data.`;
    const done = await confirm("Save", name, effect, () => save(toBase64(data), old).catch(rebase));
    return done && old === replaced;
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
  return dialog(title, [h("label", {}, label, name), field.element], "Create…", () => {
    const data = toBase64(field.bytes());
    return confirm("Create", name.value, effect, () => save(name.value, data));
  });
}

export const deleteDialog = (name, remove) =>
  confirm("Delete", name, "It will be deleted on all servers.", remove, "danger");

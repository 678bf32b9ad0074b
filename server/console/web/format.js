// Texts for numbers, times and bytes.

export const count = n => Math.round(n).toLocaleString("en");
export const plural = (n, noun) => `${count(n)} ${noun}${n === 1 ? "" : "s"}`;
const rounded = n => (n >= 100 ? count(n) : String(Number(n.toPrecision(2))));

export function size(bytes) {
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  const power = Math.min(4, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  return `${rounded(bytes / 1024 ** power)} ${units[power]}`;
}

export function duration(ms) {
  const units = [
    [864e5, "d"],
    [36e5, "h"],
    [6e4, "min"],
    [1e3, "s"],
    [1, "ms"],
    [1e-3, "µs"],
  ];
  const [length, unit] = units.find(([length]) => ms >= length) ?? units.at(ms > 0 ? -1 : -2);
  return `${rounded(ms / length)} ${unit}`;
}

// The Swedish format is 2026-01-31 23:59:59.
export const time = ms => (ms ? new Date(ms).toLocaleString("sv") : "–");

export const clock = value => new Date(value).toLocaleTimeString("sv");

export const utf8 = text => new TextEncoder().encode(text);
export const latin1 = bytes => Array.from(bytes, b => String.fromCharCode(b)).join("");
export const toBase64 = bytes => btoa(latin1(bytes));
export const fromBase64 = text => Uint8Array.from(atob(text ?? ""), c => c.charCodeAt(0));
const hexByte = b => b.toString(16).padStart(2, "0");
export const toHex = bytes => Array.from(bytes, hexByte).join(" ");

export function fromHex(text) {
  const digits = text.replace(/\s/g, "");
  if (digits.length % 2 !== 0 || /[^0-9a-f]/i.test(digits)) {
    throw new Error("Expected pairs of hexadecimal digits.");
  }
  return Uint8Array.from(digits.match(/../g) ?? [], pair => parseInt(pair, 16));
}

// decode returns null if the bytes are not UTF-8.
export function decode(bytes) {
  try {
    return new TextDecoder("utf-8", {fatal: true, ignoreBOM: true}).decode(bytes);
  } catch {
    return null;
  }
}

const escape = c => "\\u" + c.codePointAt(0).toString(16).padStart(4, "0");

// visible escapes characters that are invisible or change the direction of text.
export const visible = text => text.replace(/(?![\n\t])[\p{Cc}\p{Cf}\u2028\u2029]/gu, escape);
export const oneLine = text => visible(text).replace(/[\n\t]/g, escape);

// isCRLF reports whether a text has line ends, and all of them are CRLF.
export const isCRLF = text => text.includes("\r\n") && !/\r(?!\n)|(?<!\r)\n/.test(text);
export const withLF = text => (isCRLF(text) ? text.replaceAll("\r\n", "\n") : text);

// These invisible characters are part of ordinary writing: the tags of a flag, and a joiner or a
// direction mark after a character that is not ASCII, as in emoji and Persian.
const ordinary =
  /(\u{1f3f4}[\u{e0061}-\u{e007a}]{2,6}\u{e007f}|[^\p{ASCII}\p{C}\p{Z}][\u200c-\u200f])/u;

// prose is like visible, but leaves ordinary writing and CRLF line ends as they look elsewhere.
export const prose = text =>
  withLF(text)
    .split(ordinary)
    .map((part, i) => (i % 2 === 1 ? part : visible(part)))
    .join("");

// sentence gives a text of the server a capital letter and a full stop.
export const sentence = text =>
  oneLine(text)
    .replace(/^(?!etcd|zebu)[a-z](?=[a-z]* )/, c => c.toUpperCase())
    .replace(/\.?$/, ".");

// asText escapes bytes that are not UTF-8.
export const asText = bytes =>
  decode(bytes) ?? latin1(bytes).replace(/[^ -~]/g, c => "\\x" + hexByte(c.charCodeAt(0)));

export const keyName = base64 => oneLine(asText(fromBase64(base64)));

export function hexDump(bytes) {
  const lines = [];
  for (let i = 0; i < bytes.length; i += 16) {
    const part = bytes.subarray(i, i + 16);
    const letters = latin1(part).replace(/[^ -~]/g, ".");
    lines.push(`${i.toString(16).padStart(6, "0")}  ${toHex(part).padEnd(47)}  ${letters}`);
  }
  return lines.join("\n");
}

// indentJSON returns null unless text is a JSON object or array. It changes only white space,
// because JSON.stringify would round large numbers and drop repeated keys.
export function indentJSON(text) {
  try {
    if (!(JSON.parse(text) instanceof Object)) return null;
  } catch {
    return null;
  }
  let depth = 0;
  const newline = change => "\n" + "  ".repeat(Math.min((depth += change), 20));
  return text.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[{}[\],:]|\s+/g, token => {
    switch (token) {
      case "{":
      case "[":
        return token + newline(1);
      case "}":
      case "]":
        return newline(-1) + token;
      case ",":
        return token + newline(0);
      case ":":
        return ": ";
      default:
        return token.trim();
    }
  });
}

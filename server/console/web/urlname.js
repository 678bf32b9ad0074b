// @ts-check
// Znodes whose name is an encoded URL, such as Dubbo's providers and consumers.

import {code, h, section, table} from "./dom.js";
import {oneLine} from "./format.js";

/**
 * parse returns null unless a name is such a URL.
 * @param {string} name
 */
function parse(name) {
  if (!/^[a-z][\w.-]*%3A%2F%2F/i.test(name)) return null;
  try {
    const text = decodeURIComponent(name.replaceAll("+", " "));
    const [, origin, path, query] = /^(.*?:\/\/[^/?&]*)([^?&]*).?(.*)$/s.exec(text) ?? [];
    const pairs = query.split("&").filter(Boolean);
    const parameters = pairs.map(pair => pair.split("=")).map(([key, ...v]) => [key, v.join("=")]);
    return {origin, path, parameters};
  } catch {
    return null;
  }
}

/** @param {string} name */
export const isURL = name => parse(name) !== null;

/**
 * shortName keeps what distinguishes the providers of one service.
 * @param {string} name
 */
function shortName(name) {
  const url = parse(name);
  if (!url) return name;
  const values = Object.fromEntries(url.parameters);
  const address = url.origin + (url.path === `/${values.interface}` ? "" : url.path);
  return [address, values.application, values.group, values.version].filter(Boolean).join(" ");
}

/**
 * readable returns the text for a name or a path.
 * @param {string} path
 */
export const readable = path => oneLine(path.split("/").map(shortName).join("/"));

/**
 * urlView shows the parameters in the last name of a path. The raw path is folded.
 * @param {string} path
 */
export function urlView(path) {
  const names = path.split("/");
  const url = parse(names[names.length - 1]);
  const rows = url?.parameters.map(pair => pair.map(text => code(oneLine(text))));
  return (
    names.some(isURL) && [
      h("details.raw", {}, h("summary", {}, "Raw name"), code(oneLine(path))),
      rows && section("Parameters", h("div.parameters", {}, table(["Name", "Value"], rows))),
    ]
  );
}

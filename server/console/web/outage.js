// @ts-check
// The banner that all pages have while this server has no leader.

import {code, facts, h} from "./dom.js";
import {oneLine} from "./format.js";
import {serverLink} from "./servers.js";

/**
 * @typedef {{millis: number, zxid: string, cause?: string, advice?: string,
 *   recovery?: string[]}} Outage
 * @typedef {{id: string, role: string, self: boolean}} Member
 */

/** @param {number} millis */
function elapsed(millis) {
  const seconds = Math.floor(millis / 1000);
  const minutes = Math.floor(seconds / 60);
  if (minutes >= 60) return `${Math.floor(minutes / 60)} h ${minutes % 60} min`;
  return minutes > 0 ? `${minutes} min ${seconds % 60} s` : `${seconds} s`;
}

/**
 * describe returns the title and the next step.
 * @param {Outage} outage
 * @param {Member[]} members
 */
function describe({cause, advice}, members) {
  const leader = members.find(m => m.role === "leader" && !m.self);
  if (leader) {
    const link = serverLink(leader.id, `server ${leader.id}`);
    return [
      `This server is out of service, but server ${leader.id} is the leader`,
      ["Use the console on ", link, ". The Events page shows what this server is waiting for."],
    ];
  }
  const status = code("zebu status");
  const recover = ["If they are permanently lost, ", status, " shows how to recover."];
  if (cause) return [`No quorum: ${oneLine(cause)}`, [advice && `${advice}. `, recover]];
  // A server names no cause if it has not heard from the others since its start.
  const missing = members.filter(m => m.role === "unreachable").map(m => `server ${m.id}`);
  if (missing.length === 0) {
    return ["No leader", ["If this persists, ", status, " shows what each server is waiting for."]];
  }
  return [
    `No leader: no response from ${new Intl.ListFormat("en").format(missing)}`,
    ["Start the missing servers. ", recover],
  ];
}

/**
 * outageBanner returns the parts of the banner.
 * @param {{outage?: Outage, members: Member[]}} sample
 */
export function outageBanner({outage, members}) {
  if (!outage) return [];
  const [title, next] = describe(outage, members);
  return [
    h("div", {role: "alert"}, h("h1", {}, title), h("p", {}, h("b", {}, "Next step: "), next),
      (outage.recovery ?? []).map(line => h("p", {}, oneLine(line)))),
    facts({"Out of service for": elapsed(outage.millis)}),
    facts({"Last zxid of this server": outage.zxid}),
  ];
}

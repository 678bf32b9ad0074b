// Line graphs of the samples.

import {h} from "./dom.js";
import {recent} from "./events.js";
import {clock, duration, oneLine} from "./format.js";
import {samples} from "./samples.js";

const maxGap = 10000; // ms between two samples that a line connects

// graph shows series by name. A series computes its value from two consecutive samples. A value
// that is negative or not a number leaves a gap. Dots above the graph mark events, and a
// band shows how long a problem has lasted.
export function graph(title, subtitle, format, series) {
  const now = samples.at(-1).metrics.uptime;
  const span = Math.max(30000, now - samples[0].metrics.uptime);
  const lines = Object.entries(series).map(([name, compute]) => {
    const points = samples.slice(1).map((b, i) => {
      const value =
        b.metrics.uptime - samples[i].metrics.uptime > maxGap ? NaN : compute(samples[i], b);
      return value >= 0 && isFinite(value)
        ? {x: 100 - (100 * (now - b.metrics.uptime)) / span, value}
        : null;
    });
    return {name, points, last: points.at(-1)};
  });
  const top = roundUp(Math.max(1, ...lines.flatMap(l => l.points.map(p => p?.value ?? 0))));
  const path = points =>
    points
      .map((p, i) =>
        p ? `${points[i - 1] ? "L" : "M"}${p.x} ${100 - (100 * p.value) / top}h0` : "",
      )
      .join("");
  const position = at => 100 - (100 * Math.max(0, samples.at(-1).at - at)) / span;
  const events = recent.filter(e => position(e.at) >= 0);
  const mark = e =>
    h(
      e.problem ? "path.mark.warn" : "path.mark.muted",
      {d: `M${position(e.at)} 0h0`},
      h("title", {}, `${clock(e.time)} ${oneLine(e.text)}`),
    );
  const band = e => {
    const start = Math.max(0, position(e.at - e.millis));
    return `M${start} 0H${position(e.at)}V100H${start}z`;
  };
  const kinds = [...new Set(events.map(e => e.kind))].reverse().join(", ");
  return h(
    "section.card.stack.graph",
    {},
    h("div.row", {}, h("h2", {}, title), h("small", {}, subtitle)),
    h(
      "div",
      {},
      h("small", {}, format(top)),
      h(
        "svg",
        {viewBox: "0 0 100 100", preserveAspectRatio: "none", "aria-hidden": "true"},
        h("path.rule", {d: "M0 0h100M0 50h100M0 100h100"}),
        h("path.band", {
          d: events
            .filter(e => e.problem)
            .map(band)
            .join(""),
        }),
        events.map(mark),
        lines.map((l, i) => h(`path.s${i}`, {d: path(l.points)})),
      ),
      h(
        "small.axis",
        {},
        h("span.nowrap", {}, `${duration(span)} ago`),
        kinds && h("span.kinds", {title: kinds}, `● ${kinds}`),
        "now",
      ),
    ),
    h(
      "dl.facts.legend",
      {},
      lines.map((l, i) =>
        h(`div.s${i}`, {}, h("dt", {}, l.name), h("dd", {}, l.last ? format(l.last.value) : "–")),
      ),
    ),
  );
}

function roundUp(value) {
  const power = 10 ** Math.floor(Math.log10(value));
  return power * [1, 2, 3, 4, 6, 8, 10].find(step => step * power >= value);
}

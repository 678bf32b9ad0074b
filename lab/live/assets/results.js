// @ts-check
// Shows the figures of a run: the summary of 'zebu lab run', every outage, and all metrics.

/**
 * @typedef {{title: string, values: string[]}} Figure
 * @typedef {{runs: OutageRun[], summary?: Figure[], metrics?: Figure[], remarks?: string[]}} Update
 */

lab.Results = class {
  /**
   * @param {HTMLElement} element
   * @param {(from: number, to: number) => void} show moves the diagram to a part of the run
   */
  constructor(element, show) {
    this.element = element;
    this.show = show;
  }

  /**
   * @param {Update} update
   * @param {boolean} ended
   */
  update({runs, summary, metrics, remarks}, ended) {
    const names = runs.map((r) => lab.protocol(r.protocol).name),
      groups = lab.groupOutages(runs),
      longest = Math.max(...runs.flatMap((r) => r.outages.map((o) => o.to - o.from)));
    /** @param {Figure[]} figures */
    const rows = (figures) => figures.map((f) => this.row(f.title, f.values.map((v) => [v])));
    const outages = groups.map((g) =>
      this.row(
        g.title,
        runs.map((r) =>
          g.outages.filter((o) => o.protocol === r.protocol).map((o) => this.bar(o, longest)),
        ),
      ),
    );
    const head = () => this.row(ended ? "Results" : "Results so far", names.map((n) => [n]), "th");
    const figures = [...rows(summary || []), ...outages];
    this.fill("#figures", figures.length ? [head(), ...figures] : []);
    this.fill("#metrics", [head(), ...rows(metrics || [])]);
    this.fill(
      "#remarks",
      (remarks || []).map((text) => lab.element("p", {textContent: `${text}.`})),
    );
  }

  /**
   * @param {string} selector
   * @param {HTMLElement[]} children
   */
  fill(selector, children) {
    this.element.querySelector(selector)?.replaceChildren(...children);
  }

  /**
   * @param {string} title
   * @param {(string | HTMLElement)[][]} cells
   */
  row(title, cells, tag = "td") {
    const row = lab.element("tr");
    row.append(lab.element("th", {textContent: title}));
    for (const content of cells)
      row.appendChild(lab.element(tag)).append(...(content.length ? content : ["–"]));
    return row;
  }

  /**
   * bar returns a button that shows an outage in the diagram.
   * @param {Outage} o
   * @param {number} longest
   */
  bar(o, longest) {
    const length = o.to - o.from;
    const button = lab.element("button", {
      type: "button",
      textContent: o.length,
      title: `show it: from ${lab.time(o.from)} to ${lab.time(o.to)}`,
      onclick: () => this.show(o.from - length / 10, o.to + length / 10),
    });
    button.style.setProperty("--share", `${o.unfinished ? 100 : (100 * length) / longest}%`);
    return button;
  }
};

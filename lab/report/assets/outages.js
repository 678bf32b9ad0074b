// @ts-check
// Draws how long each protocol has no leader, with one scale for all bars. A close-up cannot show
// that, because a timeout is hundreds of times as long as an election.

/**
 * @typedef {{kind: string, name: string, from: number, to: number}} Phase
 * @typedef {{from: number, to: number, length: string, unfinished: boolean}} Span
 * @typedef {Span & {cause: string, step: string, phases: Phase[]}} Outage see outages.go
 * @typedef {Outage & {protocol: string}} Bar
 * @typedef {{protocol: string, outages: Outage[]}} OutageRun
 * @typedef {{title: string, outages: Bar[]}} OutageGroup
 * @typedef {ReturnType<typeof lab.theme>} Theme
 * @typedef {{ctx: CanvasRenderingContext2D, theme: Theme, width: number, scale: number}} Surface
 */

/** @param {Outage[]} outages */
const longestFirst = (outages) => outages.toSorted((a, b) => b.to - b.from - (a.to - a.from));

/**
 * mergeWords joins texts that differ in single words, as in "after crash S5/S3".
 * @param {string[]} texts
 */
const mergeWords = (texts) => {
  const all = [...new Set(texts)].map((text) => text.split(" "));
  if (all.some((words) => words.length !== all[0].length)) return [...new Set(texts)].join(" / ");
  return all[0].map((_, i) => [...new Set(all.map((words) => words[i]))].join("/")).join(" ");
};

/**
 * groupOutages returns the outages of all runs by the step that caused them, in order of time.
 * @param {OutageRun[]} runs
 * @returns {OutageGroup[]}
 */
lab.groupOutages = (runs) => {
  const all = runs.flatMap(({protocol, outages}) => outages.map((o) => ({...o, protocol})));
  const steps = new Set(all.toSorted((a, b) => a.from - b.from).map((o) => o.step));
  return [...steps].map((step) => {
    const outages = all.filter((o) => o.step === step);
    return {title: `No leader ${mergeWords(outages.map((o) => o.cause))}`, outages};
  });
};

/**
 * chartOfAll returns the chart of a report. If it would be too high, it says what it leaves out.
 * @param {OutageRun[]} runs
 */
lab.chartOfAll = (runs) => {
  const most = 8,
    omitted = runs.reduce((sum, r) => sum + Math.max(0, r.outages.length - most), 0);
  const groups = lab.groupOutages(
    runs.map(({protocol, outages}) => {
      const kept = longestFirst(outages).slice(0, most);
      return {protocol, outages: outages.filter((o) => kept.includes(o))};
    }),
  );
  if (omitted) groups.push({title: `Shorter outages, listed below: ${omitted}`, outages: []});
  return new lab.OutageChart(groups);
};

lab.OutageChart = class {
  static row = 21;
  static left = 130; // room for a protocol's name
  static right = 76; // room for the length of the longest bar

  /** @param {OutageGroup[]} groups */
  constructor(groups) {
    this.groups = groups;
  }

  get height() {
    const rows = this.groups.reduce((sum, g) => sum + 1 + g.outages.length, 0);
    return rows && rows * lab.OutageChart.row + 14;
  }

  /**
   * @param {CanvasRenderingContext2D} ctx
   * @param {Theme} theme
   * @param {number} width
   */
  paint(ctx, theme, width) {
    if (!this.height) return;
    const {row, left, right} = lab.OutageChart;
    const longest = Math.max(...this.groups.flatMap((g) => g.outages.map((o) => o.to - o.from)));
    const surface = {ctx, theme, width, scale: (width - left - right) / longest};
    ctx.textAlign = "left";
    ctx.textBaseline = "middle";
    let y = row / 2;
    for (const group of this.groups) {
      this.write(surface, group.title, 8, y, "bold 14px", theme.text);
      group.outages.forEach((outage, i) => this.drawBar(surface, outage, y + (i + 1) * row));
      y += (1 + group.outages.length) * row;
    }
    ctx.fillStyle = theme.border;
    ctx.fillRect(0, this.height - 7, width, 1);
  }

  /**
   * @param {Surface} surface
   * @param {Bar} outage
   * @param {number} y
   */
  drawBar(surface, {protocol, phases, from, to, length, unfinished}, y) {
    const {ctx, theme, width, scale} = surface,
      {left, right} = lab.OutageChart,
      end = unfinished ? width - right : left + Math.max(2, (to - from) * scale);
    ctx.fillStyle = theme.alarm;
    ctx.fillRect(left, y - 8, end - left, 16);
    this.write(surface, length, end + 6, y, "bold 13px", theme.text);
    this.write(surface, lab.protocol(protocol).name, 8, y, "12px", theme.text);

    // The phases stand in the bar or behind it, if there is room.
    const parts = phases.map((p) => `${p.name} ${lab.time(p.to - p.from)}`).join(" + "),
      room = ctx.measureText(parts).width + 12,
      behind = end + right + 6;
    if (left + room < end) this.write(surface, parts, left + 6, y, "12px", theme.background);
    else if (behind + room < width) this.write(surface, parts, behind, y, "12px", theme.muted);
  }

  /**
   * @param {Surface} surface
   * @param {string} text
   * @param {number} x
   * @param {number} y
   * @param {string} font
   * @param {string} colour
   */
  write({ctx, theme, width}, text, x, y, font, colour) {
    ctx.font = `${font} ${theme.font}`;
    ctx.fillStyle = colour;
    ctx.fillText(text, x, y + 0.5, width - x);
  }
};

// @ts-check
// Draws how long each protocol has no leader, with one scale for all bars. A close-up cannot show
// that, because a timeout is hundreds of times as long as an election.

/**
 * @typedef {{kind: string, name: string, from: number, to: number}} Phase
 * @typedef {{protocol: string, phases: Phase[], length: number, open: boolean}} Outage
 * @typedef {ReturnType<typeof lab.theme>} Theme
 * @typedef {{ctx: CanvasRenderingContext2D, theme: Theme, width: number, scale: number}} Surface
 */

/**
 * outageOf returns the first time without a leader that ends after since, or null.
 * @param {{protocol: string, phases: Phase[]}} trace
 * @param {number} since
 * @returns {Outage | null}
 */
lab.outageOf = (trace, since) => {
  /** @type {Phase[]} */
  const phases = [];
  for (const p of trace.phases) {
    if (phases.length ? p.from === phases.at(-1)?.to : p.to > since) phases.push(p);
  }
  const last = phases.at(-1);
  if (!last) return null;
  const open = last.kind === "unfinished";
  return {protocol: trace.protocol, phases, length: last.to - phases[0].from, open};
};

lab.OutageChart = class {
  static row = 21;
  static left = 130; // room for a protocol's name
  static right = 76; // room for the length of the longest bar

  /** @param {{fault?: string, outages: Outage[]}[]} groups */
  constructor(groups) {
    this.groups = groups.filter((g) => g.outages.length);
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
    const longest = Math.max(...this.groups.flatMap((g) => g.outages.map((o) => o.length)));
    const surface = {ctx, theme, width, scale: (width - left - right) / longest};
    ctx.textAlign = "left";
    ctx.textBaseline = "middle";
    let y = row / 2;
    for (const group of this.groups) {
      const title = "Time without a leader" + (group.fault ? ` after ${group.fault}` : "");
      this.write(surface, title, 8, y, "bold 14px", theme.text);
      group.outages.forEach((outage, i) => this.drawBar(surface, outage, y + (i + 1) * row));
      y += (1 + group.outages.length) * row;
    }
    ctx.fillStyle = theme.border;
    ctx.fillRect(0, this.height - 7, width, 1);
  }

  /**
   * @param {Surface} surface
   * @param {Outage} outage
   * @param {number} y
   */
  drawBar(surface, {protocol, phases, length, open}, y) {
    const {ctx, theme, width, scale} = surface,
      {left, right} = lab.OutageChart,
      end = open ? width - right : left + Math.max(2, length * scale);
    ctx.fillStyle = theme.alarm;
    ctx.fillRect(left, y - 8, end - left, 16);
    this.write(surface, (open ? "≥ " : "") + lab.time(length), end + 6, y, "bold 13px", theme.text);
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

// A diagram has one panel for each protocol, a toolbar, an overview and tables of the servers'
// states. The user can drag, zoom and filter it, and step through its events.

const axisHeight = 26,
  overviewRow = 18,
  narrowestLane = 18;

lab.Diagram = class {
  // The diagram shows unpacked runs in element. room returns the height for two panels, and lane is
  // the greatest distance between servers, both in pixels.
  constructor(element, runs, {room = () => innerHeight, lane = 46} = {}) {
    this.element = element;
    this.room = room;
    this.lane = lane;
    this.closeUps = null; // a view for each panel, in place of the shared one
    this.subject = {focus: runs[0].focus}; // what the close-ups show
    this.chart = null; // a chart to show in place of that of all outages
    this.traces = runs.map((r) => new lab.Trace(r));
    this.panels = this.traces.map((t) => new lab.Painter(t));
    this.panels.forEach((p, i) => {
      p.hidden = Boolean(runs[i].hidden);
    });
    this.view = new lab.View(Math.max(1, ...this.traces.map((t) => t.duration)));
    this.filter = new lab.Filter(Math.max(...this.traces.map((t) => t.servers)));
    this.cursor = null; // {trace, event, at, limits}
    this.order = null; // caches the result of sequence
    this.locked = false; // if set, the mouse and the keys change neither the view nor the cursor
    this.build();
    this.listen();
    this.home();
  }

  build() {
    const make = (tag, className, parent = this.element) => {
      const e = document.createElement(tag);
      if (className) e.className = className;
      parent.append(e);
      return e;
    };
    this.element.tabIndex = 0;
    this.element.setAttribute("role", "group");
    this.element.setAttribute("aria-label", "Diagram. The arrow keys step through its events.");
    this.bar = make("div", "bar");
    this.buildToolbar();
    this.now = make("p", "now");
    this.now.setAttribute("aria-live", "polite");
    this.clearCursor();
    this.overview = make("canvas", "overview");
    this.overview.setAttribute("aria-hidden", "true");
    this.canvas = make("canvas", "space-time");
    this.canvas.setAttribute("role", "img");
    this.canvas.setAttribute(
      "aria-label",
      `Space-time diagram of ` +
        `${this.traces.map((t) => lab.protocol(t.protocol).name).join(" and ")}; step ` +
        `through it with the arrow keys to have each event read out`,
    );
    this.tip = make("div", "tip");
    this.tip.hidden = true;
    this.list = make("ol", "around");
    this.states = make("div", "states");
    const details = make("details");
    make("summary", "", details).textContent = "Show or hide protocols, messages and servers";
    const filters = make("div", "bar filters", details);
    this.addPanelToggles(filters);
    this.filter.addButtons(filters, () => {
      this.order = null;
      this.draw();
    });
  }

  buildToolbar() {
    const button = (text, title, act, name) => {
      const b = document.createElement("button");
      b.type = "button";
      b.textContent = text;
      b.title = title;
      if (text.length === 1) b.setAttribute("aria-label", title);
      b.dataset.act = name;
      b.addEventListener("click", act);
      this.bar.append(b);
    };
    button(
      "Close-up",
      "each protocol's key moment (Home)",
      () => this.home(),
      "home",
    );
    button("Whole run", "Shortcut: 0", () => this.show(0, this.view.duration), "whole");
    button("−", "zoom out (−)", () => this.zoom(0.5), "out");
    button("+", "zoom in (+)", () => this.zoom(2), "in");
    button("◀", "earlier (PageUp)", () => this.pan(-0.5), "left");
    button("▶", "later (PageDown)", () => this.pan(0.5), "right");
    this.goto = document.createElement("select");
    this.goto.setAttribute("aria-label", "go to a part of the run");
    this.goto.dataset.act = "goto";
    this.updateGotoMenu();
    this.goto.addEventListener("change", () => {
      const p = this.parts[this.goto.value];
      if (p) this.show(p.from, p.to);
      this.goto.value = "";
    });
    this.bar.append(this.goto);
    button(
      "◁ Step",
      "previous event (←); with Shift: previous step, role change or commit",
      () => this.step(-1),
      "back",
    );
    button(
      "Step ▷",
      "next event (→); with Shift: next step, role change or commit",
      () => this.step(1),
      "step",
    );
    button("End stepping", "Shortcut: Esc", () => this.clearCursor(), "leave");
  }

  // addPanelToggles adds the buttons that show and hide the panels.
  addPanelToggles(element) {
    const box = document.createElement("span");
    box.className = "switches";
    element.append(box);
    this.panels.forEach((p) => {
      const b = document.createElement("button");
      b.type = "button";
      b.textContent = lab.protocol(p.trace.protocol).name;
      b.dataset.fold = p.trace.protocol;
      b.title = "show or hide this protocol";
      b.setAttribute("aria-pressed", !p.hidden);
      b.addEventListener("click", () => {
        p.hidden = !p.hidden;
        if (this.panels.every((o) => o.hidden)) p.hidden = false;
        b.setAttribute("aria-pressed", !p.hidden);
        this.order = null;
        this.draw();
      });
      box.append(b);
    });
  }

  // updateGotoMenu lists the phases without a leader, the scenario's steps, the first truncation
  // and the first stale read.
  updateGotoMenu() {
    this.parts = [];
    const add = (text, from, to) => {
      const margin = Math.max((to - from) * 0.08, 100);
      this.parts.push({text, from: from - margin, to: to + margin});
    };
    for (const t of this.traces) {
      const name = lab.protocol(t.protocol).name;
      for (const p of t.phases) add(`${name}: ${p.name}, ${lab.time(p.to - p.from)}`, p.from, p.to);
      for (const m of t.marks)
        add(`${name}: ${m.text}, at ${lab.time(m.at)}`, m.at - 3000, m.at + 12000);
      const cut = t.events.find((e) => e.kind === "cut"),
        stale = t.events.find((e) => e.kind === "staleRead");
      if (cut) add(`${name}: truncation at ${lab.time(cut.at)}`, cut.at - 4000, cut.at + 4000);
      if (stale)
        add(
          `${name}: first stale read, at ${lab.time(stale.at)}`,
          stale.at - 6000,
          stale.at + 3000,
        );
    }
    this.goto.replaceChildren();
    const option = (text, value) => {
      const o = document.createElement("option");
      o.textContent = text;
      o.value = value;
      this.goto.append(o);
    };
    option("Go to …", "");
    this.parts.forEach((p, i) => option(p.text, String(i)));
  }

  // home shows the close-ups, or the whole run if there are none.
  home() {
    this.show(0, this.view.duration);
    this.closeUps = lab
      .closeUps(this.traces, this.subject.focus, this.subject.since)
      ?.map((part) => {
        const view = new lab.View(this.view.duration);
        view.show(part.from, part.to);
        view.caption = part.caption;
        return view;
      });
    this.viewChanged();
  }

  viewOf(panel) {
    return this.closeUps?.[panel] || this.view;
  }
  get views() {
    return this.closeUps || [this.view];
  }

  get outageChart() {
    return this.chart || lab.chartOfAll(this.panels.filter((p) => !p.hidden).map((p) => p.trace));
  }

  // show shows the same time in all panels.
  show(from, to) {
    this.closeUps = null;
    this.view.show(from, to);
    this.viewChanged();
  }

  // zoom keeps the time at pixel x in place; without x, that of the cursor or of the middle.
  zoom(factor, x) {
    if (this.locked) return;
    for (const v of this.views) {
      const at = this.cursor?.at,
        fixed = at >= v.from && at <= v.to ? at : (v.from + v.to) / 2;
      v.zoom(factor, x === undefined ? fixed : v.t(x));
    }
    this.viewChanged();
  }

  pan(fraction) {
    if (this.locked) return;
    for (const v of this.views) v.pan((v.to - v.from) * fraction);
    this.viewChanged();
  }

  viewChanged() {
    this.order = null;
    if (!this.cursor) this.clearCursor();
    this.draw();
  }

  // fit spaces the servers so that two panels are visible together, as far as they stay legible.
  fit() {
    const shown = this.panels.filter((p) => !p.hidden),
      height = this.room() / Math.min(2, shown.length) - axisHeight;
    for (const p of shown) {
      p.clientsRoom = height / 6;
      const lane = Math.floor(p.lane + (height - p.height) / p.trace.servers);
      p.lane = Math.max(narrowestLane, Math.min(this.lane, lane));
    }
  }

  // close stops listening to the page, before the diagram is replaced.
  close() {
    this.resizes.disconnect();
    this.scheme.onchange = null;
  }

  draw() {
    if (this.frame) return;
    this.frame = requestAnimationFrame(() => {
      this.frame = 0;
      this.paint();
    });
  }

  // paint draws the diagram at once. scale is the number of canvas pixels per CSS pixel. width is
  // in CSS pixels.
  paint(scale = window.devicePixelRatio || 1, width = Math.max(280, this.element.clientWidth)) {
    const theme = lab.theme(this.element);
    const chart = this.outageChart;
    this.fit();
    let y = chart.height;
    for (const p of this.panels) {
      if (p.hidden) continue;
      p.top = y;
      y += p.height + axisHeight;
    }
    const height = y;
    const ctx = this.resizeCanvas(this.canvas, width, height, scale);
    ctx.fillStyle = theme.background;
    ctx.fillRect(0, 0, width, height);
    chart.paint(ctx, theme, width);
    for (const v of [this.view, ...this.views])
      Object.assign(v, {left: gutter, width: width - gutter - 6});
    const right = width - 6;
    this.panels.forEach((p, i) => {
      if (p.hidden) return;
      const limit = this.cursor ? this.cursor.limits[i] : 0;
      p.paint(ctx, {
        theme,
        view: this.viewOf(i),
        filter: this.filter,
        cursor: this.cursor,
        limit,
        right,
      });
      this.drawAxis(ctx, theme, right, p);
      if (this.cursor) this.drawCursor(ctx, theme, p);
    });
    this.paintOverview(theme, width, scale);
  }

  resizeCanvas(canvas, width, height, scale) {
    const w = Math.round(width * scale),
      h = Math.round(height * scale);
    if (canvas.width !== w || canvas.height !== h) {
      canvas.width = w;
      canvas.height = h;
      canvas.style.aspectRatio = `${w} / ${h}`;
    }
    const ctx = canvas.getContext("2d");
    ctx.setTransform(scale, 0, 0, scale, 0, 0);
    return ctx;
  }

  drawAxis(ctx, theme, right, panel) {
    const {view} = panel,
      {step, ticks} = view.ticks(),
      y = panel.top + panel.height;
    const digits = Math.max(0, Math.ceil(Math.log10(Math.max(1, view.to) / step)) - 2);
    ctx.font = `11px ${theme.font}`;
    ctx.textBaseline = "middle";
    ctx.fillStyle = theme.muted;
    ctx.textAlign = "center";
    for (const t of ticks) {
      const x = view.x(t);
      ctx.fillRect(x, y - 4, 1, 7);
      const text = lab.time(t, digits);
      if (x + ctx.measureText(text).width / 2 <= right) ctx.fillText(text, x, y + 11);
    }
    ctx.textAlign = "left";
    ctx.fillText("time", 8, y + 11);
  }

  drawCursor(ctx, theme, panel) {
    const x = panel.view.x(this.cursor.at);
    if (x < gutter - 1) return;
    ctx.fillStyle = theme.accent;
    ctx.fillRect(x - 0.75, panel.top, 1.5, panel.height);
  }

  // paintOverview draws the leaders of the whole run, and a frame around the visible part.
  paintOverview(theme, width, scale) {
    const height = this.traces.length * overviewRow + 6,
      ctx = this.resizeCanvas(this.overview, width, height, scale);
    const x = (t) => gutter + (t / this.view.duration) * (width - gutter - 6);
    ctx.fillStyle = theme.panel;
    ctx.fillRect(0, 0, width, height);
    this.traces.forEach((t, i) => {
      const y = 3 + i * overviewRow;
      ctx.fillStyle = theme.muted;
      ctx.font = `10px ${theme.font}`;
      ctx.textAlign = "left";
      ctx.textBaseline = "middle";
      ctx.fillText(
        lab.protocol(t.protocol).name.replace("with ", "+ "),
        8,
        y + overviewRow / 2,
        gutter - 10,
      );
      // If an old leader overlaps with a new one, the new one is drawn below it.
      const leaderSpans = t.spans.flatMap((spans, s) =>
        spans
          .filter((span) => lab.isLeader(span.role) && span.serving)
          .map((span) => ({...span, server: s})),
      );
      leaderSpans.sort((a, b) => a.from - b.from);
      let end = 0;
      for (const span of leaderSpans) {
        const x0 = x(span.from),
          x1 = x(Math.min(span.to, t.duration)),
          second = span.from < end,
          top = second ? y + overviewRow / 2 : y + 3;
        const barHeight =
          overviewRow / 2 -
          (second ? 1 : 3) +
          (second
            ? 0
            : leaderSpans.some((o) => o !== span && o.from < span.to && span.from < o.to)
              ? 0
              : overviewRow / 2 - 3);
        end = Math.max(end, span.to);
        ctx.fillStyle = this.panels[i].patterns.fill(ctx, theme, t.colour(span.epoch), false);
        ctx.fillRect(x0, top, Math.max(1, x1 - x0), barHeight);
        const text = `${lab.server(span.server)} leads`;
        ctx.font = `${barHeight > 8 ? 10 : 8}px ${theme.font}`;
        const w = ctx.measureText(text).width;
        if (w + 6 < x1 - x0) {
          ctx.fillStyle = theme.panel;
          ctx.fillRect(x0 + 3, top, w + 4, barHeight);
          ctx.fillStyle = theme.text;
          ctx.fillText(text, x0 + 5, top + barHeight / 2 + 0.5);
        }
      }
      ctx.fillStyle = theme.alarm;
      for (const m of t.marks) ctx.fillRect(x(m.at) - 1, y, 2, overviewRow);
      ctx.strokeStyle = theme.accent;
      ctx.lineWidth = 2;
      const from = x(this.viewOf(i).from),
        to = x(this.viewOf(i).to);
      ctx.strokeRect(from, y, Math.max(3, to - from), overviewRow);
    });
    this.overviewTime = (px) => ((px - gutter) / (width - gutter - 6)) * this.view.duration;
  }

  listen() {
    const at = (canvas, e) => {
      const r = canvas.getBoundingClientRect();
      return [
        ((e.clientX - r.left) * canvas.width) /
          r.width /
          (this.canvas.width / this.canvas.clientWidth),
        e.clientY - r.top,
      ];
    };
    const move = (e) => {
      const [x] = at(this.overview, e),
        half = (this.viewOf(0).to - this.viewOf(0).from) / 2,
        t = this.overviewTime(x);
      this.show(t - half, t + half);
    };
    this.overview.addEventListener("pointerdown", (e) => {
      this.overview.setPointerCapture(e.pointerId);
      move(e);
    });
    this.overview.addEventListener("pointermove", (e) => {
      if (e.buttons & 1) move(e);
    });
    let drag = null;
    this.canvas.addEventListener("pointerdown", (e) => {
      drag = {x: e.clientX, moved: false};
      this.canvas.setPointerCapture(e.pointerId);
    });
    this.canvas.addEventListener("pointermove", (e) => {
      if (drag && e.buttons & 1) {
        const by = e.clientX - drag.x;
        if (drag.moved || Math.abs(by) > 3) {
          drag = {x: e.clientX, moved: true};
          this.pan(-by / this.view.width);
        }
        return;
      }
      this.showTooltip(...at(this.canvas, e));
    });
    this.canvas.addEventListener("pointerup", (e) => {
      const moved = drag && drag.moved;
      drag = null;
      if (!moved) this.selectAt(...at(this.canvas, e));
    });
    this.canvas.addEventListener("pointerleave", () => {
      this.tip.hidden = true;
    });
    this.canvas.addEventListener("dblclick", (e) => this.zoom(3, at(this.canvas, e)[0]));
    // The wheel zooms with Ctrl, and pans with Shift or sideways. Otherwise it scrolls the page.
    this.canvas.addEventListener(
      "wheel",
      (e) => {
        if (this.locked) return;
        if (e.ctrlKey || e.metaKey) this.zoom(Math.exp(-e.deltaY / 240), at(this.canvas, e)[0]);
        else if (e.shiftKey || Math.abs(e.deltaX) > Math.abs(e.deltaY))
          this.pan((e.deltaX || e.deltaY) / this.view.width);
        else return;
        e.preventDefault();
      },
      {passive: false},
    );
    this.element.addEventListener("keydown", (e) => this.handleKey(e));
    this.resizes = new ResizeObserver(() => this.draw());
    this.resizes.observe(this.element);
    this.scheme = matchMedia("(prefers-color-scheme: dark)");
    this.scheme.onchange = () => this.draw();
  }

  handleKey(e) {
    if (
      this.locked ||
      e.target.tagName === "SELECT" ||
      e.target.tagName === "INPUT" ||
      e.ctrlKey ||
      e.metaKey ||
      e.altKey
    )
      return;
    const actions = {
      "+": () => this.zoom(2),
      "=": () => this.zoom(2),
      "-": () => this.zoom(0.5),
      0: () => this.show(0, this.view.duration),
      Home: () => this.home(),
      PageUp: () => this.pan(-0.5),
      PageDown: () => this.pan(0.5),
      Escape: () => this.clearCursor(),
      ArrowRight: () => this.step(1, e.shiftKey),
      ArrowLeft: () => this.step(-1, e.shiftKey),
    };
    if (!actions[e.key]) return;
    actions[e.key]();
    e.preventDefault();
  }

  hit(x, y) {
    for (const p of this.panels) {
      if (p.hidden || y < p.top || y >= p.top + p.height) continue;
      const hit = p.hit(x, y);
      if (hit) return {panel: p, hit};
    }
    return null;
  }

  // showTooltip describes the item under the mouse.
  showTooltip(x, y) {
    const found = this.hit(x, y);
    this.tip.hidden = !found;
    this.canvas.style.cursor = found ? "pointer" : "grab";
    if (!found) return;
    const {panel, hit} = found,
      e = hit.event;
    const text = e ? lab.describe(panel.trace, e) : hit.text;
    this.tip.textContent = `${lab.time(e ? e.at : hit.at, 3)}  ${text}`;
    const width = this.canvas.clientWidth;
    this.tip.style.left = `${Math.min(x + 14, Math.max(0, width - 340))}px`;
    this.tip.style.top = `${this.canvas.offsetTop + y + 16}px`;
  }

  // selectAt moves the cursor to the event or time at a point.
  selectAt(x, y) {
    if (this.locked || y < this.outageChart.height) return;
    this.element.focus({preventScroll: true});
    const found = this.hit(x, y);
    const {view} = this.panels.findLast((p) => !p.hidden && p.top <= y) || this;
    if (found && found.hit.event) this.setCursor(this.position(found.panel.trace, found.hit.event));
    else if (x > gutter) this.setCursor(lab.bisect(this.sequence(), view.t(x), (s) => s.event.at));
  }

  // sequence returns the events of all panels that pass the filter, sorted by time. For close-ups
  // it returns only the visible events.
  sequence() {
    if (this.order) return this.order;
    this.order = [];
    this.traces.forEach((trace, panel) => {
      if (this.panels[panel].hidden) return;
      const v = this.closeUps?.[panel],
        events = v ? trace.events.slice(...trace.range(v.from, v.to)) : trace.events;
      for (const event of events)
        if (this.filter.passes(event)) this.order.push({trace, panel, event});
    });
    this.order.sort(
      (a, b) => a.event.at - b.event.at || a.panel - b.panel || a.event.i - b.event.i,
    );
    return this.order;
  }

  position(trace, event) {
    const all = this.sequence();
    let i = lab.bisect(all, event.at, (s) => s.event.at);
    while (
      i < all.length &&
      all[i].event.at === event.at &&
      !(all[i].trace === trace && all[i].event === event)
    )
      i++;
    return i;
  }

  // step moves the cursor forward (1) or back (-1). majorOnly skips minor events.
  step(by, majorOnly) {
    const all = this.sequence();
    let i;
    if (this.cursor) {
      i = this.position(this.cursor.trace, this.cursor.event);
      if (!all[i] || all[i].event !== this.cursor.event)
        i = lab.bisect(all, this.cursor.at, (s) => s.event.at) - (by > 0 ? 1 : 0);
      i += by;
    } else {
      i =
        lab.bisect(all, by > 0 ? this.view.from : this.view.to, (s) => s.event.at) -
        (by > 0 ? 0 : 1);
    }
    const majorKinds = [
      "crash",
      "restart",
      "pause",
      "partition",
      "heal",
      "role",
      "serve",
      "commit",
      "cut",
      "staleRead",
      "clientFail",
      "sync",
      "member",
      "byzantine",
      "reject",
      "violation",
    ];
    while (majorOnly && all[i] && !majorKinds.includes(all[i].event.kind)) i += by;
    this.setCursor(i);
  }

  // setCursor moves the cursor to the i-th event of the sequence.
  setCursor(i) {
    const all = this.sequence();
    if (!all.length) return;
    i = Math.max(0, Math.min(all.length - 1, i));
    const {trace, panel, event} = all[i];
    // limits has, for each panel, the index of the first event after the cursor.
    const limits = this.traces.map((t, p) =>
      p === panel ? event.i + 1 : t.range(0, event.at - (p > panel ? 1 : 0))[1],
    );
    this.cursor = {trace, event, at: event.at, limits};
    if (!this.closeUps) this.view.reveal(event.at);
    this.describeCursor(all, i);
    this.draw();
  }

  // describeCursor shows the events around the cursor as text, and the servers' states.
  describeCursor(all, i) {
    const {trace, event} = all[i];
    this.now.classList.remove("hint");
    this.now.textContent =
      `${lab.time(event.at, 3)} · ${lab.protocol(trace.protocol).name}: ` +
      `${lab.describe(trace, event)}.`;
    this.list.replaceChildren();
    for (let k = Math.max(0, i - 2); k < Math.min(all.length, i + 6); k++) {
      const item = document.createElement("li"),
        a = all[k];
      item.textContent =
        `${lab.time(a.event.at, 3)}  ${lab.protocol(a.trace.protocol).name}: ` +
        lab.describe(a.trace, a.event);
      if (k === i) item.setAttribute("aria-current", "step");
      item.addEventListener("click", () => this.setCursor(k));
      this.list.append(item);
    }
    this.states.replaceChildren(
      ...this.traces.map((t, p) =>
        this.panels[p].hidden ? "" : lab.stateTable(t, this.cursor.limits[p]),
      ),
    );
  }

  clearCursor() {
    this.cursor = null;
    this.now.classList.add("hint");
    const hint =
      (this.closeUps ? "Close-up: each panel has its own time axis. " : "") +
      "Click the diagram or press → to step through its events.";
    if (this.now.textContent !== hint) this.now.textContent = hint;
    this.list?.replaceChildren();
    this.states?.replaceChildren();
    if (this.canvas) this.draw();
  }
};

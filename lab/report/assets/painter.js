// Draws the visible part of one run. Clients and servers are horizontal lines, and messages are
// arrows between them.

// Sizes in pixels.
const gutter = 74,
  headerHeight = 44,
  maxClientsHeight = 72,
  footerHeight = 12;

const sentTogether = (a, b) => a.at === b.at && a.server === b.server && a.peer === b.peer;

lab.Painter = class {
  constructor(trace) {
    this.trace = trace;
    this.top = 0;
    this.lane = 46;
    this.clientsRoom = maxClientsHeight;
    this.showsClients = true;
    this.patterns = new lab.Patterns();
    // The targets for the mouse: {x, y, r, event}, {x0, y0, x1, y1, event} or {box, text}.
    this.hits = [];
  }

  // The rows get thinner if there are many clients.
  get clientRow() {
    const room = Math.max(18, Math.min(maxClientsHeight, this.clientsRoom));
    return Math.min(9, room / Math.max(1, this.trace.clients));
  }
  get clientsHeight() {
    return this.showsClients && this.trace.clients ? this.trace.clients * this.clientRow + 14 : 0;
  }
  get height() {
    return headerHeight + this.clientsHeight + this.trace.servers * this.lane + footerHeight;
  }
  y(server) {
    return this.top + headerHeight + this.clientsHeight + (server - 0.5) * this.lane + 4;
  }
  clientY(client) {
    return this.top + headerHeight + (client - 0.5) * this.clientRow + 4;
  }

  // paint draws the panel. The options are theme, view, filter, cursor (may be null), limit (the
  // index of the first event after the cursor) and right (the panel's right edge).
  paint(ctx, options) {
    Object.assign(this, options, {ctx});
    this.hits = [];
    this.labels = new lab.Labels(ctx, this.theme, gutter, this.right);
    this.cutLabels = [];
    this.spanLabels = [];
    ctx.save();
    ctx.fillStyle = this.theme.panel;
    ctx.fillRect(0, this.top, this.right, this.height);
    this.drawLanes();
    this.drawSteps();
    ctx.beginPath();
    ctx.rect(gutter, this.top, this.right - gutter, this.height + 5); // for the last lane's labels
    ctx.clip();
    this.drawPhases();
    this.drawGaps();
    for (let s = 1; s <= this.trace.servers; s++) this.drawSpans(s);
    this.drawCutLinks();
    const arrows = this.drawArrows();
    for (const label of this.spanLabels) this.drawSpanLabel(label);
    this.dimFuture();
    this.drawMarks(arrows);
    this.drawEntryLabels();
    this.drawArrowLabels(arrows);
    for (const label of this.cutLabels) this.drawCutLabel(label);
    this.drawRequests();
    this.highlightCursor();
    ctx.restore();
    this.drawLabels();
  }

  isShown(server) {
    return this.filter.servers.has(server);
  }

  // involvesShown reports whether an event involves a server that is shown.
  involvesShown(e) {
    return this.isShown(e.server) || (e.peer && this.isShown(e.peer));
  }

  drawLanes() {
    const c = this.ctx;
    c.strokeStyle = this.theme.border;
    c.lineWidth = 1;
    c.setLineDash([1, 3]);
    for (let s = 1; s <= this.trace.servers; s++) {
      c.beginPath();
      c.moveTo(gutter, this.y(s));
      c.lineTo(this.right, this.y(s));
      c.stroke();
    }
    c.setLineDash([]);
  }

  // drawPhases marks the phases without a leader with brackets below the title.
  drawPhases() {
    const c = this.ctx,
      y = this.top + 26;
    for (const p of this.trace.phases) {
      const x0 = this.view.x(p.from),
        x1 = this.view.x(p.to);
      if (x1 < gutter || x0 > this.right) continue;
      c.fillStyle = this.theme.border;
      c.globalAlpha = p.kind === "elect" || p.kind === "establish" ? 0.5 : 0.28;
      c.fillRect(x0, this.top + headerHeight - 4, Math.max(1, x1 - x0), this.height - headerHeight);
      c.globalAlpha = 1;
      c.strokeStyle = c.fillStyle = this.theme.text;
      c.lineWidth = 1;
      c.beginPath();
      c.moveTo(x0 + 0.5, y + 12);
      c.lineTo(x0 + 0.5, y + 8);
      c.lineTo(Math.max(x1 - 0.5, x0 + 1), y + 8);
      c.lineTo(Math.max(x1 - 0.5, x0 + 1), y + 12);
      c.stroke();
      const from = Math.max(x0, gutter),
        to = Math.min(x1, this.right),
        text = `${p.name} ${lab.time(p.to - p.from)}`;
      c.font = `11px ${this.theme.font}`;
      c.textBaseline = "alphabetic";
      c.textAlign = "center";
      const short = {
        "failure detection": "detect",
        election: "vote",
        synchronisation: "sync",
        "first entry of the term": "first entry",
      };
      const label = [text, p.name, short[p.name] || ""].find(
        (l) => c.measureText(l).width + 4 < to - from,
      );
      if (label) c.fillText(label, (from + to) / 2, y + 4);
      this.hits.push({
        box: [x0 - 2, y - 8, Math.max(4, x1 - x0) + 4, 22],
        text: `${p.text}`,
        at: p.from,
      });
    }
  }

  // drawGaps hatches the times whose messages and commits are omitted from the report.
  drawGaps() {
    const c = this.ctx,
      top = this.top + headerHeight,
      height = this.height - headerHeight - footerHeight;
    for (const g of this.trace.gaps) {
      const x0 = Math.max(this.view.x(g.from), gutter),
        x1 = Math.min(this.view.x(g.to), this.right);
      if (x1 <= x0) continue;
      c.globalAlpha = 0.3;
      c.fillStyle = this.patterns.fill(c, this.theme, 0, true);
      c.fillRect(x0, top, x1 - x0, height);
      c.globalAlpha = 1;
      this.hits.push({
        box: [x0, top, x1 - x0, height],
        text: "the messages and commits of this part are omitted",
        at: g.from,
      });
    }
  }

  // drawCutLinks covers the line of a server that reaches nobody with a red band. For other cuts,
  // it shows below the line which peers the server cannot reach.
  drawCutLinks() {
    const t = this.trace;
    const hasBand = (peer, {from, to}) =>
      t.cuts[peer].some((cut) => t.isolates(cut) && cut.from <= from && cut.to >= to);
    for (let s = 1; s <= t.servers; s++) {
      if (!this.isShown(s)) continue;
      for (const cut of t.cuts[s]) {
        const x0 = Math.max(this.view.x(cut.from), gutter - 4),
          x1 = Math.min(this.view.x(Math.min(cut.to, this.view.duration)), this.right),
          peers = [...cut.peers].sort(),
          isolated = t.isolates(cut);
        if (x1 < gutter || x0 > this.right) continue;
        if (!isolated && peers.every((peer) => hasBand(peer, cut))) continue;
        const y = this.y(s) + (isolated ? 0 : this.lane / 2 - 1),
          names = lab.list(peers.map(lab.server)),
          text = `${lab.server(s)} ${isolated ? "is partitioned from" : "cannot reach"} ${names}`;
        lab.drawCutLink(this.ctx, this.theme, x0, x1, y, isolated);
        if (!this.cursor || cut.from <= this.cursor.at) this.cutLabels.push({text, x0, x1, y});
        this.hits.push({box: [x0, y - 4, x1 - x0, 8], text, at: cut.from});
      }
    }
  }

  // drawCutLabel writes a text at the first free place on the line of a cut link.
  drawCutLabel({text, x0, x1, y}) {
    const half = this.labels.width(text) / 2,
      places = [];
    for (let x = x0 + half + 4; x + half < x1; x += 20) places.push({x, y});
    this.labels.draw(text, places, this.theme.alarm);
  }

  // dimFuture dims everything after the cursor.
  dimFuture() {
    if (!this.cursor) return;
    const c = this.ctx,
      x = Math.max(gutter, this.view.x(this.cursor.at));
    c.fillStyle = this.theme.panel;
    c.globalAlpha = 0.72;
    c.fillRect(x, this.top + headerHeight - 4, this.right - x, this.height - headerHeight);
    c.globalAlpha = 1;
  }

  // drawSpans draws a server's line while the server is up. The line is thick for a leader, hatched
  // during an election, and pale until the server serves.
  drawSpans(s) {
    const c = this.ctx,
      list = this.trace.spans[s],
      y = this.y(s),
      p = lab.protocol(this.trace.protocol);
    c.globalAlpha = this.isShown(s) ? 1 : 0.25;
    const first = Math.max(0, lab.bisect(list, this.view.from, (e) => e.from) - 1);
    for (let i = first; i < list.length && list[i].from <= this.view.to; i++) {
      const span = list[i];
      const x0 = Math.max(this.view.x(span.from), gutter - 2),
        x1 = Math.min(this.view.x(Math.min(span.to, this.trace.duration)), this.right);
      if (x1 < gutter) continue;
      if (this.isShown(s)) this.spanLabels.push({span, before: list[i - 1], x0, x1, y});
      if (span.role === "down") continue;
      const leads = lab.isLeader(span.role),
        looks = lab.isLooking(span.role) || span.role === "starting";
      const height = leads ? 14 : 7;
      c.fillStyle = this.patterns.fill(
        c,
        this.theme,
        looks && lab.protocol(this.trace.protocol).zab ? 0 : this.trace.colour(span.epoch),
        looks,
      );
      const alpha = c.globalAlpha;
      if (!span.serving && !looks) c.globalAlpha = alpha * 0.45;
      c.fillRect(x0, y - height / 2, Math.max(1, x1 - x0), height);
      c.globalAlpha = alpha;
      if (leads) {
        c.strokeStyle = this.theme.text;
        c.lineWidth = 1;
        c.strokeRect(x0, y - height / 2, Math.max(1, x1 - x0), height);
      }
      const role = {starting: "starts"}[span.role] || span.role;
      this.hits.push({
        box: [x0, y - 7, Math.max(2, x1 - x0), 14],
        text:
          `${lab.server(s)}: ${role}${span.serving ? ", serving" : ""}, ${p.epoch} ` +
          `${span.epoch}${span.leader ? ", leader " + lab.server(span.leader) : ""}`,
        at: span.from,
      });
    }
    c.globalAlpha = 1;
  }

  // spanWords returns a span's role, and its epoch if that is settled. A ZAB server keeps its old
  // epoch until it is synchronised.
  spanWords(span) {
    const {protocol} = this.trace;
    let role = span.role;
    if (lab.isLeader(role)) role = span.serving ? "leader" : "elected";
    else if (span.leader && !lab.isLooking(role)) role = span.serving ? "follower" : "joining";
    else if (role === "follower") role = "waiting";
    if (role === "down" || (lab.protocol(protocol).zab && !span.serving)) return [role];
    return [role, `${lab.protocol(protocol).epoch} ${span.epoch}`];
  }

  drawSpanLabel({span, before, x0, x1, y}) {
    const c = this.ctx,
      parts = this.spanWords(span),
      full = parts.join(" · ");
    if (before && x0 > gutter && this.spanWords(before).join(" · ") === full) return;
    c.font = `${lab.isLeader(span.role) ? "bold " : ""}10px ${this.theme.font}`;
    const text = [full, parts[0]].find((t) => c.measureText(t).width + 10 <= x1 - x0);
    if (!text) return;
    const width = c.measureText(text).width;
    c.textAlign = "left";
    c.textBaseline = "middle";
    const x = Math.max(x0, gutter) + (span.role === "down" ? 14 : 5); // behind the cross
    c.fillStyle = this.theme.panel;
    c.globalAlpha *= 0.92;
    c.fillRect(x - 2, y - 6, width + 4, 12);
    c.globalAlpha = 1;
    c.fillStyle = this.theme.text;
    c.fillText(text, x, y + 0.5);
    this.labels.reserve(x + width / 2, y, width, 12);
  }

  // drawArrows draws the messages. Arrows of the same style share a path. Arrows on the same pixels
  // are drawn once. It returns the arrows that may get a label.
  drawArrows() {
    const all = this.trace.arrows,
      paths = new Map(),
      drawn = new Set(),
      labels = [];
    let i = lab.bisect(all, this.view.from - this.trace.maxLatency, (a) => a.t0);
    const last = lab.bisect(all, this.view.to, (a) => a.t0);
    const many = last - i > 1500;
    for (; i < last; i++) {
      const a = all[i],
        e = a.send;
      if (!this.filter.on(lab.classOf(e)) || !this.involvesShown(e)) continue;
      const t1 = a.t1 === Infinity ? this.trace.duration : a.t1;
      if (t1 < this.view.from) continue;
      this.addArrow(a, t1, paths, drawn, labels, many);
    }
    const c = this.ctx;
    for (const p of paths.values()) {
      c.globalAlpha = p.alpha;
      c.strokeStyle = c.fillStyle = p.colour;
      c.lineWidth = p.style.width;
      c.setLineDash(p.style.dash);
      c.stroke(p.line);
      c.setLineDash([]);
      c.fill(p.heads);
      c.lineWidth = 1.6;
      c.stroke(p.ends);
    }
    c.globalAlpha = 1;
    return labels.length < 260 ? labels : [];
  }

  addArrow(a, t1, paths, drawn, labels, many) {
    const e = a.send,
      v = this.view,
      name = lab.classOf(e);
    // A message that is in flight at the cursor is drawn up to its current position.
    const now = this.cursor ? this.cursor.at : Infinity,
      future = this.cursor && e.i >= this.limit;
    const down = e.peer > e.server ? 1 : -1; // arrows touch the edges of the lines
    const x0 = v.x(a.t0),
      y0 = this.y(e.server) + 4 * down,
      y1 = this.y(e.peer) - 5 * down;
    let x1 = v.x(t1),
      y = y1;
    const arrived = a.end && !a.lost && (!this.cursor || a.end.i < this.limit),
      inFlight = this.cursor && !future && t1 > now;
    // The arrow of a lost message ends before its receiver. So does that of a message that waits on
    // a cut link; the rest of it is drawn where it arrives.
    const held =
      a.t1 === Infinity
        ? v.duration - a.t0 > 20 * this.trace.typicalLatency
        : a.t1 - a.t0 > 20 * this.trace.typicalLatency && this.trace.cutAt(e.server, e.peer, a.t0);
    const half = a.lost || held;
    let rest = null;
    if (half) {
      const middle = this.y(e.peer - down / 2),
        typicalWidth = v.x(a.t0 + this.trace.typicalLatency) - x0;
      if (held && arrived) rest = [v.x(t1) - typicalWidth / 2, middle, v.x(t1), y1];
      x1 = x0 + Math.min(x1 - x0, typicalWidth) / 2;
      y = middle;
    } else if (inFlight) {
      const share = t1 > a.t0 ? (now - a.t0) / (t1 - a.t0) : 1;
      x1 = x0 + (x1 - x0) * share;
      y = y0 + (y1 - y0) * share;
    }
    const neutral = name === "election" && lab.protocol(this.trace.protocol).zab;
    const key = `${e.server}/${e.peer}/${Math.round(x0)}/${Math.round(x1)}/${name}/${future}`;
    const slanted = x1 - x0 > 0.2 * Math.abs(y - y0),
      inView = (x0 + x1) / 2 > gutter && (x0 + x1) / 2 < this.right;
    if (name !== "heartbeat" && !future && !many && slanted && inView) {
      // Messages that are sent together share a label.
      const twin = labels.findLast((l) => sentTogether(l.send, e));
      if (twin) twin.names.add(lab.messageLabel(e));
      else labels.push({send: e, names: new Set([lab.messageLabel(e)]), x0, y0, x1, y1: y, half});
    }
    if (drawn.has(key)) return;
    drawn.add(key);
    const colour =
      name === "byzantine"
        ? this.theme.alarm
        : lab.epochColour(this.theme, neutral ? 0 : this.trace.colour(e.epoch));
    const styleKey = `${name}/${colour}/${future}`;
    let p = paths.get(styleKey);
    if (!p) {
      const alpha = (future ? 0.5 : 1) * (name === "heartbeat" ? 0.7 : 0.95) * (many ? 0.45 : 1);
      p = {
        line: new Path2D(),
        heads: new Path2D(),
        ends: new Path2D(),
        colour,
        alpha,
        style: lab.classes[name],
      };
      paths.set(styleKey, p);
    }
    this.strokeArrow(p, x0, y0, x1, y, half || inFlight ? "none" : many ? "none" : "head");
    if (half && a.lost && !(inFlight && held)) {
      p.ends.moveTo(x1 - 4, y - 4);
      p.ends.lineTo(x1 + 4, y + 4);
      p.ends.moveTo(x1 + 4, y - 4);
      p.ends.lineTo(x1 - 4, y + 4);
    } else if (half) {
      p.ends.moveTo(x1 - 5, y);
      p.ends.lineTo(x1 + 5, y);
    } else if (inFlight) {
      p.heads.moveTo(x1 + 3, y);
      p.heads.arc(x1, y, 3, 0, 7);
    }
    if (rest) {
      p.ends.moveTo(rest[0] - 5, rest[1]);
      p.ends.lineTo(rest[0] + 5, rest[1]);
      this.strokeArrow(p, ...rest, "head");
      this.hits.push({x0: rest[0], y0: rest[1], x1: rest[2], y1: rest[3], event: a.end});
    }
    if (!many) this.hits.push({x0, y0, x1, y1: y, event: e});
  }

  // strokeArrow adds a line and an optional head to the paths of a style.
  strokeArrow(p, x0, y0, x1, y1, end) {
    p.line.moveTo(x0, y0);
    p.line.lineTo(x1, y1);
    if (end !== "head") return;
    const length = Math.hypot(x1 - x0, y1 - y0) || 1,
      ux = (x1 - x0) / length,
      uy = (y1 - y0) / length;
    const bx = x1 - ux * 8,
      by = y1 - uy * 8;
    p.heads.moveTo(x1, y1);
    p.heads.lineTo(bx - uy * 3, by + ux * 3);
    p.heads.lineTo(bx + uy * 3, by - ux * 3);
    p.heads.closePath();
  }

  // drawArrowLabels writes the names of the messages. Each name gets one label before any name gets
  // a second. A message that does not arrive gets a label only if no other has its name.
  drawArrowLabels(arrows) {
    const textOf = (a) => [...a.names].join(", "),
      arriving = arrows.filter((a) => !a.half),
      labelled = new Set();
    for (const a of [...arriving, ...arrows.filter((a) => a.half)]) {
      const text = textOf(a);
      if (labelled.has(text)) continue;
      if (this.labels.draw(text, this.placesNear(a, this.labels.width(text)))) labelled.add(text);
    }
    for (const a of arriving) {
      const text = textOf(a),
        places = this.placesOn(a);
      if (!places.some((p) => this.labels.isNear(text, p))) this.labels.draw(text, places);
    }
  }

  // placesOn returns points of an arrow that lie between the lines of the servers. Those near its
  // head come first, because the arrows of one sender are furthest apart there.
  placesOn(a) {
    const step = Math.sign(a.send.server - a.send.peer),
      shifts = [0, 4, -4, 8, -8, 14, -14].filter((by) => Math.abs(by) <= this.lane / 2 - 12),
      places = [];
    for (let s = a.send.peer; s !== a.send.server; s += step) {
      for (const shift of shifts) {
        const y = this.y(s + step / 2) + shift,
          share = (y - a.y0) / (a.y1 - a.y0);
        if (share > 0 && share <= 1) places.push({x: a.x0 + (a.x1 - a.x0) * share, y});
      }
    }
    return places;
  }

  // placesNear returns places for a label on an arrow and beside it. The end of a message that does
  // not arrive stays free.
  placesNear(a, width) {
    const beside = [width / 2 + 8, -width / 2 - 8],
      shifts = a.half ? beside : [0, width / 4, -width / 4, width / 2, -width / 2, ...beside];
    return this.placesOn(a).flatMap(({x, y}) => shifts.map((by) => ({x: x + by, y})));
  }

  drawMarks(arrows) {
    // A synchronisation needs no badge if its message is wide enough to be read.
    const hasWideArrow = (e) =>
      arrows.some((a) => sentTogether(a.send, e) && a.names.has(e.name) && a.x1 - a.x0 > 30);
    const [first, last] = this.trace.range(this.view.from - 2e6, this.view.to),
      drawn = new Set(),
      badges = new Map(),
      c = this.ctx;
    for (let i = first; i < last; i++) {
      const e = this.trace.events[i];
      if (
        !(e.kind in lab.markOffset) ||
        e.at + (e.dur || 0) < this.view.from ||
        !this.filter.on(lab.groupOf(e)) ||
        !this.isShown(e.server)
      )
        continue;
      if (e.kind === "sync" && hasWideArrow(e)) continue;
      const x = this.view.x(e.at),
        y = this.y(e.server) + lab.markOffset[e.kind];
      const key = `${e.kind}/${e.server}/${Math.round(x / 2)}`;
      if (drawn.has(key) && e.kind !== "cut") continue;
      drawn.add(key);
      c.globalAlpha = this.cursor && i >= this.limit ? 0.18 : 1;
      if (["sync", "member", "slowDisk", "clock", "pause", "reject"].includes(e.kind)) {
        const before = badges.get(y) ?? -Infinity;
        if (x - before < 52) continue;
        badges.set(y, x);
      }
      this.drawMark(e, x, y);
      if (e.kind !== "fsync") this.labels.reserve(x, y, 10, 10);
      this.hits.push({
        x: e.kind === "fsync" ? Math.min(Math.max(x, gutter) + 3, this.view.x(e.at + e.dur)) : x,
        y,
        r: e.kind === "crash" || e.kind === "restart" ? 10 : 6,
        event: e,
      });
    }
    c.globalAlpha = 1;
  }

  // drawEntryLabels names the entries that a server removes, and those that servers commit in the
  // same place although they differ.
  drawEntryLabels() {
    const t = this.trace,
      [first, last] = t.range(this.view.from, this.view.to),
      lastCut = new Map(); // times by server
    for (const e of t.events.slice(first, this.cursor ? Math.min(last, this.limit) : last)) {
      if (e.kind === "cut" && lastCut.get(e.server) !== e.at) {
        lastCut.set(e.server, e.at);
        this.drawEntryLabel(e, lab.removalLabel(t, e), this.theme.alarm);
      } else if (e.kind === "commit") {
        const conflict = t.conflicts.find(
          (c) => c.server === e.server && lab.entry(t, c.entry) === lab.entry(t, e),
        );
        if (!conflict) continue;
        const colour = conflict.deviates ? this.theme.alarm : this.theme.text;
        this.drawEntryLabel(e, `commits ${lab.entryContent(conflict.entry)}`, colour);
      }
    }
  }

  drawEntryLabel(e, text, colour) {
    if (!this.filter.passes(e)) return;
    const x = this.view.x(e.at),
      y = this.y(e.server) + lab.markOffset[e.kind] + (e.kind === "cut" ? 7 : -2),
      beside = this.labels.width(text) / 2 + 10,
      places = [beside, -beside].map((by) => ({x: x + by, y}));
    this.labels.draw(text, places, colour);
  }

  drawMark(e, x, y) {
    const c = this.ctx,
      theme = this.theme;
    c.lineWidth = 1.3;
    c.strokeStyle = c.fillStyle = theme.text;
    switch (e.kind) {
      case "fsync": {
        // A crash ends the bar.
        const last = this.trace.spanAt(e.server, e.at + e.dur),
          end = last?.role === "down" ? last.from : e.at + e.dur,
          width = Math.max(2.5, this.view.x(end) - x);
        c.fillStyle = theme.muted;
        c.fillRect(x, y - 2.5, width, 5);
        c.strokeRect(x, y - 2.5, width, 5);
        this.labels.reserve(x + width / 2, y, width, 5);
        break;
      }
      case "sync":
        this.drawBadge(`${e.name} ${lab.server(e.peer)}`, x, y - 2);
        break;
      case "pause":
        this.drawBadge("pause", x, y);
        break;
      case "reject":
      case "member":
      case "slowDisk":
      case "clock":
        this.drawBadge(
          {reject: "rejects", member: "members", slowDisk: "disk", clock: "clock"}[e.kind],
          x,
          y,
        );
        break;
      case "crash":
        c.strokeStyle = theme.panel;
        lab.glyphs.crash(c, x, y, 8);
      // falls through, to draw the cross on its outline
      case "cut":
        c.strokeStyle = theme.alarm;
        lab.glyphs[e.kind](c, x, y);
        break;
      case "commit":
        c.fillStyle = lab.epochColour(theme, this.trace.colour(e.epoch));
        lab.glyphs.commit(c, x, y);
        break;
      default:
        if (lab.glyphs[e.kind]) lab.glyphs[e.kind](c, x, y);
    }
  }

  drawBadge(text, x, y) {
    const width = lab.drawBadge(this.ctx, this.theme, text, x, y);
    this.labels.reserve(x, y, width, 14);
  }

  // drawRequests draws a bar from each request to its answer: solid for a write, hollow for a read.
  // A symbol at the end shows the result.
  drawRequests() {
    if (!this.showsClients || !this.filter.on("clients")) return;
    const c = this.ctx,
      theme = this.theme;
    for (const r of this.trace.commands.values()) {
      const done = r.done || this.trace.duration;
      if (done < this.view.from || r.sent > this.view.to) continue;
      if (this.cursor && r.sent > this.cursor.at) continue;
      const answered = r.done && (!this.cursor || r.done <= this.cursor.at);
      const end = answered ? r.done : Math.min(done, this.cursor ? this.cursor.at : done);
      const x0 = this.view.x(r.sent),
        x1 = this.view.x(end),
        y = this.clientY(r.client),
        failed = answered && !r.ok;
      c.fillStyle = c.strokeStyle = failed || r.stale ? theme.alarm : theme.muted;
      c.lineWidth = 1;
      const thick = Math.min(4, this.clientRow - 1);
      if (r.op === "write") c.fillRect(x0, y - thick / 2, Math.max(1, x1 - x0), thick);
      else c.strokeRect(x0, y - thick / 2 + 0.5, Math.max(1, x1 - x0), thick - 1);
      if (x1 - x0 > 14 || failed || r.stale) {
        c.strokeStyle = c.fillStyle = failed || r.stale ? theme.alarm : theme.text;
        if (r.stale && answered) lab.glyphs.stale(c, x1, y);
        else if (failed) lab.glyphs.fail(c, x1, y);
        else if (answered) lab.glyphs.ack(c, x1, y);
      }
      if (this.trace.clients <= 2) this.drawRequestLabel(r, answered, x0, x1, y);
      const what = r.op === "write" ? `write ${r.id}` : `${r.op} read ${r.id}`;
      const outcome = !r.done
        ? "no response"
        : r.ok
          ? `completed in ${lab.time(r.done - r.sent)}`
          : `abandoned after ${lab.time(r.done - r.sent)}`;
      this.hits.push({
        box: [x0, y - 4, Math.max(3, x1 - x0), 8],
        at: r.sent,
        text:
          `client ${r.client}: ${what}, ${outcome}${r.tries > 1 ? `, ${r.tries} attempts` : ""}` +
          (r.stale ? `, stale: ${r.stale} acknowledged writes missing` : "") +
          (r.fate ? `; ${lab.outcome(this.trace, r.id)}` : ""),
      });
    }
  }

  // drawRequestLabel names a request and its result, if its bar is long enough.
  drawRequestLabel(r, ended, x0, x1, y) {
    const from = Math.max(x0, gutter),
      to = Math.min(x1, this.right);
    if (to - from < 60) return;
    const name = r.op === "write" ? `write ${r.id}` : `${r.op} read from ${lab.server(r.server)}`,
      failure = ended && (r.stale ? "stale response" : !r.ok && "no response"),
      text = failure ? `${name}: ${failure}` : name,
      half = this.labels.width(text) / 2,
      place =
        2 * half + 20 < to - from
          ? {x: (from + to) / 2, y}
          : {x: Math.min((from + to) / 2, this.right - half - 1), y: y - 13};
    this.labels.draw(text, [place], failure ? this.theme.alarm : this.theme.text);
  }

  // highlightCursor draws a ring around the event at the cursor.
  highlightCursor() {
    const e = this.cursor && this.cursor.event;
    if (!e || this.cursor.trace !== this.trace) return;
    const c = this.ctx;
    c.strokeStyle = this.theme.accent;
    c.lineWidth = 3;
    const a = e.arrow;
    if (a) {
      const t1 = a.t1 === Infinity ? this.trace.duration : a.t1;
      c.globalAlpha = 0.6;
      c.beginPath();
      c.moveTo(this.view.x(a.t0), this.y(a.send.server));
      c.lineTo(this.view.x(t1), this.y(a.send.peer));
      c.stroke();
      c.globalAlpha = 1;
    }
    const y = e.client
      ? this.clientY(e.client)
      : this.y(e.server || 1) + (lab.markOffset[e.kind] || 0);
    c.beginPath();
    c.arc(this.view.x(e.at), y, 10, 0, 7);
    c.stroke();
  }

  // drawLabels writes the panel's title, and the names of the servers. Roles change with time, so
  // they stand on the lines.
  drawLabels() {
    const c = this.ctx,
      theme = this.theme,
      t = this.trace,
      p = lab.protocol(t.protocol);
    c.textBaseline = "middle";
    c.textAlign = "left";
    c.fillStyle = theme.text;
    c.font = `bold 14px ${theme.font}`;
    c.fillText(p.name, 8, this.top + 11);
    const titleEnd = 8 + c.measureText(p.name).width;
    c.font = `11px ${theme.font}`;
    if (this.clientsHeight) {
      c.fillStyle = theme.muted;
      c.fillText("clients", 8, this.top + headerHeight + this.clientsHeight / 2 - 4);
    }
    for (let s = 1; s <= t.servers; s++) {
      c.globalAlpha = this.isShown(s) ? 1 : 0.35;
      c.fillStyle = theme.text;
      c.font = `bold 13px ${theme.font}`;
      c.fillText(lab.server(s), 8, this.y(s));
      if (t.byzantineSince.get(s) <= (this.cursor ? this.cursor.at : this.view.to)) {
        c.font = `bold 10px ${theme.font}`;
        c.fillStyle = theme.alarm;
        if (this.lane < 24) c.fillText("Byz.", 36, this.y(s));
        else c.fillText("Byzantine", 8, this.y(s) + 13);
      }
    }
    c.globalAlpha = 1;
    this.drawCaption(titleEnd);
  }

  // drawCaption writes the result of a close-up into the upper right corner, if it fits there.
  drawCaption(titleEnd) {
    const c = this.ctx,
      text = this.view.caption;
    if (!text) return;
    c.font = `bold 12px ${this.theme.font}`;
    const x = this.right - c.measureText(text).width - 6;
    if (x - 6 < titleEnd) return;
    c.fillStyle = this.theme.panel;
    c.fillRect(x - 6, this.top + 2, this.right - x + 6, 17);
    c.fillStyle = this.theme.text;
    c.fillText(text, x, this.top + 11);
  }

  // drawSteps marks the scenario's steps at the top of the panel.
  drawSteps() {
    const c = this.ctx,
      theme = this.theme;
    c.textBaseline = "middle";
    c.textAlign = "left";
    c.font = `bold 14px ${theme.font}`;
    const title = lab.protocol(this.trace.protocol).name,
      after = Math.max(gutter, c.measureText(title).width + 22);
    let free = after;
    c.font = `11px ${theme.font}`;
    const shown = this.trace.marks
      .map((m) => ({x: this.view.x(m.at), text: m.text, at: m.at}))
      .filter((m) => m.x >= gutter && m.x <= this.right);
    shown.forEach((m, i) => {
      const top = m.x < after ? this.top + headerHeight - 12 : this.top; // keeps the title free
      c.strokeStyle = theme.alarm;
      c.lineWidth = 1.2;
      c.setLineDash([5, 3]);
      c.beginPath();
      c.moveTo(m.x, top + 8);
      c.lineTo(m.x, this.top + this.height - footerHeight);
      c.stroke();
      c.setLineDash([]);
      c.fillStyle = theme.alarm;
      c.beginPath();
      c.moveTo(m.x - 4, top + 4);
      c.lineTo(m.x + 4, top + 4);
      c.lineTo(m.x, top + 11);
      c.closePath();
      c.fill();
      this.hits.push({box: [m.x - 6, top, 12, 20], text: m.text, at: m.at});
      if (i && m.x - shown[i - 1].x < 40) return; // part of the previous label
      const near = [m.text];
      for (let k = i + 1; k < shown.length && shown[k].x - shown[k - 1].x < 40; k++)
        near.push(shown[k].text);
      const text = near.join(" · "),
        width = c.measureText(text).width,
        at = Math.min(shown[i + near.length - 1].x + 6, this.right - width - 6);
      if (at < free) return;
      c.fillText(text, at, this.top + 12);
      free = at + width + 10;
    });
  }

  // hit returns the item at a point: {event}, {text, at} or null.
  hit(x, y) {
    let best = null,
      near = 7;
    for (const h of this.hits) {
      let d;
      if (h.box) {
        const [bx, by, w, height] = h.box;
        d = x >= bx && x <= bx + w && y >= by && y <= by + height ? 6 : Infinity;
      } else if (h.r) {
        d = Math.hypot(x - h.x, y - h.y) - h.r + 2;
      } else {
        const dx = h.x1 - h.x0,
          dy = h.y1 - h.y0,
          length = dx * dx + dy * dy || 1;
        const u = Math.max(0, Math.min(1, ((x - h.x0) * dx + (y - h.y0) * dy) / length));
        d = Math.hypot(x - h.x0 - u * dx, y - h.y0 - u * dy);
      }
      if (d < near) {
        near = d;
        best = h;
      }
    }
    return best;
  }
};

// Converts a run's events into arrows, spans of roles, cut links and client requests.

// Trace is an indexed run. The live page adds events as they arrive.
lab.Trace = class {
  constructor(run) {
    this.protocol = run.protocol;
    this.servers = (run.events || []).reduce(
      (most, e) => Math.max(most, e.server || 0, e.peer || 0),
      run.servers,
    ); // some may join later
    this.seed = run.seed;
    this.duration = run.duration;
    this.marks = run.marks || [];
    this.focus = run.focus || "";
    this.colours = new Map(); // by epoch: 1 for that of the first leader, 2 for the next
    this.outages = run.outages || [];
    this.gaps = run.gaps || []; // times whose messages and commits are omitted
    this.commands = new Map(); // by id
    this.events = [];
    this.arrows = []; // in order of sending: {send, end (recv or lost), t0, t1, lost}
    this.spans = []; // by server: [{from, to, role, epoch, serving, leader}]
    this.cuts = []; // by server: [{from, to, peers}]
    this.byzantineSince = new Map(); // by server
    this.conflicts = []; // [{server, entry}]; only the live page has the logs that show them
    this.maxLatency = 0;
    this.typicalLatency = 0; // moving average over delivered messages
    this.clients = 0;
    this.inFlight = new Map(); // arrows by message
    for (let s = 0; s <= this.servers; s++) {
      this.spans.push([]);
      this.cuts.push([]);
    }
    for (const c of run.commands || []) this.command(c);
    for (const e of run.events || []) this.add(e);
  }

  get phases() {
    return this.outages.flatMap((o) => o.phases);
  }

  // colour returns the number of an epoch's colour. An epoch without a leader is grey.
  colour(epoch) {
    return this.colours.get(epoch) || 0;
  }

  addColour(epoch) {
    if (!this.colours.has(epoch)) this.colours.set(epoch, this.colours.size + 1);
  }

  command(c) {
    this.commands.set(c.id, c);
    this.clients = Math.max(this.clients, c.client);
  }

  add(e) {
    e.i = this.events.length;
    this.events.push(e);
    this.duration = Math.max(this.duration, e.at);
    this.clients = Math.max(this.clients, e.client || 0);
    switch (e.kind) {
      case "send": {
        const arrow = {send: e, end: null, t0: e.at, t1: Infinity, lost: false};
        this.arrows.push(arrow);
        this.inFlight.set(e.msg, arrow);
        e.arrow = arrow;
        break;
      }
      case "recv":
      case "lost": {
        const arrow = this.inFlight.get(e.msg);
        if (!arrow) break;
        this.inFlight.delete(e.msg);
        arrow.end = e;
        arrow.t1 = e.at;
        arrow.lost = e.kind === "lost";
        this.maxLatency = Math.max(this.maxLatency, arrow.t1 - arrow.t0);
        if (!arrow.lost)
          this.typicalLatency = this.typicalLatency
            ? this.typicalLatency * 0.95 +
              Math.min(arrow.t1 - arrow.t0, 4 * this.typicalLatency) * 0.05
            : arrow.t1 - arrow.t0;
        e.arrow = arrow;
        break;
      }
      case "role":
        if (e.name === "leader") this.addColour(e.epoch); // it appends before it serves
        // Followers and backups serve as soon as they know the leader. ZAB's followers wait for
        // UPTODATE, unless they already follow when the run begins.
        this.updateSpan(e, {
          role: e.name,
          epoch: e.epoch,
          leader: e.peer,
          serving:
            e.peer > 0 &&
            (["follower", "backup"].includes(e.name) || (e.at === 0 && e.name === "following")),
        });
        break;
      case "serve":
        this.addColour(e.epoch);
        this.updateSpan(e, {epoch: e.epoch, serving: true});
        break;
      case "crash":
        this.updateSpan(e, {role: "down", serving: false, leader: 0});
        break;
      case "restart":
        this.updateSpan(e, {role: "starting", epoch: e.epoch, serving: false, leader: 0});
        break;
      case "fsync":
        if (e.name !== "log" && e.name !== "snapshot" && e.name !== "truncate")
          this.updateSpan(e, {epoch: e.epoch});
        break;
      case "byzantine":
        if (!this.byzantineSince.has(e.server)) this.byzantineSince.set(e.server, e.at);
        break;
      case "partition":
        this.updateCuts(e, (peers) => peers.add(e.peer));
        break;
      case "heal":
        this.updateCuts(e, (peers) => peers.delete(e.peer));
        break;
    }
  }

  // updateSpan begins a new span if a server's state has changed.
  updateSpan(e, change) {
    const spans = this.spans[e.server];
    if (!spans) return;
    const last = spans[spans.length - 1];
    const next = {
      role: "starting",
      epoch: 0,
      serving: false,
      leader: 0,
      ...last,
      ...change,
      from: e.at,
      to: Infinity,
    };
    if (last) {
      if (["role", "epoch", "serving", "leader"].every((k) => last[k] === next[k])) return;
      last.to = e.at;
      if (last.from === e.at) spans.pop();
    }
    spans.push(next);
  }

  // updateCuts records which peers a server cannot reach from now on.
  updateCuts(e, change) {
    const cuts = this.cuts[e.server];
    if (!cuts) return;
    const last = cuts[cuts.length - 1];
    const peers = new Set(last ? last.peers : []);
    change(peers);
    if (last) {
      last.to = e.at;
      if (last.from === e.at) cuts.pop();
    }
    cuts.push({from: e.at, to: Infinity, peers});
  }

  // cutAt reports whether the link from a server to a peer was cut at a time.
  cutAt(server, peer, at) {
    const cuts = this.cuts[server] || [],
      i = lab.bisect(cuts, at + 0.5, (c) => c.from) - 1;
    return i >= 0 && cuts[i].peers.has(peer);
  }

  // isolates reports whether an element of cuts leaves its server no peer.
  isolates(cut) {
    return cut.peers.size > 0 && cut.peers.size === this.servers - 1;
  }

  // removedWith returns all events of kind cut that a server has at the time of one of them.
  removedWith(cut) {
    const events = this.events.slice(...this.range(cut.at, cut.at));
    return events.filter((e) => e.kind === "cut" && e.server === cut.server);
  }

  // spanAt returns a server's span at a time, or null.
  spanAt(server, at) {
    const spans = this.spans[server];
    const i = lab.bisect(spans, at + 0.5, (s) => s.from) - 1;
    return i >= 0 ? spans[i] : null;
  }

  // range returns the start and end index of the events between two times.
  range(from, to) {
    return [
      lab.bisect(this.events, from, (e) => e.at),
      lab.bisect(this.events, to + 0.5, (e) => e.at),
    ];
  }
};

lab.isLeader = (role) => ["leading", "leader", "primary"].includes(role);
lab.isLooking = (role) =>
  ["looking", "candidate", "pre-candidate", "scout", "view-change"].includes(role);

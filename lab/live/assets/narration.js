// The list of sentences about what the user did and what the protocols do.
lab.Narration = class {
  static maxLines = 300;

  // item returns the element for a sentence. digits is as in lab.time.
  static item(line, digits) {
    const item = lab.element("li", {className: line.style || ""}),
      time = lab.element("span", {className: "at", textContent: lab.time(line.at, digits)});
    item.append(time, " ");
    if (line.name) item.append(lab.element("strong", {textContent: `${line.name}: `}));
    item.append(line.text);
    return item;
  }

  // With a scenario's clients there are too many commands to list.
  constructor(list, scenario) {
    this.list = list;
    this.scenario = scenario;
    this.lastMention = new Map(); // when each subject was last mentioned
    list.replaceChildren();
  }

  // isNew reports whether a subject has not been mentioned within some time.
  isNew(trace, subject, at, within = Infinity) {
    const key = `${trace.protocol} ${subject}`;
    if (at - this.lastMention.get(key) < within) return false;
    this.lastMention.set(key, at);
    return true;
  }

  isRelevant(t, e) {
    const first = (subject) => this.isNew(t, `${e.kind} ${subject}`, e.at, 5e5);
    switch (e.kind) {
      case "violation":
      case "member":
        return true;
      case "serve":
        return e.name === "leads";
      case "role":
        if (lab.isLooking(e.name)) return first(e.epoch);
        return e.at > 0 && e.peer && e.peer !== e.server && first(`${e.server} ${e.peer}`);
      case "sync":
        return first(e.peer);
      case "send":
        return (
          lab.isTampered(e) &&
          this.isNew(t, `tampered ${e.server} ${e.peer} ${this.scenario || e.note}`, e.at)
        );
      case "clientSend":
        return e.name === "multicast" && this.isNew(t, "multicast", e.at, 2e6);
      case "cut":
      case "reject":
      case "staleRead":
      case "clientFail":
        return !this.scenario || first(e.server);
      case "propose":
        return !this.scenario && e.command > 0;
      case "commit":
        return !this.scenario && lab.isLeader(t.spanAt(e.server, e.at)?.role);
      case "clientAck":
      case "clientRead":
        return !this.scenario || e.client === 1;
      default:
        return false;
    }
  }

  // linesOf returns the new sentences about one protocol.
  linesOf(t, events) {
    const lines = [],
      name = lab.protocol(t.protocol).name;
    const add = (at, text, style) => lines.push({at, name, text, style});
    for (const m of this.scenario ? t.marks : []) {
      if (this.isNew(t, `step ${m.at} ${m.text}`, m.at)) add(m.at, `${m.text}.`, "action");
    }
    // The phases of an outage are known only at its end.
    for (const o of t.outages.filter((o) => !o.unfinished && this.isNew(t, `outage ${o.to}`, o.to)))
      for (const p of o.phases) add(o.to, p.text, "phase");
    for (const e of events.filter((e) => this.isRelevant(t, e))) {
      let text = lab.describe(t, ["role", "cut"].includes(e.kind) ? {...e, note: ""} : e);
      if (e.kind === "send")
        text = `${lab.server(e.server)} sends ${e.name} to ${lab.server(e.peer)} with ${e.note}`;
      if (e.kind === "clientFail")
        text = `client ${e.client} gives up on write ${e.command} without knowing its result`;
      add(e.at, `${text}.`, ["violation", "staleRead"].includes(e.kind) ? "alarm" : "");
    }
    for (const c of this.scenario ? [] : t.commands.values()) {
      if (c.op !== "write" && c.done && !c.ok && this.isNew(t, `read ${c.id}`, c.done)) {
        add(
          c.done,
          `${c.op} read ${c.id} fails: ${lab.server(c.server)} rejects it or does not respond.`,
        );
      }
    }
    return lines;
  }

  add(traces, update) {
    const lines = traces.flatMap((t, i) => this.linesOf(t, update.runs[i].events || []));
    for (const note of update.notes || []) lines.push({...note, style: "action"});
    for (const line of lines.sort((a, b) => a.at - b.at).slice(-lab.Narration.maxLines)) {
      this.list.append(lab.Narration.item(line, 1));
    }
    while (this.list.children.length > lab.Narration.maxLines) this.list.firstChild.remove();
    if (update.notes) this.scrollToEnd();
  }

  // The list scrolls from its end (live.css), so it stays there when it grows or is resized.
  scrollToEnd() {
    this.list.parentElement.scrollTop = 0;
  }
};

// narrateCloseUps fills an element with a list for each panel of a diagram. The list has those
// events in the panel that a step of the tour is about.
lab.narrateCloseUps = (element, diagram, step) => {
  // copiesOf returns the equal messages that a server has sent at the same time.
  const copiesOf = (e, events) =>
    events.filter((o) => ["kind", "at", "server", "name", "note"].every((k) => o[k] === e[k]));

  const isTold = (t, e, events) => {
    // ZAB's votes are told by their messages, because these also show a change of the vote.
    if (e.name === "notification" && e.kind === "send")
      return step.events.includes("vote") && e === copiesOf(e, events)[0];
    if (e.kind === "vote" && lab.protocol(t.protocol).zab) return false;
    if (e.kind === "send") {
      const named = events.filter((o) => o.kind === "send" && o.name === e.name);
      return step.messages.includes(e.name) && e === (named.find(lab.isTampered) || named[0]);
    }
    const leaderOnly = ["commit", "role", "serve"].includes(e.kind);
    if (leaderOnly && !lab.isLeader(t.spanAt(e.server, e.at)?.role)) return false;
    return step.events.includes(e.kind);
  };

  const describeSend = (t, e, events) => {
    if (e.name === "notification") return `${lab.server(e.server)} sends a ${lab.messageLabel(e)}`;
    const peers = copiesOf(e, events).map((o) => o.peer),
      names = lab.list(peers.map(lab.server)),
      text = `${lab.server(e.server)} sends ${e.name} to ${names}`;
    if (lab.isTampered(e)) return `${text} with ${e.note}`;
    const cutOff = peers.every((peer) => t.cutAt(e.server, peer, e.at));
    return cutOff ? `${text}, but the link is cut` : text;
  };

  const describe = (t, e, events) => {
    if (e.kind === "send") return describeSend(t, e, events);
    return lab.describe(t, e.kind === "violation" ? e : {...e, note: ""});
  };

  element.replaceChildren();
  diagram.traces.forEach((t, i) => {
    const view = diagram.viewOf(i),
      events = t.events.slice(...t.range(view.from, view.to)),
      list = lab.element("ol");
    for (const e of events.filter((e) => isTold(t, e, events))) {
      const style = ["violation", "staleRead"].includes(e.kind) ? "alarm" : "";
      const line = {at: e.at, text: `${describe(t, e, events)}.`, style};
      list.append(lab.Narration.item(line, e.at < 1e6 ? 0 : 2));
    }
    element.append(lab.element("h3", {textContent: lab.protocol(t.protocol).name}), list);
  });
};

// Finds the part of a run that a scenario is about. The same thing happens at different times in
// different protocols, so each panel gets its own part.
{
  // around returns the time near an event, in multiples of the time that a message takes.
  const around = (t, e, before, after) => {
    const unit = t.typicalLatency || 500;
    return e && {from: e.at - before * unit, to: e.at + after * unit};
  };

  const command = (t, c) => c && {from: c.sent, to: c.done + (t.typicalLatency || 500)};

  // outagesSince returns the outages that end after a time, the longest first.
  const outagesSince = (t, since) => longestFirst(t.outages.filter((o) => o.to > since));

  // phasesOf returns the time of some phases of a change of the leader. It adds the time of a
  // number of messages at the end.
  const phasesOf = (t, since, kinds, after) => {
    const [outage] = outagesSince(t, since),
      phases = outage?.phases.filter((p) => kinds.includes(p.kind));
    if (!phases?.length) return null;
    const from = phases[0].from;
    return {
      from,
      to: phases.at(-1).to + after * (t.typicalLatency || 500),
      caption: `close-up, ${lab.time(from - outage.from)} into the outage`,
    };
  };

  // Each finder returns {from, to, caption} for its match since a time, or nothing.
  const finders = {
    write(t, since) {
      const c = [...t.commands.values()].find((c) => c.op === "write" && c.ok && c.sent >= since);
      return c && {...command(t, c), caption: `one write takes ${lab.time(c.done - c.sent)}`};
    },
    read(t, since) {
      const reads = [...t.commands.values()].filter((c) => c.op !== "write" && c.sent >= since);
      const stale = reads.find((c) => c.stale);
      if (!stale)
        return command(
          t,
          reads.find((c) => c.ok),
        );
      const missed = [...t.commands.values()].findLast(
        (c) => c.op === "write" && c.ok && c.done <= stale.sent,
      );
      return {...command(t, stale), from: (missed || stale).sent, caption: "a read misses a write"};
    },
    leader(t, since) {
      const outages = outagesSince(t, since);
      if (!outages.length) return null;
      const {phases, from, to, length} = outages[0],
        rank = outages.length > 1 ? `, the longest of ${outages.length}` : "",
        unit = t.typicalLatency || 500;
      // Of a long wait, only the end is shown. A leader of Paxos or PBFT still has work to do.
      const wait = phases.findLast((p) => p.to - p.from > 60 * unit);
      const rest = {paxos: 5, pbft: 12}[t.protocol] || 2;
      return {
        from: wait ? wait.to - (wait.kind === "detect" ? 3 : 6) * unit : from,
        to: to + rest * unit,
        caption: `no leader for ${length}${rank}`,
      };
    },
    election: (t, since) => phasesOf(t, since, ["elect"], 0),
    takeover: (t, since) => phasesOf(t, since, ["discover", "establish"], 1),
    leaderChange: (t, since) => phasesOf(t, since, ["elect", "discover", "establish"], 0),
    sync: (t, since) =>
      around(
        t,
        t.events.find((e) => e.kind === "sync" && e.at >= since),
        6,
        12,
      ),
    cut: (t, since) =>
      around(
        t,
        t.events.find((e) => e.kind === "cut" && e.at >= since),
        10,
        6,
      ),
    byzantine(t, since) {
      const part = around(
        t,
        t.events.find((e) => lab.isTampered(e) && e.at >= since),
        3,
        9,
      );
      const violated = t.events.some((e) => e.kind === "violation");
      return part && {...part, caption: violated ? "safety is violated" : "stays safe"};
    },
    whole: () => null,
  };

  // closeUps returns a part for each trace, or null if no trace has one. Parts of similar lengths
  // get the same length, so that they can be compared.
  lab.closeUps = (traces, focus, since) => {
    for (const name of focus ? [focus] : ["byzantine", "leader", "write"]) {
      const parts = traces.map((t) => finders[name](t, since ?? t.marks[0]?.at ?? 0));
      const found = parts.filter(Boolean);
      if (!found.length) continue;
      const longest = Math.max(...found.map((p) => p.to - p.from));
      return parts
        .map((p) => p || {...found[0], caption: ""})
        .map((p) => {
          const stretched = longest < 4 * (p.to - p.from);
          const length = stretched ? longest : p.to - p.from;
          return {...p, from: p.from - 0.03 * length, to: p.from + 1.03 * length};
        });
    }
    return null;
  };
}

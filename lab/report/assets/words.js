// Describes events as sentences.

// entry returns the protocol's name for a log entry, or "" if the event has no entry.
lab.entry = (trace, e) => {
  if (e.index === undefined || e.index < 0) return "";
  return lab.protocol(trace.protocol).zab
    ? `zxid ${e.epoch}:${e.index}`
    : `${lab.protocol(trace.protocol).entry || "entry"} ${e.index}`;
};

// entryContent says what a log entry holds.
lab.entryContent = (e) =>
  e.command > 0 ? `write ${e.command}` : e.command ? "a forged write" : "an empty entry";

lab.list = (texts) => new Intl.ListFormat("en-GB").format(texts);

// bracket joins the parts that are not empty, and puts them in brackets.
const bracket = (...parts) => {
  const known = parts.filter(Boolean);
  return known.length ? ` (${known.join("; ")})` : "";
};

const writeDetails = (e) => bracket(e.command ? `write ${e.command}` : "", e.note);

const words = {
  message(t, e) {
    const p = lab.protocol(t.protocol);
    const about = (lab.glossary[`${t.protocol} ${e.name}`] || lab.glossary[e.name] || [])[1];
    const what = [
      e.kind !== "send" || e.epoch ? `${p.epoch} ${e.epoch}` : "",
      e.index >= 0 ? lab.entry(t, e) : "",
      e.bytes ? `${e.bytes} bytes` : "",
    ];
    return bracket(...what, e.note) + (about ? ` — ${about}` : "");
  },
  send(t, e) {
    const a = e.arrow;
    let outcome = "";
    const held = t.cutAt(e.server, e.peer, e.at) ? "; the link is cut, and it" : "; it";
    if (a)
      outcome = !a.end
        ? `${held} is still in flight when the run ends`
        : a.lost
          ? `${held} is lost after ${lab.time(a.t1 - a.t0)}`
          : `${held} arrives after ${lab.time(a.t1 - a.t0)}`;
    return (
      `${lab.server(e.server)} sends ${e.name} to ${lab.server(e.peer)}${outcome}` +
      words.message(t, e)
    );
  },
  recv: (t, e) =>
    `${lab.server(e.server)} receives ${e.name} from ${lab.server(e.peer)}${words.message(t, e)}`,
  lost: (t, e) =>
    `${e.name} from ${lab.server(e.peer)} to ${lab.server(e.server)} is lost${words.message(t, e)}`,
  fsync(t, e) {
    const what =
      {
        log: "its log",
        epoch: "its epoch",
        vote: "its term and vote",
        snapshot: "a snapshot",
        truncate: "its truncated log",
      }[e.name] || e.name;
    const upTo = e.index >= 0 ? `, up to ${lab.entry(t, e)}` : "";
    return (
      `${lab.server(e.server)} fsyncs ${what} in ${lab.time(e.dur)}${upTo}` +
      bracket(e.bytes ? `${e.bytes} bytes` : "", e.note)
    );
  },
  role(t, e) {
    const s = lab.server(e.server),
      p = lab.protocol(t.protocol),
      leader = e.peer && e.peer !== e.server ? ` ${lab.server(e.peer)}` : "";
    const text =
      {
        looking: `${s} looks for a leader`,
        following: `${s} follows${leader}, the election winner`,
        leading: `${s} is elected; it may propose when a quorum is synchronised`,
        follower: `${s} is a follower${leader ? " of" + leader : ""}`,
        "pre-candidate": `${s} asks whether it would win an election`,
        candidate: `${s} is a candidate`,
        leader: `${s} is elected leader`,
        scout: `${s} starts phase 1`,
        "view-change": `${s} starts a view change`,
        primary: `${s} is the primary`,
        backup: `${s} is a backup of${leader}`,
        down: `${s} is down`,
      }[e.name] || `${s}: ${e.name}`;
    // ZAB's winner still has the old epoch, in which it will not propose.
    const epoch = e.name === "leading" ? "" : `${p.epoch} ${e.epoch}`;
    return text + bracket(epoch, e.note);
  },
  vote(t, e) {
    const round = lab.protocol(t.protocol).zab
      ? `round ${e.epoch} of the election`
      : `term ${e.epoch}`;
    return (
      `${lab.server(e.server)} votes for ` +
      `${e.peer === e.server ? "itself" : lab.server(e.peer)} in ${round}${bracket(e.note)}`
    );
  },
  serve(t, e) {
    const span = t.spanAt(e.server, e.at),
      p = lab.protocol(t.protocol);
    const leads = {
      zab: "leads: a quorum has its history",
      paxos: "leads: a majority has promised",
      pbft: "is the primary: a quorum has reached its view",
    };
    const what =
      span && lab.isLeader(span.role)
        ? leads[p.zab ? "zab" : t.protocol] || "can commit: an entry of its term is committed"
        : p.zab
          ? "serves clients as a follower"
          : "serves as a follower";
    return `${lab.server(e.server)} ${what}, ${p.epoch} ${e.epoch}${bracket(e.note)}`;
  },
  propose: (t, e) =>
    `${lab.server(e.server)} proposes ${lab.entry(t, e)} in ` +
    `${lab.protocol(t.protocol).epoch} ${e.epoch}${writeDetails(e)}`,
  commit: (t, e) =>
    `${lab.server(e.server)} knows that the log is committed up to ${lab.entry(t, e)}` +
    writeDetails(e),
  apply: (t, e) => `${lab.server(e.server)} applies ${lab.entry(t, e)}${writeDetails(e)}`,
  cut: (t, e) =>
    `${lab.server(e.server)} truncates ${lab.entry(t, e)} from its log: the leader's history ` +
    `does not have it${writeDetails(e)}`,
  sync: (t, e) =>
    `${lab.server(e.server)} brings ${lab.server(e.peer)} up to date ` +
    (e.name === "probe"
      ? "from an earlier entry, because an append was rejected"
      : "with " + e.name) +
    bracket(e.note),
  crash: (t, e) => `${lab.server(e.server)} crashes${bracket(e.note)}`,
  restart: (t, e) => `${lab.server(e.server)} restarts${bracket(e.note)}`,
  pause: (t, e) => `the process of ${lab.server(e.server)} pauses for ${lab.time(e.dur)}`,
  partition: (t, e) =>
    `the link from ${lab.server(e.server)} to ${lab.server(e.peer)} is cut${bracket(e.note)}`,
  heal: (t, e) =>
    `the link from ${lab.server(e.server)} to ${lab.server(e.peer)} is restored${bracket(e.note)}`,
  slowLink: (t, e) =>
    `the link from ${lab.server(e.server)} to ${lab.server(e.peer)} becomes slower` +
    bracket(e.note),
  slowDisk: (t, e) => `the disk of ${lab.server(e.server)} changes speed${bracket(e.note)}`,
  clock: (t, e) => `the clock of ${lab.server(e.server)} changes${bracket(e.note)}`,
  byzantine: (t, e) => `${lab.server(e.server)} is Byzantine from now on (${e.name})`,
  reject: (t, e) =>
    `${lab.server(e.server)} rejects ${e.name} from ${lab.server(e.peer)}: ${e.note}`,
  violation: (t, e) => `safety is violated: ${e.note}`,
  member: (t, e) => `a reconfiguration takes effect on ${lab.server(e.server)}${bracket(e.note)}`,
  clientSend: (t, e) =>
    `client ${e.client} sends ${lab.requestName(t, e)} to ` +
    `${e.name === "multicast" ? "all servers" : lab.server(e.server)}${bracket(e.note)}`,
  clientAck: (t, e) =>
    `client ${e.client} receives the response to ${lab.requestName(t, e)} from ` +
    `${t.protocol === "pbft" ? "f + 1 servers" : lab.server(e.server)} after ` +
    lab.time(e.dur),
  clientFail: (t, e) =>
    `client ${e.client} gives up on ${lab.requestName(t, e)}` +
    bracket(lab.outcome(t, e.command), e.note),
  clientRead: (t, e) =>
    `client ${e.client} receives the response to ${lab.requestName(t, e)} from ` +
    `${lab.server(e.server)} after ${lab.time(e.dur)}`,
  staleRead: (t, e) =>
    `client ${e.client}'s ${lab.requestName(t, e)}, served by ${lab.server(e.server)}, ` +
    `is stale: it misses a write that had been acknowledged before it began` +
    bracket(e.note),
};

// messageLabel returns the text on a message's arrow. All messages of ZAB's election have the same
// name, so a vote shows its candidate instead.
lab.messageLabel = (e) => {
  const vote = /^LOOKING, round \d+: server (\d+)/.exec(e.note || "");
  return vote ? `vote for ${lab.server(vote[1])}` : e.name;
};

// removalLabel names the entries that a server removes together with that of an event.
lab.removalLabel = (t, cut) => {
  const all = t.removedWith(cut);
  if (all.length > 3) return `removes ${all.length} entries`;
  return `removes ${lab.list(all.map(lab.entryContent))}`;
};

// requestName returns a name such as "write 2" for an event's request.
lab.requestName = (t, e) => {
  const c = t.commands.get(e.command);
  if (!c || c.op === "write") return `write ${e.command}`;
  return `${c.op} read ${e.command}`;
};

// outcome describes what happened to a write.
lab.outcome = (t, id) => {
  const c = t.commands.get(id);
  if (!c || !c.fate) return "";
  const outcome =
    {
      committed: "it is committed anyway",
      cut: "it is truncated",
      never: "it was never logged",
      pending: "it is not yet committed",
    }[c.fate] || c.fate;
  return c.why ? `${outcome}: ${c.why}` : outcome;
};

// describe returns a sentence for an event, without its time.
lab.describe = (t, e) =>
  words[e.kind] ? words[e.kind](t, e) : `${lab.server(e.server)}: ${e.kind} ${e.name || ""}`;

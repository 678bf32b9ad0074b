// A message's class selects the style of its arrow and the filter that hides it.
lab.classes = {
  election: {title: "election", dash: [2, 3], width: 1.2},
  recovery: {title: "discovery, synchronisation, snapshots", dash: [8, 4], width: 1.4},
  broadcast: {title: "proposals, acknowledgements, commits", dash: [], width: 1.2},
  forward: {title: "forwarded requests", dash: [8, 3, 2, 3], width: 1.1},
  read: {title: "read confirmations", dash: [4, 2, 1, 2], width: 1.1},
  byzantine: {title: "falsified (Byzantine) messages", dash: [], width: 2.6},
  heartbeat: {title: "heartbeats", dash: [1, 4], width: 0.9},
};

// glossary has the class and the description of each message. For ZAB, "the paper" is Junqueira,
// Reed and Serafini, DSN 2011, figure 5.
lab.glossary = {
  // ZAB, with ZooKeeper's names
  notification: ["election", "the sender's vote, with the epoch and zxid of the proposed leader"],
  FOLLOWERINFO: [
    "recovery",
    "a follower reports its accepted epoch to the leader (CEPOCH in the paper)",
  ],
  OBSERVERINFO: ["recovery", "an observer joins the leader"],
  LEADERINFO: [
    "recovery",
    "the new epoch, higher than the accepted epochs of a quorum (NEWEPOCH in the paper)",
  ],
  ACKEPOCH: [
    "recovery",
    "the sender accepts the epoch and reports its last zxid (ACK-E in the paper)",
  ],
  DIFF: ["recovery", "keep your log: the missing transactions follow"],
  TRUNC: ["recovery", "truncate your log after this zxid: the leader does not have the rest"],
  SNAP: ["recovery", "a snapshot of the whole state follows"],
  NEWLEADER: ["recovery", "the history of the new epoch is complete: make it durable"],
  UPTODATE: ["recovery", "a quorum has the history: serve clients (COMMIT-LD in the paper)"],
  PROPOSAL: ["broadcast", "log this transaction"],
  ACK: ["broadcast", "this transaction and all earlier ones are on the sender's disk"],
  COMMIT: ["broadcast", "a quorum has logged it: apply it"],
  PRECOMMIT: ["broadcast", "zebu's extension: the leader has logged it, so apply it once logged"],
  TRANSFER: ["election", "zebu's extension: the leader names its successor"],
  COMMITANDACTIVATE: [
    "broadcast",
    "a quorum of the old and of the new configuration has logged the change: apply it",
  ],
  INFORM: ["broadcast", "a committed transaction, for an observer"],
  INFORMANDACTIVATE: ["broadcast", "a committed reconfiguration, for an observer"],
  REQUEST: ["forward", "a client's write or sync, forwarded to the leader"],
  REVALIDATE: ["forward", "revalidates the session of a client that reconnected here"],
  SYNC: ["read", "sync complete: later reads see all earlier commits"],
  PING: ["heartbeat", "the sender is alive"],
  // zebu's extensions
  beat: ["heartbeat", "the sender's role, and the servers that it cannot reach"],
  RENEW: ["heartbeat", "renews the leases of client sessions"],
  ASK: ["heartbeat", "the servers compare their data or share their status"],
  // Raft, with the names of go.etcd.io/raft. The names in brackets are those of the Raft paper.
  MsgHup: ["election", "the election timeout expired"],
  MsgPreVote: [
    "election",
    "asks for a vote in the next term, without changing any term (thesis 9.6)",
  ],
  MsgPreVoteResp: ["election", "whether the sender would grant its vote"],
  MsgVote: ["election", "asks for a vote, with the candidate's last entry (RequestVote)"],
  MsgVoteResp: ["election", "grants or rejects the vote"],
  MsgTransferLeader: ["election", "transfer leadership"],
  MsgTimeoutNow: ["election", "start an election immediately (thesis 3.10)"],
  MsgApp: ["broadcast", "entries to append, and the leader's commit index (AppendEntries)"],
  MsgAppResp: ["broadcast", "the last appended index, or a rejection with a hint"],
  MsgSnap: [
    "recovery",
    "a snapshot, because the leader has compacted the entries (InstallSnapshot)",
  ],
  MsgProp: ["forward", "a client's command, forwarded to the leader"],
  MsgHeartbeat: [
    "heartbeat",
    "heartbeat with the commit index (an empty AppendEntries)",
  ],
  MsgHeartbeatResp: ["heartbeat", "heartbeat response"],
  MsgReadIndex: ["read", "which index must a read wait for? (thesis 6.4)"],
  MsgReadIndexResp: ["read", "the index that the read waits for"],
  // Multi-Paxos
  p1a: ["election", "phase 1: promise to reject lower ballots"],
  p1b: ["election", "the promise, with the values that the sender has accepted"],
  preempted: ["election", "there is a higher ballot"],
  p2a: ["broadcast", "phase 2: accept this command for this slot"],
  p2b: ["broadcast", "the command is accepted, and on the sender's disk"],
  decision: ["broadcast", "a majority has accepted the command, so it is chosen"],
  request: ["forward", "a client's command, forwarded to the leader"],
  heartbeat: ["heartbeat", "the leader is alive"],
  "catch-up": ["recovery", "send the decisions from this slot on"],
  // PBFT. Names that ZAB uses too have a prefix.
  "pbft REQUEST": ["forward", "a client's request, relayed to the primary"],
  "PRE-PREPARE": ["broadcast", "the primary assigns a request this sequence number"],
  PREPARE: ["broadcast", "broadcasts which request the primary sent for this number"],
  "pbft COMMIT": [
    "broadcast",
    "the sender knows that a quorum has the same request for this number",
  ],
  CHECKPOINT: ["recovery", "the digest of the sender's state at this number"],
  "VIEW-CHANGE": [
    "election",
    "the sender leaves the old view, and proves which requests have prepared",
  ],
  "NEW-VIEW": ["election", "the view begins, with the requests that it must keep and the proof"],
  STATUS: ["heartbeat", "the sender's progress, so that lost messages can be retransmitted"],
  STATE: ["recovery", "a stable checkpoint with its proof"],
};

// byzantine.go writes this note.
lab.isTampered = (e) => Boolean(e.note?.startsWith("false content:"));

lab.classOf = (e) => (lab.isTampered(e) ? "byzantine" : (lab.glossary[e.name] || ["broadcast"])[0]);

// groups has the filters for events that are not messages.
lab.groups = {
  faults: {
    title: "faults",
    kinds: [
      "crash",
      "restart",
      "pause",
      "partition",
      "heal",
      "slowLink",
      "slowDisk",
      "clock",
      "byzantine",
      "reject",
      "violation",
    ],
  },
  roles: {title: "roles and votes", kinds: ["role", "vote", "serve", "member", "sync"]},
  log: {title: "proposals, commits, truncations", kinds: ["propose", "commit", "apply", "cut"]},
  disk: {title: "disk", kinds: ["fsync"]},
  clients: {
    title: "clients",
    kinds: ["clientSend", "clientAck", "clientFail", "clientRead", "staleRead"],
  },
};

// groupOf returns the name of an event's filter: a class of messages or a group.
lab.groupOf = (e) => {
  if (e.kind === "send" || e.kind === "recv" || e.kind === "lost") return lab.classOf(e);
  for (const [id, g] of Object.entries(lab.groups)) if (g.kinds.includes(e.kind)) return id;
  return "faults";
};

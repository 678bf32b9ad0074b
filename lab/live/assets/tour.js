// Several steps of the tour show parts of this run, in which the leader fails during a write.
// Raft's timeout is random. With this seed, its outage is the median of the seeds 1 to 101.
const failureLink = (fault) =>
  "seed=39&servers=3&protocols=zab,raft-prevote&" +
  `do=write,run:6000,write,run:1200,${fault},run:2500000`;
const crashStep = {link: failureLink("crash"), fault: "its process is killed", hidesClients: true};

// In this run Raft overwrites an entry that a majority has (Ongaro's thesis, 3.6.2). The odd times
// end just before an election is won, so that the winner's first append finds its links cut.
const oldEntry = {};
oldEntry.stored =
  "servers=5&protocols=raft-prevote&do=write,run:6000,cut:1:3,cut:1:4,cut:1:5,write,run:6000";
oldEntry.rivalled = `${oldEntry.stored},power:1,power:2,run:1008162,cut:5:3,cut:5:4,run:6000`;
oldEntry.copied = `${oldEntry.rivalled},power:5,start:2,run:3259567,cut:2:4,run:9000`;
const rivalReturns = "power:2,power:3,whole,start:1,start:5,run:4000000,start-all,run:400000";
oldEntry.lost = `${oldEntry.copied},${rivalReturns}`;
oldEntry.kept = `${oldEntry.copied},heal:2:4,run:400000,${rivalReturns}`;

// In this run a leader stores two writes that reach no other server.
const tailStored = (protocols) =>
  `servers=3&protocols=${protocols}&do=write,run:6000,isolate,write,run:1000,write,run:4000`;
const tailLost = (protocols) =>
  `${tailStored(protocols)},power,whole,run:2500000,start-all,run:400000`;

// The guided tour. Each step replays a link, and shows the close-up that focus names. "What
// happens" lists the step's kinds of events, and one of each of its messages. Frames show the logs
// at the end of further links, and otherFaults their time without a leader. tour_test.go checks
// that the steps show what the texts say. Raft always runs with PreVote and CheckQuorum, as in
// etcd.
lab.tour = [
  {
    title: "A write without faults",
    link: "servers=3&protocols=zab,raft-prevote&do=write,run:6000",
    focus: "write",
    messages: ["PROPOSAL", "ACK", "COMMIT", "MsgApp", "MsgAppResp"],
    events: ["commit", "clientAck"],
    text: [
      `Each line is a server; the thick one is the leader. It proposes a client's write (diamond),
      and each server fsyncs it (grey bars). Once a majority has stored the write, it is committed
      (dots). Any two majorities overlap, so every later election includes a server that has it.`,
      `Each period of leadership has a number: the epoch in ZAB, the term in Raft. ZAB identifies a
      write by its zxid, an epoch and a counter such as 1:1. Raft indexes its entries and stores
      the term in each. Raft runs here as in etcd, with PreVote and CheckQuorum.`,
    ],
  },
  {
    title: "Two ways to elect a leader",
    ...crashStep,
    focus: "election",
    messages: ["MsgPreVote", "MsgPreVoteResp", "MsgVote"],
    events: ["vote", "role"],
    text: [
      `ZAB's election starts when the dead leader's connections close. Each server first votes for
      itself (ticked boxes). It switches when it learns of a newer history, or of an equal history
      on a server with a higher id. Here S1 switches to S2, giving it a majority.`,
      `Raft's starts after a random timeout. One server asks whether it could win (MsgPreVote),
      starts a term and requests votes (MsgVote). A server has one vote per term, for a log at
      least as up to date as its own. Messages to the dead leader are lost (crosses).`,
    ],
  },
  {
    title: "After the election: ZAB synchronises first",
    ...crashStep,
    focus: "takeover",
    messages: ["LEADERINFO", "ACKEPOCH", "DIFF", "NEWLEADER", "ACK", "MsgApp", "MsgAppResp"],
    events: ["serve"],
    text: [
      `ZAB's new leader cannot propose yet. First a majority accepts its epoch (LEADERINFO) and
      stores its history (DIFF, NEWLEADER). That commits the old leader's write 2. ZAB must wait,
      because a PROPOSAL does not compare logs, and a transaction such as "set the version to 8"
      fits only one history.`,
      `Raft's leader appends immediately (MsgApp). Each append identifies the preceding entry, and
      a follower without that entry rejects it. The first new entry is empty. When a majority has
      it, write 2 is committed too. A flag shows when a server starts serving.`,
    ],
  },
  {
    title: "After the election: Raft does not count old entries",
    link: oldEntry.lost,
    hidesClients: true,
    frames: [
      {title: "1. Term 2: S1 stores w2 on two of five servers.", link: oldEntry.stored},
      {title: "2. Term 3: S5 stores another entry at that index.", link: oldEntry.rivalled},
      {title: "3. Term 4: w2 is on a majority, but S2 does not commit it.", link: oldEntry.copied},
      {title: "4a. If S2 and S3 fail now, S5 can win and overwrite w2.", link: oldEntry.lost},
      {title: "4b. If a majority first gets the entry of term 4, w2 is safe.", link: oldEntry.kept},
    ],
    focus: "cut",
    messages: ["MsgApp"],
    events: ["role", "cut"],
    text: [
      `Why does Raft's new leader append an empty entry? An entry from an older term is not safe
      just because a majority has it. Voters compare the terms of their last entries (the small
      numbers), and a replicated entry keeps its old term. So S5's term 3 entry beats write 2 from
      term 2.`,
      `A leader therefore counts replicas only for entries from its own term. Once a majority has
      the term 4 entry, S5 cannot win. The diagram shows outcome 4a. It violates no guarantee,
      because write 2 was never committed.`,
    ],
  },
  {
    title: "A partition and a stale read",
    link:
      "servers=3&protocols=zab,raft-prevote&do=write,run:6000,isolate:2,write,run:6000," +
      "read:2:local@0,read:2:quorum@1,run:400000",
    focus: "read",
    messages: ["MsgReadIndex"],
    events: ["clientSend", "clientAck", "staleRead"],
    text: [
      `Follower S2 is partitioned while the majority commits write 2. A client then reads from S2
      in each system's default read mode. ZooKeeper (the ZAB panel) responds from local memory,
      without write 2: a stale read (red triangle). This continues until S2 detects the partition.`,
      `etcd (the Raft panel) first confirms the leader with a quorum, a round trip per read. S2's
      request (MsgReadIndex) does not arrive, so S2 cannot respond. This is an implementation
      choice: etcd's serializable reads can be equally stale, and zebu's etcd API uses quorum reads
      over ZAB.`,
    ],
  },
  {
    title: "Log truncation",
    link: tailLost("zab,raft-prevote"),
    hidesClients: true,
    frames: [
      {title: "ZAB: w2 and w3 are not committed.", link: tailStored("zab")},
      {title: "ZAB: the old leader removes them.", link: tailLost("zab")},
      {title: "Raft: w2 and w3 are not committed.", link: tailStored("raft-prevote")},
      {title: "Raft: the old leader removes them.", link: tailLost("raft-prevote")},
    ],
    focus: "cut",
    messages: ["TRUNC", "MsgApp"],
    events: ["cut"],
    text: [
      `The leader is partitioned, stores writes 2 and 3, and loses power. The next leader does not
      have them. When the old leader returns, it must remove them (crossed box).`,
      `ZAB's leader tells it where to truncate (TRUNC). Raft's leader overwrites the entries with
      an append (MsgApp). No guarantee is violated: the writes never reached a majority, so they
      were never acknowledged.`,
    ],
  },
  {
    title: "Paxos trusts its leader, PBFT does not",
    link: "servers=4&protocols=paxos,pbft&do=write,run:9000",
    focus: "write",
    messages: ["p2a", "p2b", "decision", "PRE-PREPARE", "PREPARE", "COMMIT"],
    events: ["clientAck"],
    text: [
      `A write in Multi-Paxos looks like one in ZAB. The leader proposes (p2a), a majority accepts
      (p2b), and the leader announces the decision. With four servers, that is 9 messages.`,
      `PBFT's leader, the primary, may be Byzantine: it may behave arbitrarily, and even lie,
      because of a bug or an attacker. So the servers exchange what it sent (PREPARE), then confirm
      that a quorum agrees (COMMIT). That is 24 messages, and three steps to commit instead of
      two.`,
    ],
  },
  {
    title: "A Byzantine leader",
    link: "servers=4&protocols=raft-prevote,pbft&do=write,run:9000,equivocate,write,run:2000000",
    focus: "byzantine",
    messages: ["MsgApp", "PRE-PREPARE", "PREPARE", "COMMIT"],
    events: ["violation"],
    text: [
      `This Byzantine leader equivocates: it sends conflicting messages. It sends write 2 to one
      follower, and write 1 again to the other two (red arrows). Raft's followers commit different
      writes at the same position (red boxes). ZAB and Paxos would do the same.`,
      `PBFT's servers compare their PREPARE messages, and at most one version can get a quorum.
      Here neither gets enough COMMIT messages, so nothing is committed. A second later the backups
      replace the primary, and the logs converge: all have the repeated write 1, then write 2.`,
    ],
  },
  {
    title: "Why PBFT needs 3f+1 servers",
    link: "servers=4&protocols=pbft&do=write,run:9000,equivocate:2,equivocate,write,run:12000",
    focus: "byzantine",
    messages: ["PRE-PREPARE", "PREPARE", "COMMIT"],
    events: ["byzantine", "violation"],
    text: [
      `To tolerate f faulty servers, a protocol must make progress while f are unresponsive. So
      2f+1 servers have quorums of f+1. Two of these may share only one server, and a Byzantine
      server can vote in both. 3f+1 servers have quorums of 2f+1, which share at least f+1 servers.
      One of them is correct, and does not vote for two different writes.`,
      `Four servers tolerate f = 1. Here S1 and S2 are both Byzantine, and send S3 and S4
      conflicting messages. The quorums {S1, S2, S3} and {S1, S2, S4} share only Byzantine servers,
      so S3 and S4 commit different writes. Tolerating two takes seven servers.`,
    ],
  },
  {
    title: "Summary",
    ...crashStep,
    otherFaults: [{fault: "its machine loses power", link: failureLink("power")}],
    focus: "leaderChange",
    messages: ["NEWLEADER", "MsgVote", "MsgApp"],
    events: ["vote", "serve"],
    text: [
      `ZAB and Raft replicate alike: one leader, one round trip, a majority on disk. They differ in
      how a new leader takes over. ZAB first copies the newest history to a majority. Raft repairs
      logs with each append. Both trust every server, as Paxos does. PBFT does not, and needs more
      servers and messages.`,
      `Most of a long outage is failure detection, an implementation choice. Here both timeouts are
      1 s, and ZAB also reacts to closed connections. ZooKeeper adds 200 ms to each election, and
      waits 10 s after a power loss. To run ZooKeeper, zebu and etcd with their defaults, choose
      "Finish" and "All controls".`,
    ],
  },
];

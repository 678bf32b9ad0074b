// Several steps of the tour show parts of this run, in which the leader crashes during a write.
const crashLink =
  "servers=3&protocols=zab,raft-prevote&do=write,run:6000,write,run:1200,crash,run:2500000";

// The guided tour. Each step replays a link, and shows the close-up that focus names. "What
// happens" lists the step's kinds of events, and one of each of its messages. tour_test.go checks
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
      `Each line is a server, and the thick one is the leader. A flag shows when a server begins to
      serve. The leader proposes a client's write to the followers (the diamond). Each server stores
      it (the grey bars). When a majority has it, it is committed (the dots). Any two majorities
      share a server, so every later election includes one that has it.`,
      `Each leader's time in office has a number: ZAB calls it the epoch, Raft the term. ZAB names a
      write by its zxid, the epoch and a counter, such as 1:1. Raft numbers its entries, and stores
      the term in each. Raft runs here as in etcd: with PreVote, which the next step shows, and with
      CheckQuorum, by which a leader without a majority steps down.`,
    ],
  },
  {
    title: "Two ways to elect a leader",
    link: crashLink,
    focus: "election",
    messages: ["MsgPreVote", "MsgPreVoteResp", "MsgVote"],
    events: ["vote", "role"],
    text: [
      `The leader's process has been killed, so a client waits in vain (the red bar), and messages
      to the leader are lost (the crosses). In ZAB, each server first votes for itself (the ticked
      boxes). It changes its vote when it hears of a newer history, or of an equal history on a
      server with a higher id. Here S1 changes its vote to S2, so S2 has a majority.`,
      `ZAB begins when the leader's connections close. Raft first waits about 1.8 s for a random
      timeout, so its client has given up before its panel begins. One server then asks whether it
      could win (MsgPreVote), begins a term and asks for votes (MsgVote). A server has one vote in
      each term, for a log at least as new as its own, and cannot change it.`,
    ],
  },
  {
    title: "After the election: ZAB synchronises first",
    link: crashLink,
    focus: "takeover",
    messages: ["LEADERINFO", "ACKEPOCH", "DIFF", "NEWLEADER", "ACK", "MsgApp", "MsgAppResp"],
    events: ["serve"],
    text: [
      `ZAB's winner may not propose yet. First a majority accepts its new epoch (LEADERINFO,
      ACKEPOCH). Then it copies its history to a majority (DIFF, NEWLEADER), and commits all of it.
      Raft's winner appends at once (MsgApp). Each append names the entry before it, and a follower
      without that entry refuses the append.`,
      `ZAB waits because each transaction is computed from the state that the earlier ones leave,
      such as "set the version to 8". A PROPOSAL does not check what the follower's log holds.
      Without synchronisation, a follower that lacks an old write, or has one too many, would apply
      new transactions to another state. Raft has no red bar only because its client gave up in the
      1.8 s before.`,
    ],
  },
  {
    title: "After the election: Raft does not count old entries",
    link: crashLink,
    focus: "firstCommit",
    messages: ["NEWLEADER", "ACK", "MsgApp", "MsgAppResp"],
    events: ["commit"],
    text: [
      `The old leader crashed before it could commit write 2, which both other servers have. ZAB
      commits that write (zxid 1:2) when a majority has acknowledged NEWLEADER. Raft's new leader
      does not commit it (entry 3) by counting copies. It appends the empty entry 4 in its own term
      (MsgApp). When a majority has that entry, both are committed.`,
      `Why? Voters compare the terms of the last entries, and a copied entry keeps its old term.
      Suppose a leader of term 4 copies an entry of term 2 to a majority and crashes. A server with
      another entry of term 3 in that place can still win, and overwrite it. Once a majority has an
      entry of term 4, that server cannot win. As before, Raft's panel begins 1.8 s later, when its
      client has given up.`,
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
      `The follower S2 is cut off, and the others commit write 2. Then a client reads from S2, with
      each system's default kind of read. ZooKeeper answers from that server's memory, without write
      2: a stale read (the red triangle). It does so until it notices that its leader is silent.`,
      `etcd first has a majority confirm the leader, which costs a round trip for each read. S2's
      request (MsgReadIndex) does not arrive, so S2 cannot answer. This is a choice of the systems,
      not of the protocols: etcd's serializable reads can be as stale, and zebu's etcd API asks a
      majority over ZAB.`,
    ],
  },
  {
    title: "A lost tail of the log",
    link:
      "servers=3&protocols=zab,raft-prevote&do=write,run:6000,isolate,write,run:1000,write,run:4000," +
      "power,whole,run:2500000,start-all,run:400000",
    focus: "cut",
    messages: ["TRUNC", "MsgApp"],
    events: ["cut"],
    text: [
      `The leader is cut off, stores writes 2 and 3, and loses power. The next leader does not have
      them. When the old leader returns, it must remove them (the crossed box).`,
      `ZAB's leader tells it where to cut (TRUNC). Raft's leader overwrites the entries with an
      append (MsgApp). No guarantee is broken: the writes never reached a majority, so no client was
      told that they had succeeded.`,
    ],
  },
  {
    title: "Paxos trusts its leader, PBFT does not",
    link: "servers=4&protocols=paxos,pbft&do=write,run:9000",
    focus: "write",
    messages: ["p2a", "p2b", "decision", "PRE-PREPARE", "PREPARE", "COMMIT"],
    events: ["clientAck"],
    text: [
      `A write in Multi-Paxos looks like one in ZAB. The leader asks (p2a), a majority accepts
      (p2b), and the leader announces the decision. With four servers, that is 9 messages.`,
      `PBFT's leader, the primary, may be Byzantine: it may break the rules in any way, and even
      lie, because of a bug or an attacker. So the servers tell each other what it has sent
      (PREPARE), and then that a quorum has the same (COMMIT). That is 24 messages, and three steps
      until the commit in place of two.`,
    ],
  },
  {
    title: "A Byzantine leader",
    link: "servers=4&protocols=raft-prevote,pbft&do=write,run:9000,equivocate,write,run:2000000",
    focus: "byzantine",
    messages: ["MsgApp", "PRE-PREPARE", "PREPARE", "COMMIT"],
    events: ["violation"],
    text: [
      `This Byzantine leader equivocates: it tells different servers different things. It sends
      write 2 to one follower, and write 1 again to the other two (the red arrows). Raft's followers
      commit different writes at the same position: compare their logs. ZAB and Paxos would do the
      same.`,
      `PBFT's servers compare their PREPARE messages, and at most one version can get a quorum. Here
      neither gets enough COMMIT messages, so nothing is committed. A second later the backups
      replace the primary, and the logs end up equal.`,
    ],
  },
  {
    title: "Why PBFT needs 3f+1 servers",
    link: "servers=4&protocols=pbft&do=write,run:9000,equivocate,equivocate:2,write,run:12000",
    focus: "byzantine",
    messages: ["PRE-PREPARE", "PREPARE", "COMMIT"],
    events: ["byzantine", "violation"],
    text: [
      `To tolerate f faulty servers, a protocol must go on while f are silent. So 2f+1 servers have
      quorums of f+1. Two of these may share only one server, and a Byzantine server can vote in
      both. 3f+1 servers have quorums of 2f+1, which share at least f+1 servers. One of them is
      correct, and does not vote for two different writes.`,
      `Four servers tolerate f = 1. Here S1 and S2 are both Byzantine, and tell S3 and S4 different
      things. The quorums {S1, S2, S3} and {S1, S2, S4} share only Byzantine servers, so S3 and S4
      commit different writes. Tolerating two takes seven servers.`,
    ],
  },
  {
    title: "Summary",
    link: crashLink,
    focus: "leaderChange",
    messages: ["NEWLEADER", "MsgVote", "MsgApp"],
    events: ["vote", "serve"],
    text: [
      `ZAB and Raft write alike: one leader, one round trip, a majority on disk. They differ in how
      a new leader begins. ZAB's votes converge on the newest history, which a majority then stores
      before any new write. Raft gives one vote in each term, repairs logs with each append, and
      commits old entries only through a new one.`,
      `Raft first waits about 1.8 s here, so its client has already given up. How soon a dead leader
      is noticed, and whether a read can be stale, are choices of ZooKeeper and etcd, not of the
      protocols. Both protocols, and Paxos, trust every server. PBFT does not, and pays with more
      servers and more messages. Choose "finish" to cause faults of your own.`,
    ],
  },
];

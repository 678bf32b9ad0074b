// The guided tour. Each stop replays a link. page_test.go checks that the runs show what the texts
// say. Raft always runs with PreVote and CheckQuorum, as in etcd.
lab.tour = [
  {
    title: "A write without faults",
    link: "servers=3&protocols=zab,raft-prevote&do=write,run:6000",
    focus: "write",
    text: [
      `Each line is a server, and the thick one is the leader. It sends a client's write to the
      followers. Each server stores it (the grey bars). When a majority has it, it is committed (the
      dots). Any two majorities share a server, so every later election includes one that has it.`,
      `Each leader's time in office has a number: ZAB calls it the epoch, Raft the term. ZAB names a
      write by its zxid, the epoch and a counter, such as 1:2. Raft numbers its entries, and stores
      the term in each. Raft runs here as in etcd: with PreVote, which the next step shows, and with
      CheckQuorum, by which a leader without a majority steps down.`,
    ],
  },
  {
    title: "Two ways to elect a leader",
    link: "servers=3&protocols=zab,raft-prevote&do=write,run:6000,power,run:2500000",
    focus: "leader",
    text: [
      `The leader loses power, and both protocols wait for a timeout. Then ZAB's servers all propose
      themselves, and each changes its vote when it hears of a newer history, or of a higher id with
      an equal one. So the votes converge on one server. The servers wait 200 ms for a
      better one, so the votes lie left of this picture. The winner then chooses the next epoch.`,
      `In Raft, the server whose random timeout ends first asks whether it could win (PreVote). Then
      it begins a term and asks for votes. A server has one vote in each term, for a log at least as
      new as its own, and cannot change it. If the votes split, another term begins. The timeout is
      between 1 and 2 s, and is long in this run: neither election is always faster.`,
    ],
  },
  {
    title: "The leader crashes: ZAB synchronises first",
    link: "servers=3&protocols=zab&do=write,run:6000,write,run:1200,crash,run:40000",
    focus: "leader",
    text: [
      `The leader proposes write 2, and its process is killed. The others see its connections close,
      and elect at once. The new leader cannot know whether the old one has committed the end of its
      history. So it copies the history to a majority (DIFF, NEWLEADER) and commits all of it. Only
      then may it broadcast.`,
      `Why wait? Each ZooKeeper transaction is computed from the state that the earlier ones leave,
      such as "set the version to 8". A PROPOSAL does not check what the follower's log holds.
      Without synchronisation, a follower that lacks an old write, or has one too many, would apply
      new transactions to another state.`,
    ],
  },
  {
    title: "The leader crashes: Raft does not count old entries",
    link: "servers=3&protocols=raft-prevote&do=write,run:6000,write,run:1200,crash,run:2500000",
    focus: "leader",
    text: [
      `The same crash takes over a second here, and took milliseconds in ZAB. Implementations choose
      that, not protocols: etcd waits for its timeout, although it could watch connections too.
      Write 2 is on a majority, but the new leader does not commit it by counting copies. It appends
      an empty entry of its own term (MsgApp). When a majority has that, both are committed.`,
      `Why? Voters compare the terms of the last entries, and a copied entry keeps its old term.
      Suppose a leader of term 4 copies an entry of term 2 to a majority and crashes. A server with
      another entry of term 3 in that place can still win, and overwrite it. Once a majority has an
      entry of term 4, that server cannot win.`,
    ],
  },
  {
    title: "A partition and a stale read",
    link:
      "servers=3&protocols=zab,raft-prevote&do=write,run:6000,isolate:2,write,run:6000," +
      "read:2:local@0,read:2:quorum@1,run:400000",
    focus: "read",
    text: [
      `The follower S2 is cut off, and the others commit write 2. Then a client reads from S2, as
      each system does by default. ZooKeeper answers from that server's memory, without write 2: a
      stale read (the red triangle). It does so until it notices that its leader is silent.`,
      `etcd first has a majority confirm the leader, so S2 cannot answer. That costs a round trip
      for each read. This too is a choice of the systems: etcd's serializable reads can be as stale,
      and zebu's etcd API asks a majority over ZAB. Try it with "read" and "read with a quorum".`,
    ],
  },
  {
    title: "A lost tail of the log",
    link:
      "servers=3&protocols=zab,raft-prevote&do=write,run:6000,isolate,write,write,run:5000," +
      "power,whole,run:2500000,start-all,run:400000",
    focus: "cut",
    text: [
      `The leader is cut off, stores writes 2 and 3, and loses power. The next leader does not have
      them. When the old leader returns, it must remove them (the crossed box).`,
      `ZAB's leader tells it where to cut (TRUNC). Raft's leader overwrites the entries with an
      append. No guarantee is broken: the writes never reached a majority, so no client was told
      that they had succeeded.`,
    ],
  },
  {
    title: "Paxos trusts its leader, PBFT does not",
    link: "servers=4&protocols=paxos,pbft&do=write,run:9000",
    focus: "write",
    text: [
      `A write in Multi-Paxos looks like one in ZAB. The leader asks (p2a), a majority accepts
      (p2b), and the leader announces the decision. With four servers, that is 9 messages.`,
      `PBFT's leader, the primary, may be Byzantine. So the servers tell each other what it has
      sent (PREPARE), and then that a quorum has the same (COMMIT). That is 24 messages, and three
      steps until the commit in place of two.`,
    ],
  },
  {
    title: "A Byzantine leader",
    link: "servers=4&protocols=raft-prevote,pbft&do=write,run:9000,equivocate,write,run:2000000",
    focus: "byzantine",
    text: [
      `The leader sends write 2 to one follower, and write 1 again to the other two (the red
      arrows). Raft's followers commit different writes at the same position: compare their logs.
      ZAB and Paxos would do the same.`,
      `PBFT's servers compare their PREPARE messages, and at most one version can get a quorum.
      Write 2 waits, the backups time out, and the next primary commits it. Choose "whole run" to
      see that.`,
    ],
  },
  {
    title: "Why PBFT needs 3f+1 servers",
    link: "servers=4&protocols=pbft&do=write,run:9000,equivocate,equivocate:2,write,run:12000",
    focus: "byzantine",
    text: [
      `To tolerate f faulty servers, a protocol must go on while f are silent. So 2f+1 servers have
      quorums of f+1. Two of these may share only one server, and a Byzantine server can vote in
      both. 3f+1 servers have quorums of 2f+1, which share at least f+1 servers. One of them is
      correct, and does not vote for two different writes.`,
      `Four servers tolerate f = 1. Here S1 and S2 are both Byzantine. The quorums S1, S2, S3 and
      S1, S2, S4 share only Byzantine servers, so S3 and S4 commit different writes. Two Byzantine
      servers need seven servers.`,
    ],
  },
  {
    title: "Summary",
    link: "servers=3&protocols=zab,raft-prevote&do=write,run:6000,power,run:2500000,write,run:6000",
    focus: "whole",
    text: [
      `ZAB and Raft write alike: one leader, one round trip, a majority on disk. They differ in how
      a new leader begins. ZAB's votes converge on the newest history, which a majority then stores
      before any new write. Raft gives one vote in each term, repairs logs with each append, and
      commits old entries only through a new one.`,
      `How soon a dead leader is noticed, and whether a read can be stale, are choices of ZooKeeper
      and etcd, not of the protocols. Both protocols, and Paxos, trust every server. PBFT does not,
      and pays with more servers and more messages. Now cause some faults of your own.`,
    ],
  },
];

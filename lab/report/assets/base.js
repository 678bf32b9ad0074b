"use strict";
// lab is the namespace of all scripts. report.go lists the files in order, and each file may use
// the earlier ones.
const lab = {};

// protocols has each protocol's name, and its words for an epoch and a log entry.
lab.protocols = {
  zab: {name: "ZAB", epoch: "epoch", zab: true},
  raft: {name: "Raft", epoch: "term"},
  "raft-prevote": {name: "Raft with pre-vote", epoch: "term"},
  paxos: {name: "Paxos", epoch: "ballot", entry: "slot"},
  pbft: {name: "PBFT", epoch: "view", entry: "sequence number"},
  zookeeper: {name: "ZooKeeper", epoch: "epoch", zab: true},
  zebu: {name: "zebu", epoch: "epoch", zab: true},
  etcd: {name: "etcd", epoch: "term"},
};

lab.protocol = (id) => lab.protocols[id] || {name: id, epoch: "epoch"};

lab.server = (n) => (n ? "S" + n : "no server");

// time formats microseconds with 3 + digits significant digits.
lab.time = (us, digits = 0) => {
  const a = Math.abs(us);
  if (a < 1000) return `${Math.round(us)} µs`;
  const [v, unit] = a < 1e6 ? [us / 1e3, "ms"] : [us / 1e6, "s"];
  const whole = Math.max(1, Math.floor(Math.log10(Math.abs(v))) + 1);
  const places = Math.max(0, Math.min(unit === "ms" ? 3 : 6, 3 + digits - whole));
  return `${v
    .toFixed(places)
    .replace(/(\.\d*?)0+$/, "$1")
    .replace(/\.$/, "")} ${unit}`;
};

// bisect returns the index of the first element of a sorted array that is not less than x.
lab.bisect = (array, x, of = (e) => e) => {
  let low = 0,
    high = array.length;
  while (low < high) {
    const mid = (low + high) >> 1;
    if (of(array[mid]) < x) low = mid + 1;
    else high = mid;
  }
  return low;
};

lab.element = (tag, properties) => Object.assign(document.createElement(tag), properties);

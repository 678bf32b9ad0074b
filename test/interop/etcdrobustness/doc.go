// Package etcdrobustness runs etcd's robustness tests on zebu. It uses their traffic, their model
// and their checks. The ensembles have three voters and sometimes an observer. The tests kill, stop
// and disconnect servers, delete their data and simulate power failures. It is a separate module,
// because etcd's tests need version 3.7 and depend on etcd's server.
//
// The tests check that:
//
//   - requests are linearizable in etcd's model
//   - every watch receives all events once, in order, and with the correct previous values
//   - reads of old revisions return the correct data
//   - all servers have the same key space at the end
//
// The committed requests and their order are read from the ZooKeeper transaction logs. Every
// acknowledged write must be there, and the logs must not contain anything that clients have not
// sent. The logs also show the results of requests without an answer, so that the model need not
// try all possibilities.
package etcdrobustness

// Command bench measures ZooKeeper servers: throughput, latency, CPU time and memory. It has its
// own client with pipelining, so that it needs little CPU time itself.
//
//	go run ./bench load --servers HOST:PORT        one load on running servers
//	go run ./bench compare                         zebu and ZooKeeper, one server each
//	go run ./bench compare --quick                 the same with small sizes, as a smoke test
//	go run ./bench ensemble                        ensembles of three servers
//	go run ./bench latency                         single operations on members that are far apart
//	go run ./bench recipes                         the Go recipes, beside Curator
//	go run ./bench fleet                           large Dubbo and Kafka installations
//	go run ./bench readers                         memory while slow clients read the same data
//	go run ./bench release                         gets and sets, beside a released version
//	go run ./bench recovery                        time without writes after the leader was killed
//	go run ./bench failover                        what clients see of one fault; make failover
//	go run ./bench tls                             gets, sets and reconnects over TLS
//	go run ./bench etcd                            zebu's etcd API and etcd
//	go run ./bench backup                          backup and restore of a million znodes
//	go run ./bench kubernetes                      zebu and etcd behind a Kubernetes API server
//	go run ./bench ranges                          ranges and large values, beside etcd
//	go run ./bench store                           2,000,000 Kubernetes objects, beside etcd
//	go run ./bench hugestore                       10,000,000 of them, with their maintenance
//	go run ./bench steady                          disk and memory in an hour of updates
//	go run ./bench large                           large trees and lists; load peaks
//	go run ./bench abuse                           a quiet client beside floods
//	go run ./bench hugerequest                     quiet clients while a million keys are deleted
//
// Each command prints its method and its results, and --out puts them into a page. bench/README.md
// and bench/details.md store only a selection, which "make bench" measures; see answers.go.
//
// A command describes a [benchmark]: its trials, and the text and tables of its section. A [trial]
// has systems, their start, steps, and a schedule of turns. Steps record figures, and the rows of
// a table summarize them. The [runner] does the rest. recovery.go has a short example. Only load,
// which starts no servers, and failover, whose runs are processes of their own, use no runner.
//
// Most loads are closed loops: a connection sends a new request when an earlier one is answered. So
// the latencies are those of a saturated server. Only the load for snapshots sends requests at
// fixed times. If the server stalls, the delay counts for every request that should have been sent
// meanwhile.
package main

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"

	"zebu/internal/sys/interrupt"
	"zebu/test/harness/peers"
)

func main() {
	// One processor is enough, because the generator mostly waits for sockets. With more, idle
	// threads of the Go scheduler would take CPU time from a server on the same cores.
	runtime.GOMAXPROCS(1)
	debug.SetGCPercent(400)
	// The servers are built like their releases. Setenv fails only for invalid names.
	_ = os.Setenv("CGO_ENABLED", "0")
	ctx, cancel := interrupt.Context(context.Background(), interrupt.Stop)
	cmd := &cobra.Command{
		Use:           "bench",
		Short:         "Measure ZooKeeper servers",
		SilenceUsage:  true,
		SilenceErrors: true,
	}
	cmd.AddCommand(loadCommand(), compareCommand(), ensembleCommand(), recoveryCommand(),
		etcdCommand(), echoCommand())
	cmd.AddCommand(largeCommand(), probeCommand(), kubernetesCommand(), tlsCommand(),
		backupCommand(), abuseCommand())
	cmd.AddCommand(rangesCommand(), storeCommand(), hugeStoreCommand(), steadyCommand())
	cmd.AddCommand(releaseCommand(), hugeRequestCommand(), fleetCommand(), readersCommand())
	cmd.AddCommand(latencyCommand(), delayCommand(), recipesCommand())
	cmd.AddCommand(failoverCommands()...)
	err := cmd.ExecuteContext(ctx)
	peers.RemoveBuild()
	cancel()
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

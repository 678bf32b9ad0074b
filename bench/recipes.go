package main

import (
	"bufio"
	"context"
	_ "embed" // for Recipes.java
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"zebu/test/harness/peers"
)

//go:embed Recipes.java
var recipesSource []byte

const recipesRoundTrip = 10 * time.Millisecond

const recipesMethod = `The package recipes and Curator use a zebu server that is %g ms away. The figures are medians of
%d runs, each with new sessions. Before them, each load runs %d times next to the server, so that
Java compiles its code. Curator loads caches and groups with CuratorCache, and its queues have a
lockPath. The second table shows the limit: go-zookeeper alone, with all reads of a level in flight.
`

// recipesBench measures the package recipes beside Curator.
type recipesBench struct {
	runner
	quick           bool
	jars            string
	rounds, warmUps int
}

// library runs a load on the directory dir of the server at addr, and returns its time.
type library func(ctx context.Context, l recipeLoad, addr, dir string) (time.Duration, error)

// libraryUser is a library with its own server.
type libraryUser struct {
	*server
	run  library
	dirs int // created so far
}

func recipesCommand() *cobra.Command {
	b := &recipesBench{rounds: 5, warmUps: 20}
	cmd := b.newCommand("recipes", "Measure the Go recipes beside Curator's", b.measure)
	b.addTo(cmd)
	cmd.Flags().BoolVar(&b.quick, "quick", false, quickUsage)
	cmd.Flags().StringSliceVar(&b.only, "only", nil, "parts to run: reads, writes (default: both)")
	return cmd
}

func (b *recipesBench) measure(ctx context.Context) error {
	zebu, err := newKind(ctx, "zebu", b.zebu)
	jars, jarsErr := peers.CuratorJars(ctx)
	if err := errors.Join(err, jarsErr, b.checkOnly([]string{"reads", "writes"})); err != nil {
		return err
	}
	if !inNamespace() {
		return b.runInNamespace(ctx, zebu.Factory.(*peers.Zebu).Binary)
	}
	// This process is the measured application, so it gets Go's defaults.
	runtime.SetDefaultGOMAXPROCS()
	debug.SetGCPercent(100)
	b.jars = jars
	if b.quick {
		b.rounds, b.warmUps = 1, 0
	}
	t := &trial[*libraryUser]{start: b.start, schedule: stepByStep, rounds: b.rounds, alternate: true}
	for _, name := range []string{"recipes", "Curator", "reads"} {
		t.systems = append(t.systems, system{name, []*serverKind{zebu}})
	}
	var all, reading []row
	for _, l := range recipeLoads {
		if (l.levels > 0 && !b.wants("reads")) || (l.levels == 0 && !b.wants("writes")) {
			continue
		}
		t.steps = append(t.steps, b.newStep(l))
		all = append(all, row{l.title, "ms", medianOf(l.title)})
		if l.levels > 0 {
			reading = append(reading, all[len(all)-1])
		}
	}
	return b.run(ctx, benchmark{
		title:  "The Go recipes beside Curator",
		limit:  15 * time.Minute,
		trials: []runnable{delayedTrial{t, recipesRoundTrip}},
		body: []block{
			prose(recipesMethod, millis(recipesRoundTrip), b.rounds, b.warmUps),
			ratioTable(columnOf("recipes"), columnOf("Curator"), all),
			ratioTable(columnOf("recipes"), column{title: "concurrent reads", system: "reads"}, reading),
		},
	})
}

func (b *recipesBench) start(ctx context.Context, in *instance) (*libraryUser, error) {
	s, err := in.startServer(ctx, in.dir, "clientPortAddress=0.0.0.0")
	if err != nil {
		return nil, err
	}
	in.onStop(s.Kill)
	u := &libraryUser{server: s, run: timeRecipes}
	switch in.name {
	case "reads":
		u.run = timeReads
	case "Curator":
		u.run, err = startCurator(ctx, in, b.jars)
	}
	return u, err
}

// newStep returns the step of a load. Its first round begins with the warm-up.
func (b *recipesBench) newStep(l recipeLoad) step[*libraryUser] {
	run := func(u *libraryUser, ctx context.Context) error {
		if u.name == "reads" && l.levels == 0 {
			return nil
		}
		for i := 0; u.round == 0 && i < b.warmUps; i++ {
			if _, err := u.time(ctx, l, "127.0.0.1"); err != nil {
				return err
			}
		}
		took, err := u.time(ctx, l, farHost)
		if err == nil {
			u.record(l.title, millis(took))
		}
		return err
	}
	return step[*libraryUser]{name: l.title, run: run}
}

// time runs a load on a new directory.
func (u *libraryUser) time(ctx context.Context, l recipeLoad, host string) (time.Duration, error) {
	u.dirs++
	dir := fmt.Sprint("/d", u.dirs)
	if err := l.fill(u.Addr, dir); err != nil {
		return 0, err
	}
	_, port, _ := strings.Cut(u.Addr, ":")
	return u.run(ctx, l, host+":"+port, dir)
}

// startCurator starts one JVM for all loads.
func startCurator(ctx context.Context, in *instance, jars string) (library, error) {
	source := filepath.Join(in.dir, "Recipes.java")
	if err := os.WriteFile(source, recipesSource, 0o644); err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, "java",
		"-Dzebu.peers.level=OFF", "-cp", peers.ClassPath(jars), source)
	cmd.Stderr = in.runner.progress
	requests, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		return nil, err
	}
	in.onStop(func() {
		_ = cmd.Process.Kill() // it may have exited
		_ = cmd.Wait()
	})
	responses := bufio.NewReader(out)
	return func(_ context.Context, l recipeLoad, addr, dir string) (took time.Duration, err error) {
		_, err = fmt.Fprintln(requests, l.curator, addr, dir, l.count, max(l.clients, 1))
		if err == nil {
			_, err = fmt.Fscanf(responses, "took %d\n", &took)
		}
		return took, err
	}, nil
}

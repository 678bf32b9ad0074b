package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// Two pages store results. README.md has the rows of [answers], and details.md the sections that
// validate the lab. So that all results are from one run, only publish.sh changes them: its
// commands fill a copy, which replaces the pages if all have succeeded.
const (
	answersFile = "README.md"
	detailsFile = "details.md"
	copyDir     = "published"   // in bin
	noHost      = "\nHost: –\n" // publish.sh has cleared README.md
)

// answer is a row of a section that README.md shows, under a title that needs no context.
type answer struct{ row, title string }

// answers has the rows of README.md, by the title of their section.
var answers = map[string][]answer{
	"Members that are far apart": {
		{"2 ms: set at the leader (ms)", "set at the leader, members 2 ms apart (ms)"},
		{"2 ms: set at a follower (ms)", "set at a follower, members 2 ms apart (ms)"},
		{"2 ms: put at a follower (ms)", "etcd put at a follower, members 2 ms apart (ms)"},
	},
	"ZooKeeper API, three servers": {
		{"get (/s)", "gets per second, three servers"},
		{"set (/s)", "sets per second, three servers"},
	},
	"ZooKeeper API, one server": {{"set (/s)", "sets per second, one server"}},
	"ZooKeeper API with TLS":    {{"set (/s)", "sets per second, one server with TLS"}},
	"etcd API, small stores": {
		{"3 servers, range, 100 clients (/s)", "etcd ranges per second, three servers"},
		{"3 servers, put, 100 clients (/s)", "etcd puts per second, three servers"},
	},
	"ZooKeeper API, memory and snapshots": {
		{"1,000,000 nodes, resident after they were created (MB)", "a million znodes (MB)"},
		{
			"10,000 idle sessions with 1,000,000 watches on a node each, resident (MB)",
			"a million watches in 10,000 sessions (MB)",
		},
	},
	"etcd API, a large store": {
		{"most anonymous memory after a load (MB)", "two million etcd objects (MB)"},
	},
	"Failover time": {
		{"leader killed (s)", "leader killed (s)"},
		{"power loss (s)", "leader loses power (s)"},
		{"power loss, tuned (s)", "leader loses power, tuned servers (s)"},
		{"etcd API, power loss (s)", "etcd API, leader loses power (s)"},
		{"etcd API, power loss, tuned (s)", "etcd API, leader loses power, tuned servers (s)"},
	},
	"A quiet client beside floods": {
		{"Long lists, quiet p99 (ms)", "p99 beside a flood of long lists (ms)"},
		{"Large ranges, quiet p99 (ms)", "p99 beside a flood of etcd ranges (ms)"},
	},
	"Dubbo and Kafka workloads": {
		{
			"popular service: ten changes reach all consumers (s)",
			"Dubbo: ten changes of a popular service reach all consumers (s)",
		},
		{
			"leader killed, until all clients are served (s)",
			"Dubbo: a large registry serves all clients after the leader is killed (s)",
		},
		{"controller: read all partitions (s)", "Kafka: the controller reads 200,000 partitions (s)"},
		{
			"controller: serial writes to a fortieth of the partitions (s)",
			"Kafka: the controller updates 5,000 partitions one by one (s)",
		},
	},
	"One fault, as clients see it": {
		{
			"etcd API, `new-ip`: time until the member serves again (s)",
			"`new-ip`: a member serves again after a restart with a new address (s)",
		},
		{
			"etcd API, `new-ip`: time without writes (s)",
			"`new-ip`: longest time without writes while each member gets a new address (s)",
		},
		{
			"etcd API, `busy-term-leader`: time until the member serves again (s)",
			"`busy-term-leader`: the old leader serves again after a graceful restart on a busy host (s)",
		},
		{
			"`flap-leader`: elections",
			"`flap-leader`: elections if the leader is partitioned five times for 4 s",
		},
	},
	"The lab's steps on real servers": {
		{
			"`step-disk-leader-long`: time without writes",
			"`step-disk-leader-long`: time without writes if the leader's disk stalls for 14 s (s)",
		},
	},
	"Slow disks and pauses": {
		{
			"`grid-uneven-leader5s`: lost connections",
			"`grid-uneven-leader5s`: connections lost in a leader's pause of 5 s, with fsyncs of up to 1.5 s",
		},
		{
			"etcd API, `grid-600ms-vanish`: time without writes (s)",
			"`grid-600ms-vanish`: time without writes after a power loss, with fsyncs of 600 ms (s)",
		},
	},
	"One huge request": {{
		"delete with the previous values, 200,000 keys, response time (s)",
		"an etcd deletion that returns 200,000 keys (s)",
	}},
	"Many slow readers": {
		{"a range of 100 keys (MB)", "500 slow clients that read an etcd range of 1 MB (MB)"},
	},
}

// validateOutFlag refuses one of the two pages, or their directory, as the value of --out.
func validateOutFlag(out string) error {
	dir := out
	if name := filepath.Base(out); name == answersFile || name == detailsFile {
		dir = filepath.Dir(out)
	}
	_, err := os.Stat(filepath.Join(dir, detailsFile))
	if out != "" && err == nil && !isCopyOfPages(out) {
		return fmt.Errorf(`--out: "make bench" measures all of %s at once; name another file`, out)
	}
	return nil
}

// isCopyOfPages reports whether the value of --out is the directory that publish.sh has prepared.
func isCopyOfPages(out string) bool {
	_, err := os.Stat(filepath.Join(out, detailsFile))
	return filepath.Base(out) == copyDir && err == nil
}

// pages has the text of both pages.
type pages struct{ answers, details string }

// updatePages puts a section into the two pages in dir.
func updatePages(dir string, s section) error {
	first, second := filepath.Join(dir, answersFile), filepath.Join(dir, detailsFile)
	answers, firstErr := os.ReadFile(first)
	details, secondErr := os.ReadFile(second)
	if err := errors.Join(firstErr, secondErr); err != nil {
		return err
	}
	p := pages{string(answers), string(details)}
	if err := p.put(s); err != nil {
		return fmt.Errorf("%s is unchanged: %w", first, err)
	}
	return errors.Join(
		os.WriteFile(first, []byte(p.answers), 0o644),
		os.WriteFile(second, []byte(p.details), 0o644))
}

// sectionStart matches the text of [newSection]. Its groups are the title and the host.
var sectionStart = regexp.MustCompile("^## (.*)\n\n`go run ./bench .*` on (.*)\n")

// put replaces the rows or the section that the pages have of s. The first section names the host.
func (p *pages) put(s section) error {
	m := sectionStart.FindStringSubmatch(s.text)
	title, host := m[1], m[2]
	p.answers = strings.Replace(p.answers, noHost, "\nHost: "+host+"\n", 1)
	if strings.Contains(p.details, "\n## "+title+"\n") {
		p.details = replaceSection(p.details, strings.Replace(s.text, " on "+host, "", 1))
	}
	for _, a := range answers[title] {
		figures := cellsOf(s.text+s.summary, a.row)
		if len(figures) != 3 || slices.Contains(figures[:2], "–") {
			continue // another command may measure it; publish.sh checks that at its end
		}
		if err := p.putRow(a.title, figures); err != nil {
			return err
		}
	}
	return nil
}

// cellsOf returns the cells after a title in a table, or nil if no row has that title.
func cellsOf(text, title string) []string {
	_, rest, found := strings.Cut(text, "\n| "+title+" |")
	if !found {
		return nil
	}
	line, _, _ := strings.Cut(rest, "|\n")
	cells := strings.Split(line, "|")
	for i, cell := range cells {
		cells[i] = strings.TrimSpace(cell)
	}
	return cells
}

// putRow replaces the figures of a row of README.md. The cell of the other peer stays empty.
func (p *pages) putRow(title string, figures []string) error {
	cells := cellsOf(p.answers, title)
	if len(cells) != 4 {
		return fmt.Errorf("it has no row %q", title)
	}
	row := "| " + title + " |"
	for _, cell := range cells {
		if cell != "" && len(figures) > 0 {
			row, figures = row+" "+figures[0], figures[1:]
		}
		row += " |"
	}
	before, rest, _ := strings.Cut(p.answers, "\n| "+title+" |")
	_, after, _ := strings.Cut(rest, "\n")
	p.answers = before + "\n" + row + "\n" + after
	return nil
}

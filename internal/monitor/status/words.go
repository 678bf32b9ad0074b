package status

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"zebu/internal/monitor/metrics"
	"zebu/internal/monitor/traffic"
	"zebu/internal/security/certs"
)

// notServing is the answer of a four-letter word or an AdminServer command while the server does
// not serve clients.
const notServing = "This ZooKeeper instance is not currently serving requests"

// ErrNotServing is the error of AdminServer commands while the server does not serve clients.
const ErrNotServing = notServing

// defaultTraceMask is the trace mask before the first stmk. The mask has no effect: gtmk only
// reports it.
const defaultTraceMask = 306

// Version is the server's version in reports.
type Version struct {
	ZooKeeper string    // the release that zebu is compatible with, such as "3.9.5"
	Zebu      string    // zebu's version, such as "0.1.0"
	Built     time.Time // time of the build or of the last commit
}

// String returns the version in the form "3.9.5-zebu.0.1.0, built on 02/11/2026 20:18 UTC".
//
// Clients and monitoring tools read the ZooKeeper version before the first hyphen. The date has the
// American format of ZooKeeper before 3.8, because go-zookeeper/zk rejects the ISO format.
func (v Version) String() string {
	built := v.Built.UTC().Format("01/02/2006 15:04 UTC")
	return fmt.Sprintf("%s-zebu.%s, built on %s", v.ZooKeeper, v.Zebu, built)
}

// Config contains the values that conf and the AdminServer's configuration command report.
type Config struct {
	ClientPort        int    // -1 if there is none
	SecureClientPort  int    // -1 if there is none
	DataDir           string // absolute path of the version-2 directory with snapshots
	DataLogDir        string // absolute path of the version-2 directory with logs
	TickTime          int    // in milliseconds, like the session timeouts
	MaxClientCnxns    int
	MinSessionTimeout int
	MaxSessionTimeout int
	Backlog           int
	ServerID          int64
	Initial           string // text of zoo.cfg without secrets
	// Properties contains the active Java system properties by their full names, without secrets.
	Properties map[string]string
}

// Options are the settings of [NewReport].
type Options struct {
	Config       Config
	Version      Version
	Metrics      *metrics.Server
	Whitelist    []string // 4lw.commands.whitelist; "*" allows all four-letter words
	ReadOnlyMode bool     // readonlymode.enabled, which allows isro
}

// Report reports the state of a server. It runs the four-letter words, and package admin uses it
// for the AdminServer commands. It is safe for concurrent use.
type Report struct {
	Source
	Options
	// TLS contains the certificates of all links. The code that creates a certs.Source adds it.
	TLS certs.Links
	// Traffic samples the requests and watch events of both APIs.
	Traffic traffic.Recorder

	allowed   map[string]bool
	traceMask atomic.Int64
}

// NewReport returns a report about src. It always allows srvr, as ZooKeeper does, and zebu's words.
func NewReport(src Source, o Options) *Report {
	r := &Report{Source: src, Options: o, allowed: map[string]bool{"srvr": true, "zxid": true}}
	r.allowed["addr"], r.allowed["rprt"] = true, true
	r.traceMask.Store(defaultTraceMask)
	for _, w := range o.Whitelist {
		w = strings.TrimSpace(w)
		if w == "*" {
			for name := range words {
				r.allowed[name] = true
			}
			r.allowed["stmk"] = true
		} else {
			r.allowed[w] = true
		}
	}
	if o.ReadOnlyMode {
		r.allowed["isro"] = true
	}
	return r
}

// TraceMask returns the trace mask.
func (r *Report) TraceMask() int64 { return r.traceMask.Load() }

// SetTraceMask sets the trace mask. The mask has no effect on the server.
func (r *Report) SetTraceMask(mask int64) { r.traceMask.Store(mask) }

// words contains all four-letter words except stmk. Those marked always also work while the server
// does not serve clients.
var words = map[string]struct {
	write  func(*Report, *bufio.Writer)
	always bool
}{
	"addr": {write: (*Report).addr, always: true},
	"conf": {write: (*Report).conf},
	"cons": {write: (*Report).cons},
	"crst": {write: (*Report).crst},
	"dirs": {write: (*Report).dirs},
	"dump": {write: (*Report).dump},
	"envi": {write: (*Report).envi, always: true},
	"gtmk": {write: (*Report).gtmk, always: true},
	"hash": {write: (*Report).hash},
	"isro": {write: (*Report).isro, always: true},
	"mntr": {write: (*Report).mntr},
	"rprt": {write: (*Report).rprt, always: true},
	"ruok": {write: (*Report).ruok, always: true},
	"srst": {write: (*Report).srst},
	"srvr": {write: (*Report).srvr},
	"stat": {write: (*Report).stat},
	"wchc": {write: (*Report).wchc},
	"wchp": {write: (*Report).wchp},
	"wchs": {write: (*Report).wchs},
	"zxid": {write: (*Report).zxid, always: true},
}

// wordNames contains all four-letter words as bytes.
var wordNames = func() [][4]byte {
	names := [][4]byte{[4]byte([]byte("stmk"))}
	for w := range words {
		names = append(names, [4]byte([]byte(w)))
	}
	return names
}()

// IsWord reports whether a connection that starts with these bytes sends a four-letter word. The
// bytes cannot be the length of a packet, because as a number each word is greater than 1.6
// billion.
func IsWord(first [4]byte) bool { return slices.Contains(wordNames, first) }

// Allows reports whether the whitelist contains the word.
func (r *Report) Allows(word string) bool { return r.allowed[word] }

// Run writes the answer to a four-letter word. The caller must then close the connection. For stmk,
// word also contains the eight bytes of the mask that follow on the connection. If the whitelist
// does not contain the word, the answer says so
// (docs/protocol/administration.md#four-letter-words).
func (r *Report) Run(out io.Writer, word string) error {
	name := word[:min(4, len(word))]
	w := bufio.NewWriter(out)
	entry, known := words[name]
	switch {
	case !known && name != "stmk":
		return fmt.Errorf("%q is not a four-letter word", name)
	case !r.allowed[name]:
		line(w, name, " is not executed because it is not in the whitelist.")
	case name == "stmk":
		if len(word) < 12 {
			return fmt.Errorf("stmk: %d bytes of trace mask, expected 8", len(word)-4)
		}
		r.SetTraceMask(int64(binary.BigEndian.Uint64([]byte(word[4:12]))))
		r.gtmk(w)
	case !entry.always && !r.Server().Serving:
		r.writeNotServing(w, name)
	default:
		entry.write(r, w)
	}
	return w.Flush()
}

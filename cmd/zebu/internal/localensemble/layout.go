package localensemble

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"unicode/utf16"

	"zebu/conf"
	"zebu/conf/superpassword"
	"zebu/internal/sys/vfs"
	"zebu/server/configcheck"
	"zebu/storage/filenames"
)

const (
	loopback = "127.0.0.1"
	// portStep is the distance between the base ports that are tried by default: 2181, 2281 and so
	// on. lastBase, the last one, is below the ports that systems assign to clients.
	portStep = 100
	lastBase = 9981
	// maxServers is the number of servers whose four ports fit between two base ports.
	maxServers = portStep / 4
)

// layout is where the servers of a local ensemble run. Their ids begin at 1, voters first. Each has
// a directory in dir, named after its id. Their ports on the loopback address are consecutive, from
// base on: first all client ports, then all quorum ports, all election ports, and all ports for
// etcd clients. The ports of the AdminServers follow, if there are any.
type layout struct {
	dir       string // absolute
	voters    int
	observers int
	base      int
	tls       bool // all ports use TLS
	admin     bool // the servers have an AdminServer

	passwordFile, superDigest string // empty unless the command has made the password of super
}

// standalone reports whether the only server is a standalone one. With observers, it is the voter
// of an ensemble instead.
func (l *layout) standalone() bool { return l.voters == 1 && l.observers == 0 }

func (l *layout) size() int { return l.voters + l.observers }

// portCount returns the number of ports that the servers need.
func (l *layout) portCount() int {
	if l.admin {
		return l.requiredPortCount() + l.size()
	}
	return l.requiredPortCount()
}

func (l *layout) adminPort(id int) int { return l.base + l.requiredPortCount() + id - 1 }

// consoles returns the URLs of the AdminServers.
func (l *layout) consoles() string {
	scheme := "http"
	if l.tls {
		scheme = "https"
	}
	var all []string
	for id := 1; id <= l.size(); id++ {
		all = append(all, scheme+"://"+net.JoinHostPort(loopback, strconv.Itoa(l.adminPort(id))))
	}
	return strings.Join(all, " ")
}

func (l *layout) requiredPortCount() int {
	if l.standalone() {
		return 2
	}
	return 4 * l.size()
}

// etcdPort returns the port of server id for etcd clients.
func (l *layout) etcdPort(id int) int { return l.base + l.requiredPortCount() - l.size() + id - 1 }

// endpoints returns the addresses for etcd clients.
func (l *layout) endpoints() string {
	scheme := ""
	if l.tls {
		scheme = "https://"
	}
	var all []string
	for id := 1; id <= l.size(); id++ {
		all = append(all, scheme+net.JoinHostPort(loopback, strconv.Itoa(l.etcdPort(id))))
	}
	return strings.Join(all, ",")
}

func (l *layout) serverDir(id int) string { return filepath.Join(l.dir, strconv.Itoa(id)) }
func (l *layout) config(id int) string    { return filepath.Join(l.serverDir(id), "zoo.cfg") }
func (l *layout) log(id int) string       { return filepath.Join(l.serverDir(id), "zebu.log") }
func (l *layout) data(id int) string      { return filepath.Join(l.serverDir(id), "data") }

// address returns the address of server id for ZooKeeper clients.
func (l *layout) address(id int) string {
	return net.JoinHostPort(loopback, strconv.Itoa(l.base+id-1))
}

func (l *layout) addresses() []string {
	var all []string
	for id := 1; id <= l.size(); id++ {
		all = append(all, l.address(id))
	}
	return all
}

func (l *layout) connectString() string { return strings.Join(l.addresses(), ",") }

// previousLayout returns the layout of the last run in dir, or nil if there was none. It reads the
// zoo.cfg of the first server.
func previousLayout(dir string) (*layout, error) {
	file := (&layout{dir: dir}).config(1)
	if _, err := os.Stat(file); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	c, err := configcheck.Load(conf.Options{File: file})
	if err != nil {
		return nil, fmt.Errorf("read the ensemble in %s: %w", dir, err)
	}
	l := &layout{
		dir:       dir,
		voters:    c.Quorum.Voters(),
		observers: c.Quorum.Config.Observers().Len(),
		base:      c.Client.Addr.Port,
	}
	l.voters = max(1, l.voters)
	if c.Client.SecureAddr.IsSet() {
		l.tls, l.base = true, c.Client.SecureAddr.Port
	}
	return l, nil
}

// choosePorts sets base. If asked is 0, it uses the base port of the last run (before), or else the
// first one from which all ports are free.
func (l *layout) choosePorts(asked, before int) error {
	if asked > 0 {
		l.base = asked
		if err := l.checkPortsFree(); err != nil {
			return fmt.Errorf("ports %d to %d must be free: %w",
				l.base, l.base+l.portCount()-1, err)
		}
		return nil
	}
	candidates := []int{}
	if before > 0 {
		candidates = append(candidates, before)
	}
	for base := 2181; base <= lastBase; base += portStep {
		candidates = append(candidates, base)
	}
	var err error
	for _, l.base = range candidates {
		if err = l.checkPortsFree(); err == nil {
			return nil
		}
	}
	return fmt.Errorf("no free ports found (choose one with --base-port): %w", err)
}

// checkPortsFree returns an error if one of the ports cannot be opened.
func (l *layout) checkPortsFree() error {
	for port := l.base; port < l.base+l.portCount(); port++ {
		listener, err := net.Listen("tcp", net.JoinHostPort(loopback, strconv.Itoa(port)))
		if err != nil {
			return err
		}
		if err := listener.Close(); err != nil {
			return err
		}
	}
	return nil
}

// write creates the directories, zoo.cfg and myid of every server. It keeps the data of an earlier
// run.
func (l *layout) write() error {
	if err := l.ensurePassword(); err != nil {
		return err
	}
	for id := 1; id <= l.size(); id++ {
		if err := vfs.MkdirAll(l.data(id), 0o750); err != nil {
			return err
		}
		// The server itself follows all links to directories.
		versionDir := filenames.Dir(l.data(id))
		err := errors.Join(vfs.CheckDir(versionDir), vfs.CheckFiles(vfs.Guarded, versionDir))
		if err != nil {
			return err
		}
		myid := filepath.Join(l.data(id), "myid")
		if err := vfs.WriteFile(myid, fmt.Appendln(nil, id), 0o640); err != nil {
			return err
		}
		if err := vfs.WriteFile(l.config(id), []byte(l.configText(id)), 0o640); err != nil {
			return err
		}
	}
	if l.tls && !l.hasCerts() {
		return l.writeCerts()
	}
	return nil
}

// ensurePassword gives the consoles an administrator, unless the environment names one.
func (l *layout) ensurePassword() (err error) {
	if l.admin {
		c, _ := conf.Inspect(conf.Options{Env: os.Getenv}) // the servers report the errors
		l.passwordFile, err = superpassword.Ensure(&c.Auth, l.dir)
		l.superDigest = c.Auth.SuperDigest
	}
	return err
}

// configText returns the zoo.cfg of a server.
func (l *layout) configText(id int) string {
	portKey := "clientPort"
	if l.tls {
		portKey = "secureClientPort"
	}
	var b strings.Builder
	fmt.Fprintf(&b, `# Server %d of a test ensemble. 'zebu ensemble' overwrites this file at every start.
%s=%d
%sAddress=%s
dataDir=%s
tickTime=2000
initLimit=10
syncLimit=5
maxClientCnxns=0
4lw.commands.whitelist=%s
admin.enableServer=%t
autopurge.purgeInterval=1
etcd.clientPort=%d
etcd.clientPortAddress=%s
`, id, portKey, l.base+id-1, portKey, loopback, propertyValue(l.data(id)),
		strings.Join(conf.Default().FourLetterWords, ","), l.admin, l.etcdPort(id), loopback)
	if l.admin {
		fmt.Fprintf(&b, "admin.serverAddress=%s\nadmin.serverPort=%d\nadmin.forceHttps=%t\n",
			loopback, l.adminPort(id), l.tls)
		b.WriteString(conf.AnonymousKey + "=" + conf.AnonymousAuto + "\n")
	}
	if l.passwordFile != "" {
		b.WriteString(conf.SuperDigestKey + "=" + l.superDigest + "\n")
	}
	if l.tls {
		b.WriteString(l.tlsConfigText(id))
	}
	if l.standalone() {
		return b.String()
	}
	if l.voters == 1 {
		b.WriteString("standaloneEnabled=false\n")
	}
	if id > l.voters {
		b.WriteString("peerType=observer\n")
	}
	for other := 1; other <= l.size(); other++ {
		suffix := ""
		if other > l.voters {
			suffix = ":observer"
		}
		switch { // the console finds the other members by their client addresses
		case l.admin && l.tls:
			suffix += ";;" + l.address(other)
		case l.admin:
			suffix += ";" + l.address(other)
		}
		quorumPort := l.base + l.size() + other - 1
		fmt.Fprintf(&b, "server.%d=%s:%d:%d%s\n",
			other, loopback, quorumPort, quorumPort+l.size(), suffix)
	}
	return b.String()
}

// propertyValue escapes text for a Java properties file, which is encoded in Latin-1.
func propertyValue(text string) string {
	var b strings.Builder
	for _, unit := range utf16.Encode([]rune(text)) {
		switch {
		case unit == '\\' || unit == '#': // an unescaped # could be taken for a comment
			b.WriteString(`\` + string(rune(unit)))
		case unit < ' ' || unit > '~':
			fmt.Fprintf(&b, `\u%04x`, unit)
		default:
			b.WriteByte(byte(unit))
		}
	}
	return b.String()
}

// describe returns how many servers there are, and how many of them may fail.
func (l *layout) describe() string {
	text := fmt.Sprintf("An ensemble of %d servers", l.voters)
	if l.voters == 1 {
		text = "One server"
	}
	switch {
	case l.observers == 1:
		text += " and an observer"
	case l.observers > 1:
		text += fmt.Sprintf(" and %d observers", l.observers)
	}
	if l.voters > 1 {
		text += fmt.Sprintf(" (of which %d may be lost)", (l.voters-1)/2)
	}
	return text
}

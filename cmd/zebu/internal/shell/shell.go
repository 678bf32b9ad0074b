package shell

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"zebu/internal/client"
	"zebu/proto"
)

// shell is one run of the shell: the session, and the state that zkCli keeps between commands.
type shell struct {
	o    Options
	out  *output
	host string // connect string of the session

	mu            sync.Mutex
	dir           string // the current node; before a cd it is "", and paths are absolute
	c             *client.Client
	done          chan struct{} // closed when all events of c have been handled
	printedEvents uint64        // number of events of c that have been handled
	eventPrinted  chan struct{} // closed and replaced after each event
	// While the watch command runs, watchEvents receives the changes of the session's state and the
	// events at and below watchPath.
	watchEvents chan<- client.Event
	watchPath   string

	identified   *client.Client // the session that has got Options.Identities
	history      []string       // lines of this run; the index is zkCli's number
	hideEvents   atomic.Bool    // do not print watch events
	ending       atomic.Bool    // the shell is ending: do not print that the session ends
	quit         bool
	lastExitCode int // exit code of the last command, which quit returns
}

// output serialises the output of commands and watch events.
type output struct {
	mu        sync.Mutex
	w         io.Writer
	intercept func(text string) bool // takes the text, or returns false
}

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.intercept != nil && o.intercept(string(p)) {
		return len(p), nil
	}
	return o.w.Write(p)
}

// redirect passes output to take. Text for which take returns false is written as usual.
func (o *output) redirect(take func(text string) bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.intercept = take
}

func newShell(o Options) *shell {
	return &shell{o: o, out: &output{w: o.Out}, eventPrinted: make(chan struct{})}
}

func (s *shell) client() *client.Client {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.c
}

// open starts a session without changing the shell.
func (s *shell) open(server string) (*client.Client, error) {
	return client.New(client.Options{
		Servers:          server,
		Timeout:          s.o.Timeout,
		ReconnectTimeout: s.o.Timeout,
		ReadOnly:         s.o.ReadOnly,
		MaxFrame:         s.o.MaxFrame,
		Dial:             s.o.Dial,
		Login:            s.o.Login,
	})
}

// connect closes the current session and starts a new one.
func (s *shell) connect(server string) error {
	c, err := s.open(server)
	if err != nil {
		return err
	}
	s.close()
	s.mu.Lock()
	if server != s.host {
		s.dir = ""
	}
	s.c, s.host, s.done, s.printedEvents = c, server, make(chan struct{}), 0
	done := s.done
	s.mu.Unlock()
	go func() {
		defer close(done)
		for e := range c.Events() {
			s.handleEvent(e)
			s.mu.Lock()
			s.printedEvents++
			close(s.eventPrinted)
			s.eventPrinted = make(chan struct{})
			s.mu.Unlock()
		}
	}()
	return nil
}

// awaitEvents waits until all events that arrived before the last response have been printed, so
// that the output is in the order in which things happened.
func (s *shell) awaitEvents() {
	c := s.client()
	if c == nil {
		return
	}
	for want := c.Queued(); ; {
		s.mu.Lock()
		printed, next := s.printedEvents, s.eventPrinted
		s.mu.Unlock()
		if printed >= want {
			return
		}
		<-next
	}
}

// close ends the session, if there is one. The client stays in s.c, in the state Closed.
func (s *shell) close() {
	s.mu.Lock()
	c, done := s.c, s.done
	s.mu.Unlock()
	if c == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	_ = c.Close(ctx) // if this fails, the session ends after its timeout
	<-done
}

// handleEvent prints an event, or passes it to the watch command.
func (s *shell) handleEvent(e client.Event) {
	s.mu.Lock()
	follow, path := s.watchEvents, s.watchPath
	s.mu.Unlock()
	if follow != nil && (e.Path == "" || inSubtree(e.Path, path)) {
		select {
		case follow <- e:
			return
		// The watch command is too slow. Print the event, so that it is not lost.
		default:
		}
	}
	showStates := s.o.Compat && !s.ending.Load()
	if !s.hideEvents.Load() && (e.Path != "" || showStates) {
		fmt.Fprint(s.out, "\nWATCHER::\n\n"+eventText(e)+"\n")
	} else if s.o.Terminal && e.Path == "" && !s.ending.Load() {
		s.printState(e.State)
	}
}

// printState prints a change of the session's state for interactive users.
func (s *shell) printState(now client.State) {
	switch now {
	case client.Connected:
		fmt.Fprintf(s.out, "Connected to %s.\n", s.client().Server())
	case client.ConnectedReadOnly:
		fmt.Fprintf(s.out, "Connected to %s, which has no quorum and only accepts reads.\n",
			s.client().Server())
	case client.Connecting:
		fmt.Fprint(s.out, "Connection lost. Reconnecting.\n")
	case client.Expired:
		fmt.Fprint(s.out, "The session expired.\n")
	}
}

// eventText formats an event as zkCli does.
func eventText(e client.Event) string {
	state, kind, path := "SyncConnected", "None", "null"
	switch e.State {
	case client.Connecting:
		state = "Disconnected"
	case client.ConnectedReadOnly:
		state = "ConnectedReadOnly"
	case client.Expired:
		state = "Expired"
	case client.Closed:
		state = "Closed"
	case client.AuthFailed:
		state = "AuthFailed"
	}
	if e.Path != "" {
		kind, path = eventName(e.Type), e.Path
	}
	return fmt.Sprintf("WatchedEvent state:%s type:%s path:%s zxid: %d",
		state, kind, path, int64(e.Zxid))
}

func eventName(t proto.EventType) string {
	switch t {
	case proto.EventNodeCreated:
		return "NodeCreated"
	case proto.EventNodeDeleted:
		return "NodeDeleted"
	case proto.EventNodeDataChanged:
		return "NodeDataChanged"
	case proto.EventNodeChildrenChanged:
		return "NodeChildrenChanged"
	case client.DataWatchRemoved:
		return "DataWatchRemoved"
	case client.ChildWatchRemoved:
		return "ChildWatchRemoved"
	case client.PersistentWatchRemoved:
		return "PersistentWatchRemoved"
	}
	return "event " + strconv.Itoa(int(t))
}

// wordPattern matches one argument of a line: a quoted one, or one that ends at the next space. It
// also matches a quote that is not closed.
var wordPattern = regexp.MustCompile(`"[^"]*"|'[^']*'|[^\s"']\S*|["']`)

// split splits a line into words as zkCli does: only quotes at the beginning of a word count. zkCli
// ignores an unclosed quote, and so stores half of a value.
func split(line string) ([]string, error) {
	words := wordPattern.FindAllString(line, -1)
	for i, w := range words {
		switch {
		case w == `"` || w == "'":
			return nil, &hintedError{&usageError{"The line has no closing quote: " + w},
				"To store data with line breaks, use -f FILE."}
		case w[0] == '"' || w[0] == '\'':
			words[i] = w[1 : len(w)-1]
		}
	}
	return words, nil
}

// runLine runs a line and adds it to the history. It prints the error that it returns.
func (s *shell) runLine(ctx context.Context, line string) error {
	words, err := split(line)
	if err == nil && len(words) == 0 {
		return nil
	}
	if err == nil {
		s.mu.Lock()
		s.history = append(s.history, line)
		s.mu.Unlock()
		err = s.execute(ctx, words)
		if err != nil && words[0] == "cd" && s.isScript() {
			s.setDir("") // a script that continues must not change nodes in the wrong place
		}
	}
	s.finish(err)
	return err
}

// finish prints the error of a command, if any, and records its exit code.
func (s *shell) finish(err error) {
	s.awaitEvents()
	if err != nil {
		s.lastExitCode = s.fail(err)
	} else if !s.quit {
		s.lastExitCode = 0
	}
}

// execute finds the command, parses its flags and runs it.
func (s *shell) execute(ctx context.Context, words []string) error {
	if now, ok := oldNames[words[0]]; ok {
		if !s.o.JSON {
			fmt.Fprintln(s.o.Err, now.hint)
		}
		words = slices.Concat(now.words, words[1:])
	}
	cmd := commands[words[0]]
	if cmd == nil {
		return &unknownCommand{words[0]}
	}
	flags, args, err := parseFlags(cmd, words[1:])
	if err != nil {
		return err
	}
	if s.o.Terminal || (!s.o.Compat && slices.Contains(readingCommands, cmd.name)) {
		args = withoutSlash(cmd, args)
	}
	args = s.resolveArgs(cmd, args)
	c := &call{shell: s, cmd: cmd, flags: flags, args: args, json: s.o.JSON}
	if v, ok := flags["o"]; ok && cmd.lookupFlag("o") == nil {
		if v != "json" && v != "text" && v != "table" {
			return &usageError{fmt.Sprintf("-o %s: expected json or text", v)}
		}
		c.json = v == "json"
	}
	if len(args) < cmd.min || (!s.o.Compat && cmd.hasStray(args)) {
		return cmd.usageError()
	}
	if !cmd.local {
		if err := c.requireConnection(); err != nil {
			if s.o.Compat && err == errNotConnected {
				return c.emit(nil, "Not connected\n") // zkCli reports success
			}
			return err
		}
		if err := c.identify(ctx); err != nil {
			return err
		}
	}
	err = c.withACLHint(ctx, cmd.run(ctx, c))
	if cmd.harmless != nil && errors.Is(err, cmd.harmless) {
		return &harmlessError{err}
	}
	return err
}

// identify adds the identities of the command line to a new session. Servers that the command
// connect has named do not get them.
func (c *call) identify(ctx context.Context) error {
	if c.identified == c.zk || c.host != c.o.Server {
		return nil
	}
	for _, id := range c.o.Identities {
		if err := c.zk.AddAuth(ctx, id.Scheme, []byte(id.Credentials)); err != nil {
			return withPath("", err)
		}
	}
	c.identified = c.zk
	return nil
}

// fail prints err and returns its exit code.
func (s *shell) fail(err error) int {
	if errors.Is(err, errExitNo) || s.ending.Load() {
		return s.exitCode(err)
	}
	f := describe(err)
	if !errors.As(err, new(*hintedError)) {
		f.Hint = cmp.Or(s.outageHint(err), f.Hint)
	}
	if s.o.JSON {
		text, merr := json.Marshal(map[string]any{"error": f})
		if merr == nil {
			fmt.Fprintln(s.o.Err, string(text))
			return s.exitCode(err)
		}
	}
	fmt.Fprintln(s.o.Err, f.Message)
	if f.Hint != "" && (!s.o.Compat || s.o.Terminal) {
		fmt.Fprintln(s.o.Err, "  "+f.Hint)
	}
	return s.exitCode(err)
}

// call is one run of a command.
type call struct {
	*shell
	cmd   *command
	flags map[string]string
	args  []string
	json  bool
	zk    *client.Client
}

func (c *call) has(flag string) bool {
	_, ok := c.flags[flag]
	return ok
}

// requireConnection checks that there is a session for the command. If the session has expired, it
// opens a new one, so that an interactive shell stays usable.
func (c *call) requireConnection() error {
	zk := c.client()
	if zk == nil {
		return errNotConnected
	}
	switch zk.State() {
	case client.Closed:
		return errNotConnected
	case client.Expired:
		fmt.Fprintln(c.o.Err,
			"The session expired. Its ephemeral nodes and watches were removed. This is a new "+
				"session.")
		if err := c.connect(c.host); err != nil {
			return err
		}
		zk = c.client()
	}
	c.zk = zk
	return nil
}

// emit prints a result: v in JSON mode, otherwise text.
func (c *call) emit(v any, text string) error {
	c.awaitEvents()
	if !c.json {
		_, err := io.WriteString(c.out, text)
		return err
	}
	e := json.NewEncoder(c.out)
	e.SetEscapeHTML(false)
	return e.Encode(v)
}

// printInfo prints a message to standard error, as zkCli does. In JSON mode it prints nothing.
func (c *call) printInfo(format string, args ...any) {
	if !c.json {
		fmt.Fprintf(c.o.Err, format+"\n", args...)
	}
}

// readingCommands accept a slash at the end of a path also in scripts. The others do not, because
// "deleteall /app/$NAME" with an empty variable must not delete /app.
var readingCommands = []string{
	"ls", "ls2", "get", "stat", "getAcl", "getAllChildrenNumber", "listquota", "sync", "addWatch",
	"removewatches", "tree", "find", "grep", "du", "watch", "diff", "export",
}

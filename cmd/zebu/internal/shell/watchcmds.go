package shell

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"zebu/internal/client"
	"zebu/proto"
)

var watchCommands = []command{
	{
		name: "addWatch",
		args: "path",
		help: "set a persistent watch",
		min:  1,
		run:  addWatch,
		flags: []flag{
			{"m", "mode", "PERSISTENT, or PERSISTENT_RECURSIVE for the whole subtree (default)"},
		},
	},
	{
		name: "removewatches",
		args: "path",
		help: "remove this session's watches on a node",
		min:  1,
		run:  removeWatches,
		flags: []flag{
			{"c", "", "child watches"},
			{"d", "", "data watches"},
			{"p", "", "persistent watches"},
			{"r", "", "persistent recursive watches"},
			{"a", "", "all watches (default)"},
			{"l", "", "remove them locally even if no server is reachable"},
		},
	},
	{
		name:      "watch",
		args:      "path",
		help:      "stream the events of a subtree until Ctrl-C",
		min:       1,
		extension: true,
		run:       watch,
		flags: []flag{
			{"n", "count", "stop after this many events"},
			{"d", "", "also print the data of changed nodes"},
		},
	},
}

func addWatch(ctx context.Context, c *call) error {
	path, mode := c.args[0], proto.AddWatchRecursive
	switch m := strings.ToUpper(c.flags["m"]); {
	case len(c.args) > 1:
		return c.cmd.usageError()
	case !c.has("m"), m == "PERSISTENT_RECURSIVE":
	case m == "PERSISTENT":
		mode = proto.AddWatchPersistent
	default:
		return c.cmd.usageError()
	}
	return c.emitPath(path, c.zk.AddWatch(ctx, path, mode))
}

func removeWatches(ctx context.Context, c *call) error {
	path, t := c.args[0], proto.WatcherAny
	for _, f := range []struct {
		name string
		t    proto.WatcherType
	}{
		{"r", proto.WatcherPersistentRecursive},
		{"p", proto.WatcherPersistent},
		{"d", proto.WatcherData},
		{"c", proto.WatcherChildren},
	} {
		if c.has(f.name) {
			t = f.t
		}
	}
	return c.emitPath(path, c.zk.RemoveWatches(ctx, path, t, c.has("l")))
}

// eventJSON is an event that the watch command prints.
type eventJSON struct {
	Time  string    `json:"time"`
	Event string    `json:"event"`
	Path  string    `json:"path,omitempty"`
	Zxid  string    `json:"zxid,omitempty"`
	Node  *nodeJSON `json:"node,omitempty"`
}

// watch sets a persistent recursive watch and prints its events until there were as many as -n
// allows, or until Ctrl-C.
func watch(ctx context.Context, c *call) error {
	err := printEvents(ctx, c)
	if errors.Is(err, context.Canceled) && errors.Is(context.Cause(ctx), context.Canceled) {
		return nil // Ctrl-C is the normal end
	}
	return err
}

func printEvents(ctx context.Context, c *call) error {
	path := c.args[0]
	limit, err := c.number("n", 0, 32)
	if err != nil {
		return err
	}
	events := make(chan client.Event, 4096)
	c.redirectEvents(path, events)
	defer c.redirectEvents("", nil)
	// Wait for the event that removeRecursiveWatch causes, so that it is not printed.
	defer c.awaitEvents()
	if err := c.zk.AddWatch(ctx, path, proto.AddWatchRecursive); err != nil {
		return withPath(path, err)
	}
	defer removeRecursiveWatch(c.zk, path)
	c.printInfo("Watching %s and the nodes below it. Press Ctrl-C to stop.", path)
	was := client.Connected
	for seen := int64(0); limit <= 0 || seen < limit; {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case e := <-events:
			switch {
			case e.Path != "":
				seen++
				err = c.showEvent(ctx, e)
			case !e.State.Alive():
				return proto.ErrSessionExpired
			case e.State != was:
				was = e.State
				c.printInfo("%s %v", time.Now().Format("15:04:05.000"), e.State)
				if e.State != client.Connecting {
					c.printInfo("The watch was restored. Events during the outage were missed.")
				}
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// removeRecursiveWatch removes the watch. Servers before 3.9 can remove only all watches of a path
// at once. There the watch stays until the session ends.
func removeRecursiveWatch(c *client.Client, path string) {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	_ = c.RemoveWatches(ctx, path, proto.WatcherPersistentRecursive, false)
}

// redirectEvents passes events at and below path to a command instead of printing them. A nil
// channel ends that.
func (s *shell) redirectEvents(path string, events chan<- client.Event) {
	s.mu.Lock()
	s.watchEvents, s.watchPath = events, path
	s.mu.Unlock()
}

// inSubtree reports whether path is root or below it.
func inSubtree(path, root string) bool {
	return path == root || root == "/" || strings.HasPrefix(path, root+"/")
}

var eventWords = map[proto.EventType]string{
	proto.EventNodeCreated:         "created",
	proto.EventNodeDeleted:         "deleted",
	proto.EventNodeDataChanged:     "changed",
	proto.EventNodeChildrenChanged: "children",
}

// showEvent prints an event with the current version and size of the node, which may have changed
// again since the event.
func (c *call) showEvent(ctx context.Context, e client.Event) error {
	now := time.Now()
	v := eventJSON{
		Time:  now.UTC().Format("2006-01-02T15:04:05.000Z07:00"),
		Event: eventWords[e.Type],
		Path:  e.Path,
	}
	if e.Zxid >= 0 {
		v.Zxid = e.Zxid.String()
	}
	text := fmt.Sprintf("%s %-8s %s", now.Format("15:04:05.000"), v.Event, e.Path)
	if e.Type != proto.EventNodeDeleted {
		data, s, err := c.zk.Get(ctx, e.Path, false)
		switch {
		case err == nil:
			v.Node = &nodeJSON{Path: e.Path, Stat: statOf(s)}
			v.Node.setData(data)
			text += fmt.Sprintf("  version %d, %d bytes", s.Version, len(data))
			if c.has("d") {
				text += ": " + strings.ToValidUTF8(string(data), "\ufffd")
			}
		case !errors.Is(err, proto.ErrNoNode) && !errors.Is(err, proto.ErrNoAuth):
			return withPath(e.Path, err)
		}
	}
	return c.emit(v, text+"\n")
}

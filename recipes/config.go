package recipes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// ConfigOptions configure a [Config]. The zero value is valid.
type ConfigOptions struct {
	// File stores the last valid settings, for a start without servers; "" stores none.
	File string
	// Check returns an error for invalid settings, which then do not take effect. The keys are
	// paths relative to the root, without a leading slash.
	Check func(settings map[string]string) error
	// OnChange is called with the sorted keys that have changed, after the change has taken effect.
	// It is not called for the first settings.
	OnChange func(changed []string)
	// OnError is called if Check rejects a change, if File cannot be written, or if OpenConfig has
	// to use the settings from File.
	OnError func(error)
	// Settle is how long to wait for further changes, so that changes made together take effect
	// together; 0 means 50 ms.
	Settle time.Duration
}

// Config is a tree of settings. The key of a setting is the path of its node, and the value is the
// node's data. Nodes that have children but no data are not settings.
//
// The settings in effect have always passed Check. Each of them was in effect on the server at some
// time, and changes take effect soon. Several settings that one transaction changes may take effect
// one after the other, unless their events arrive within Settle. While no server can be reached,
// the last valid settings stay in effect. With a File, they also survive restarts.
type Config struct {
	o       ConfigOptions
	root    string
	current atomic.Pointer[map[string]string]
	tree    *TreeCache
	changed chan struct{}
	stop    context.CancelFunc
	done    chan struct{}
	once    sync.Once
}

// OpenConfig reads the settings below root and keeps them up to date. If the settings cannot be
// read before the context ends, or if Check rejects them, OpenConfig uses the settings from File
// until there are valid ones on the server. Without valid settings in a File, it returns the error.
func OpenConfig(ctx context.Context, c *Client, root string, o ConfigOptions) (*Config, error) {
	if o.Settle == 0 {
		o.Settle = 50 * time.Millisecond
	}
	config := &Config{
		o:       o,
		root:    path.Clean(root),
		changed: make(chan struct{}, 1),
		done:    make(chan struct{}),
	}
	config.tree = NewTreeCache(c, config.root, func(Change) { config.wake() })
	err := config.tree.Ready(ctx)
	if err == nil {
		err = config.apply()
	}
	if err != nil {
		if fileErr := config.load(); fileErr != nil {
			config.tree.Close()
			return nil, fmt.Errorf("settings %s: %w", root, errors.Join(err, fileErr))
		}
		config.fail(fmt.Errorf("settings %s are read from %s: %w", root, o.File, err))
	}
	running, stop := context.WithCancel(context.Background())
	config.stop = stop
	if !c.spawn(func() {
		defer close(config.done)
		config.run(running, c)
	}) {
		close(config.done)
	}
	return config, nil
}

func (c *Config) wake() {
	select {
	case c.changed <- struct{}{}:
	default:
	}
}

func (c *Config) fail(err error) {
	if c.o.OnError != nil {
		c.o.OnError(err)
	}
}

// run applies changes until ctx or the client ends.
func (c *Config) run(ctx context.Context, client *Client) {
	if c.tree.Ready(ctx) == nil {
		c.wake() // for changes since the first read
	}
	for {
		if client.await(ctx, c.changed) != nil {
			return
		}
		timer := time.NewTimer(c.o.Settle)
		select {
		case <-timer.C:
		case <-ctx.Done():
			timer.Stop()
			return
		}
		select { // apply handles the changes that arrived meanwhile
		case <-c.changed:
		default:
		}
		if err := c.apply(); err != nil {
			c.fail(fmt.Errorf("settings %s: %w", c.root, err))
		}
	}
}

// apply makes the current tree the settings in effect, if they are valid.
func (c *Config) apply() error {
	next, parents := map[string]string{}, map[string]bool{}
	nodes := c.tree.Nodes()
	for _, n := range nodes {
		parents[path.Dir(n.Path)] = true
	}
	for _, n := range nodes {
		if n.Path != c.root && (len(n.Data) > 0 || !parents[n.Path]) {
			next[strings.TrimPrefix(n.Path[len(c.root):], "/")] = string(n.Data)
		}
	}
	last := c.current.Load()
	if last != nil && maps.Equal(*last, next) {
		return nil
	}
	if c.o.Check != nil {
		if err := c.o.Check(maps.Clone(next)); err != nil {
			return fmt.Errorf("rejected: %w", err)
		}
	}
	c.current.Store(&next)
	if err := c.save(next); err != nil {
		c.fail(err)
	}
	if last != nil && c.o.OnChange != nil {
		changed := map[string]bool{}
		for _, m := range []map[string]string{*last, next} {
			for key := range m {
				was, before := (*last)[key]
				is, after := next[key]
				if before != after || was != is {
					changed[key] = true
				}
			}
		}
		c.o.OnChange(slices.Sorted(maps.Keys(changed)))
	}
	return nil
}

// load reads the settings from the file.
func (c *Config) load() error {
	if c.o.File == "" {
		return errors.New("no file with earlier settings")
	}
	b, err := os.ReadFile(c.o.File)
	if err != nil {
		return err
	}
	var settings map[string]string
	if err := json.Unmarshal(b, &settings); err != nil {
		return fmt.Errorf("%s: %w", c.o.File, err)
	}
	if c.o.Check != nil {
		if err := c.o.Check(maps.Clone(settings)); err != nil {
			return fmt.Errorf("%s: rejected: %w", c.o.File, err)
		}
	}
	c.current.Store(&settings)
	return nil
}

// syncFile is a variable so that a test can make it fail.
var syncFile = (*os.File).Sync

// save replaces the file atomically: after a crash, it has either the old or the new settings.
func (c *Config) save(settings map[string]string) error {
	if c.o.File == "" {
		return nil
	}
	b, err := json.MarshalIndent(settings, "", "  ")
	if err != nil {
		return err
	}
	f, err := os.CreateTemp(filepath.Dir(c.o.File), filepath.Base(c.o.File)+".*")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name()) // does nothing after the rename
	_, err = f.Write(append(b, '\n'))
	if err == nil {
		err = syncFile(f)
	}
	if closeErr := f.Close(); err == nil {
		err = closeErr
	}
	if err == nil {
		err = os.Rename(f.Name(), c.o.File)
	}
	return err
}

// Close stops the updates. The settings can still be read.
func (c *Config) Close() {
	c.once.Do(func() {
		c.stop()
		<-c.done
		c.tree.Close()
	})
}

// All returns all settings. Do not modify the map.
func (c *Config) All() map[string]string { return *c.current.Load() }

// Lookup returns the setting for key, if there is one.
func (c *Config) Lookup(key string) (string, bool) {
	v, ok := c.All()[key]
	return v, ok
}

// Value is a type that a setting can have.
type Value interface {
	string | bool | int | int64 | uint64 | float64 | time.Duration
}

// Setting returns a setting as a value of type T. If the setting does not exist or has no such
// value, it returns otherwise. Reject such values in Check. Durations have the format of
// time.ParseDuration.
func Setting[T Value](c *Config, key string, otherwise T) T {
	text, ok := c.Lookup(key)
	if !ok {
		return otherwise
	}
	v, err := ParseSetting[T](text)
	if err != nil {
		return otherwise
	}
	return v
}

// ParseSetting parses a value of type T.
func ParseSetting[T Value](text string) (T, error) {
	var v any
	var err error
	var zero T
	switch any(zero).(type) {
	case string:
		v = text
	case bool:
		v, err = strconv.ParseBool(text)
	case int:
		v, err = strconv.Atoi(text)
	case int64:
		v, err = strconv.ParseInt(text, 10, 64)
	case uint64:
		v, err = strconv.ParseUint(text, 10, 64)
	case float64:
		v, err = strconv.ParseFloat(text, 64)
	case time.Duration:
		v, err = time.ParseDuration(text)
	}
	if err != nil {
		return zero, err
	}
	return v.(T), nil
}

// JSON decodes a setting into v. It returns an error if the setting does not exist.
func (c *Config) JSON(key string, v any) error {
	text, ok := c.Lookup(key)
	if !ok {
		return fmt.Errorf("setting %s does not exist", key)
	}
	if err := json.Unmarshal([]byte(text), v); err != nil {
		return fmt.Errorf("setting %s: %w", key, err)
	}
	return nil
}

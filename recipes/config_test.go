package recipes

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"zebu/internal/dev/level"
	"zebu/internal/dev/must"
)

func TestConfig(t *testing.T) {
	t.Parallel()
	ctx, root := testContext(t), uniquePath(t)
	c := client(t)
	for key, v := range map[string]string{"/db/pool": "5", "/db/timeout": "250ms", "/on": "true", "/empty": ""} {
		require.NoError(t, c.ensure(ctx, root+key))
		must.Get(c.set(ctx, root+key, []byte(v), -1))(t)
	}
	changed, failures := make(chan []string, 10), make(chan error, 10)
	f := newFaults(-1, requestLost)
	o := ConfigOptions{
		File: filepath.Join(t.TempDir(), "settings.json"),
		Check: func(m map[string]string) error {
			_, err := ParseSetting[int](m["db/pool"])
			return err
		},
		OnChange: func(keys []string) { changed <- keys },
		OnError:  func(err error) { failures <- err },
		Settle:   time.Millisecond,
	}
	k := must.Get(OpenConfig(ctx, faultyClient(t, f), root, o))(t)
	if n, d, on := Setting(k, "db/pool", 0), Setting(k, "db/timeout", time.Second), Setting(k, "on", false); n != 5 || d != 250*time.Millisecond || !on {
		t.Errorf("%d %v %v", n, d, on)
	}
	if v, there := k.Lookup("empty"); !there || v != "" {
		t.Error("a setting that is empty is left out")
	}
	if _, there := k.Lookup("db"); there {
		t.Error("a node with children and no data is a setting")
	}
	if v := Setting(k, "none", 7.5); v != 7.5 {
		t.Errorf("%v", v)
	}
	f.expire(t)
	must.Get(c.set(ctx, root+"/db/pool", []byte("6"), -1))(t)
	if keys := receive(t, changed, "a change"); !slices.Equal(keys, []string{"db/pool"}) || Setting(k, "db/pool", 0) != 6 {
		t.Errorf("%q", keys)
	}
	must.Get(c.set(ctx, root+"/db/pool", []byte("many"), -1))(t)
	receive(t, failures, "the refusal")
	if Setting(k, "db/pool", 0) != 6 {
		t.Error("a setting that was refused is in effect")
	}
	must.Get(c.set(ctx, root+"/db/pool", []byte(`{"x":1}`), -1))(t)
	receive(t, failures, "the refusal")
	k.Close()

	// Start while no server can be reached.
	g := newPartition()
	g.start()
	defer g.heal()
	short, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
	defer cancel()
	cutOff := clientWith(t, Options{Dial: g.dial})
	again := must.Get(OpenConfig(short, cutOff, root, o))(t)
	receive(t, failures, "the note that settings are old")
	if Setting(again, "db/pool", 0) != 6 {
		t.Errorf("%v", again.All())
	}
	again.Close()
	require.NoError(t, os.WriteFile(o.File, []byte("not JSON"), 0o600))
	if _, err := OpenConfig(short, cutOff, root, o); !errors.Is(err, context.DeadlineExceeded) {
		t.Error(err)
	}
}

func TestConfigEachStep(t *testing.T) {
	t.Parallel()
	eachStep(t, level.Short(), func(t *testing.T, c *Client, _ *faults) {
		ctx, root := testContext(t), uniquePath(t)
		writer := client(t)
		require.NoError(t, writer.ensure(ctx, root+"/a"))
		changed := make(chan []string, 100)
		k := must.Get(OpenConfig(ctx, c, root, ConfigOptions{Settle: time.Millisecond, OnChange: func(keys []string) { changed <- keys }}))(t)
		must.Get(writer.set(ctx, root+"/a", []byte("1"), -1))(t)
		receive(t, changed, "the change")
		if v := Setting(k, "a", 0); v != 1 {
			t.Errorf("%d", v)
		}
		k.Close()
	})
}

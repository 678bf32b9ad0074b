package recipes

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
	"zebu/test/harness/must"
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
	n, d, on := Setting(k, "db/pool", 0), Setting(k, "db/timeout", time.Second), Setting(k, "on", false)
	assert.Equal(t, 5, n)
	assert.Equal(t, 250*time.Millisecond, d)
	assert.True(t, on)
	v, there := k.Lookup("empty")
	assert.True(t, there, "a setting that is empty is left out")
	assert.Empty(t, v, "a setting that is empty is left out")
	if _, there := k.Lookup("db"); there {
		t.Error("a node with children and no data is a setting")
	}
	assert.Equal(t, 7.5, Setting(k, "none", 7.5))
	f.expire(t)
	must.Get(c.set(ctx, root+"/db/pool", []byte("6"), -1))(t)
	keys := receive(t, changed, "a change")
	assert.Equal(t, []string{"db/pool"}, keys)
	assert.Equal(t, 6, Setting(k, "db/pool", 0))
	must.Get(c.set(ctx, root+"/db/pool", []byte("many"), -1))(t)
	receive(t, failures, "the refusal")
	assert.Equal(t, 6, Setting(k, "db/pool", 0), "a setting that was refused is in effect")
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
	assert.Equal(t, 6, Setting(again, "db/pool", 0), "%v", again.All())
	again.Close()
	require.NoError(t, os.WriteFile(o.File, []byte("not JSON"), 0o600))
	_, err := OpenConfig(short, cutOff, root, o)
	assert.ErrorIs(t, err, context.DeadlineExceeded)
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
		assert.Equal(t, 1, Setting(k, "a", 0))
		k.Close()
	})
}

// Settings that may not have reached the disk must not replace the saved ones.
func TestConfigKeepsItsFileIfFsyncFails(t *testing.T) {
	c := &Config{o: ConfigOptions{File: filepath.Join(t.TempDir(), "settings.json")}}
	require.NoError(t, c.save(map[string]string{"pool": "old"}))
	original := syncFile
	t.Cleanup(func() { syncFile = original })
	syncFile = func(*os.File) error { return assert.AnError }
	require.ErrorIs(t, c.save(map[string]string{"pool": "new"}), assert.AnError)
	assert.Contains(t, string(must.Get(os.ReadFile(c.o.File))(t)), "old")
}

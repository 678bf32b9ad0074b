package shell

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
)

// A read takes one second of virtual time, so the duration is the number of round trips.
func TestWalkReadsAheadAcrossDirectories(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const depth, nodes = 6, (4*4*4*4*4*4*4 - 1) / 3
		var read atomic.Int32
		var paths []string
		ahead := 0
		w := walker{
			read: func(_ context.Context, n *node) error {
				time.Sleep(time.Second)
				read.Add(1)
				if n.depth < depth {
					n.children = []string{"a", "b", "c", "d"}
				}
				return nil
			},
			visit: func(n *node) error {
				paths = append(paths, n.path)
				ahead = max(ahead, int(read.Load())-len(paths))
				return nil
			},
		}
		start := time.Now()
		require.NoError(t, w.run(t.Context(), "/"))
		assert.LessOrEqual(t, time.Since(start), (nodes/concurrency+depth+1)*time.Second)
		assert.Less(t, ahead, depth*concurrency, "nodes in memory")
		assert.True(t, slices.IsSorted(paths))
		assert.Len(t, slices.Compact(paths), nodes)
	})
}

func TestWalkSkipsNodesThatAreDeletedMeanwhile(t *testing.T) {
	var names, paths []string
	for i := range concurrency {
		names = append(names, fmt.Sprintf("%04d", i))
	}
	w := walker{
		read: func(_ context.Context, n *node) error {
			if n.depth < 2 {
				n.children = names[:4]
			}
			if n.depth == 0 {
				n.children = names
			}
			if n.depth == 1 && n.path != "/0000" && n.path < "/0150" {
				return proto.ErrNoNode
			}
			return nil
		},
		visit: func(n *node) error {
			paths = append(paths, n.path)
			return nil
		},
	}
	require.NoError(t, w.run(t.Context(), "/"))
	assert.True(t, slices.IsSorted(paths))
	assert.Len(t, paths, 1+(1+concurrency-150)*5)
}

func TestWalksSkipProtectedNodes(t *testing.T) {
	o := startWithTree(t)
	require.Zero(t, run(t, o, "setAcl /app/a ip:10.0.0.1:r\nsetAcl /app/b ip:10.0.0.1:r").code)
	for command, out := range map[string]string{
		"tree":            "/app\n└── with space\n",
		"find":            "/app\n/app/with space\n",
		"find -name none": "",
		"grep it":         "/app/with space:1:it is\n",
		"du -d 0":         "     BYTES    NODES  PATH\n         9        2  /app\n",
		"getAcl -R":       "/app world:anyone:cdrwa\n",
	} {
		got := run(t, o, "", append(strings.Fields(command), "/app")...)
		assert.Equal(t, out, got.out, command)
		assert.Equal(t, ExitPermission, got.code, command)
		assert.Contains(t, got.err, "Insufficient permission : /app/a\nProtected nodes skipped: 2")
		got = run(t, o, "", append(strings.Fields(command), "/app/a")...)
		assert.Equal(t, ExitPermission, got.code, command)
		assert.Empty(t, got.out, command)
	}
	assert.Equal(t, ExitPermission, run(t, o, "ls -R /app").code)
	assert.Equal(t, ExitPermission, run(t, o, "deleteall -n /app").code)
}

func TestSkippedNodeHidesNoLaterError(t *testing.T) {
	w := walker{
		walkOptions: walkOptions{skipProtected: true},
		read: func(_ context.Context, n *node) error {
			n.children = []string{"a", "b"}
			return map[string]error{"/a": proto.ErrNoAuth, "/b": proto.ErrSessionExpired}[n.path]
		},
		visit: func(*node) error { return nil },
	}
	assert.ErrorIs(t, w.run(t.Context(), "/"), proto.ErrSessionExpired)
}

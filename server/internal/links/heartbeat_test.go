package links

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/election"
	"zebu/quorum"
)

func TestObstacleNamesItsCause(t *testing.T) {
	config, err := quorum.ParseConfig("server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2\n" +
		"group.1=1:2:3\nweight.1=0\nweight.2=1\nweight.3=1")
	require.NoError(t, err)
	for _, tt := range []struct {
		ahead          quorum.Set
		want, unwanted string
	}{
		{quorum.NewSet(1), "their weight is 0", "network"},
		{quorum.NewSet(2), "Check the network", "weight"},
	} {
		got := describeObstacle(&election.Obstacle{Ahead: tt.ahead}, config)
		if !strings.Contains(got, tt.want) || strings.Contains(got, tt.unwanted) {
			t.Errorf("with %v ahead: got %q, want %q and not %q", tt.ahead, got, tt.want, tt.unwanted)
		}
	}
}

package conf

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Many guides write these values. ZooKeeper serves with them, so a migration must not stop there.
func TestMalformedTuningUsesTheDefault(t *testing.T) {
	load := func(line string) (*Config, error) {
		files := map[string]string{"zoo.cfg": "clientPort=2181\ndataDir=/data\n" + line}
		return Load(envDir(t, files, nil))
	}
	for line, want := range map[string]string{
		"preAllocSize=64M":  `"64M" is ignored, so the default of 65536 applies: expected a whole number`,
		"snapCount=100,000": "the default of 100000 applies",
		"snapCount=3000000000": `"3000000000" is ignored, so the default of 100000 applies: ` +
			"expected a whole number from -2147483648 to 2147483647",
	} {
		c, err := load(line)
		require.NoError(t, err, line)
		assert.Equal(t, Default().Log.PreAlloc, c.Log.PreAlloc, line)
		assert.Equal(t, Default().Snapshot.Count, c.Snapshot.Count, line)
		key, _, _ := strings.Cut(line, "=")
		assert.Contains(t, warningOf(c, key), want)
		assert.Equal(t, Source{}, c.SourceOf(key), "'config check' names the line as the source")
	}
	for _, line := range []string{"snapSizeLimitInKb=4G", "maxClientCnxns=1,000", "tickTime=2s"} {
		_, err := load(line)
		require.ErrorContains(t, err, "expected a whole number", line)
	}
}

func TestTrailingBlankInOptionsFile(t *testing.T) {
	text := "-Dzookeeper.skipACL=yes \r\n-Dpassword=secret\t\n-Dinner=a b\n# comment \n"
	c := loadValid(t, envDir(t, map[string]string{"zoo.cfg.options": text}, nil))
	assert.Equal(t, "yes ", c.Properties()["zookeeper.skipACL"])
	assert.False(t, c.Tree.SkipACL)
	assert.Contains(t, warningOf(c, "zookeeper.skipACL"), "options:1: zookeeper.skipACL: ends with a blank")
	assert.Contains(t, warningOf(c, "password"), "ends with a blank")
	assert.NotContains(t, warningOf(c, "password"), "secret")
	assert.Empty(t, warningOf(c, "inner"))
}

func warningOf(c *Config, key string) (text string) {
	for _, w := range c.Warnings() {
		if w.Key == key {
			text += w.String()
		}
	}
	return text
}

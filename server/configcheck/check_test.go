package configcheck

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/conf"
)

func TestWarnsOfWordsThatBypassACLs(t *testing.T) {
	for words, want := range map[string]bool{"mntr,cons": true, "mntr": false} {
		o := conf.Options{
			Args:   []string{"0", t.TempDir()},
			Define: []string{"zookeeper.admin.enableServer=false", "zookeeper.4lw.commands.whitelist=" + words},
		}
		for _, r := range []*Result{Check(o), CheckForOtherMachine(o)} {
			got := fmt.Sprint(r.Config.Warnings())
			assert.Equal(t, want, strings.Contains(got, "whitelist: allows cons"), got)
		}
	}
}

func TestMisspeltRestrictionIsAnErrorForOtherMachine(t *testing.T) {
	o := conf.Options{Args: []string{"0", t.TempDir()}, Define: []string{"zookeeper.sslQuorom=true"}}
	assert.ErrorContains(t, CheckForOtherMachine(o).Err(), "did you mean sslQuorum")
}

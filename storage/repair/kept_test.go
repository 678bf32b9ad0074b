package repair

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/test/harness/must"
)

// 'zebu datadir purge --kept' deletes whatever KeptFiles returns.
func TestKeptFilesAreNeverNeeded(t *testing.T) {
	const data, log = "data/version-2/", "log/version-2/"
	inUse := map[string]string{
		data + "snapshot.0":     "",
		data + "etcdBegun":      "",
		data + "etcd/CURRENT":   "2 0\n",
		data + "etcd/2/DIFFERS": "",
		data + "etcd/3/ID":      "", // being received from a leader
		log + "log.1":           "",
	}
	kept := []string{
		data + "before-recovery.1007", data + "damaged.1", data + "diverged.1", log + "replaced.1",
		data + "etcd/damaged.1", data + "etcd/1",
	}
	prepare := func() testMember {
		m := testMember{t, t.TempDir()}
		create(t, m.dir, inUse)
		for _, name := range kept {
			create(t, m.dir, map[string]string{name + "/DIFFERS": ""})
		}
		return m
	}
	requireKept := func(m testMember, names ...string) {
		var want []string
		for _, name := range names {
			want = append(want, filepath.Join(m.dir, name))
		}
		assert.ElementsMatch(t, want, must.Get(KeptFiles(m.dir+"/data", m.dir+"/log"))(t))
	}
	m := prepare()
	requireKept(m, kept...)
	m.write(data+"etcd/CURRENT", "damaged.1 0\n") // the operator has chosen those keys
	requireKept(m, append(kept[:4:4], data+"etcd/1", data+"etcd/2")...)
	m.change(data+"etcd*", nil)
	requireKept(m, kept[:4]...)

	for _, c := range []struct{ remove, add, want string }{
		{"", data + "recovering/", "recovering"},
		{"", data + "incomplete", "may still need"},
		{"", data + "etcd/CURRENT", "which etcd keys are in use"},
		{data + "etcd/CURRENT", "", "which etcd keys are in use"},
		{"log", "", "version-2"},
	} {
		m := prepare()
		m.change(c.remove, map[string]string{c.add: ""})
		_, err := KeptFiles(m.dir+"/data", m.dir+"/log")
		assert.ErrorContains(t, err, c.want, "%+v", c)
	}
}

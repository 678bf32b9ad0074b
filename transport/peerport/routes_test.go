package peerport

import (
	"io"
	"net/http"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/quorum"
	"zebu/test/harness/must"
)

func TestRoutesOfEtcd(t *testing.T) {
	describe := func(m *quorum.Member) *pb.Member {
		return &pb.Member{ID: uint64(m.ID), Name: "m", PeerURLs: []string{"p"}, ClientURLs: []string{"c"}}
	}
	_, addr := serve(t, nil, State{Members: members(t), Describe: describe})
	for path, want := range map[string]string{
		"/members": `[{"id":1,"peerURLs":["p"],"name":"m","clientURLs":["c"]}]`,
		"/version": `"etcdcluster":"3.6.0"`,
	} {
		resp := must.Get(http.Get("http://" + quorumAddress(addr) + path))(t)
		got, cluster := string(must.Get(io.ReadAll(resp.Body))(t)), resp.Header.Get("X-Etcd-Cluster-ID")
		resp.Body.Close()
		if !strings.Contains(got, want) || cluster != "1" {
			t.Errorf("%s: got %s of cluster %q, want %s of cluster 1", path, got, cluster, want)
		}
	}
}

package gateway_test

import (
	"net"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/must"
)

func TestClientURLOfPlainListenerBesideTLS(t *testing.T) {
	s := start(t, gatewaytest.Options{}, gateway.Options{TLS: newTestCA(t).server()})
	l := must.Get(net.Listen("tcp", "127.0.0.1:0"))(t)
	go func() { _ = s.ServePlain(l) }() // returns when the server stops
	plain := *s
	plain.addr = l.Addr().String()
	list, err := pb.NewClusterClient(plain.dial(t)).MemberList(testContext(t), &pb.MemberListRequest{})
	require.NoError(t, err)
	if urls := list.Members[0].ClientURLs; !slices.Contains(urls, "http://"+plain.addr) {
		t.Errorf("client URLs %v lack http://%s", urls, plain.addr)
	}
}

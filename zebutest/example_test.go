package zebutest_test

import (
	"strings"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	clientv3 "go.etcd.io/etcd/client/v3"

	"zebu/zebutest"
)

func TestZooKeeperClient(t *testing.T) {
	server := zebutest.Start(t)
	conn, _, err := zk.Connect([]string{server.ConnectString()}, 10*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()

	if _, err := conn.Create("/app", []byte("v1"), 0, zk.WorldACL(zk.PermAll)); err != nil {
		t.Fatal(err)
	}
	if data, _, err := conn.Get("/app"); err != nil || string(data) != "v1" {
		t.Errorf("got %q, %v; want v1", data, err)
	}
}

func TestEtcdWriteSurvivesFailover(t *testing.T) {
	ensemble := zebutest.StartEnsemble(t, 3)
	old := ensemble.Leader()
	old.CutOff()
	leader := ensemble.Leader() // waits for the election

	client, err := clientv3.New(clientv3.Config{Endpoints: leader.EtcdEndpoints()})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if _, err := client.Put(t.Context(), "color", "blue"); err != nil {
		t.Fatal(err)
	}

	old.Reconnect()
	leader.Stop()
	ensemble.Leader()
	client.SetEndpoints(old.EtcdEndpoints()...)
	got, err := client.Get(t.Context(), "color")
	if err != nil || len(got.Kvs) != 1 {
		t.Errorf("got %v, %v; want one key", got, err)
	}
}

func TestClientLearnsOfExpiry(t *testing.T) {
	ensemble := zebutest.StartEnsemble(t, 3)
	expired := make(chan struct{})
	conn, _, err := zk.Connect(strings.Split(ensemble.ConnectString(), ","), 10*time.Second,
		zk.WithEventCallback(func(e zk.Event) {
			if e.State == zk.StateExpired {
				close(expired)
			}
		}))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := conn.Create("/lock", nil, zk.FlagEphemeral, zk.WorldACL(zk.PermAll)); err != nil {
		t.Fatal(err)
	}

	ensemble.ExpireSession(conn.SessionID())
	<-expired
	if exists, _, err := conn.Exists("/lock"); err != nil || exists {
		t.Errorf("the lock exists: %t, %v; want false", exists, err)
	}
}

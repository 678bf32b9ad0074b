package recipes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
	"zebu/test/harness/must"
)

func TestRegistry(t *testing.T) {
	t.Parallel()
	for name, layout := range map[string]RegistryLayout{"curator": CuratorServices, "dubbo": DubboServices, "serverset": ServersetServices, "nerve": NerveServices} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, base := testContext(t), uniquePath(t)
			f, g := newFaults(-1, requestLost), newPartition()
			lists := make(chan []Instance, 100)
			consumer := NewRegistry(clientWith(t, Options{Dial: g.dial}), base, layout)
			s := must.Get(consumer.Discover(ctx, "org.example.Greeter", func(l []Instance) { lists <- l }))(t)
			_, _, err := s.Pick(&RoundRobin{}, "")
			assert.ErrorIs(t, err, ErrNoInstance)
			provider := NewRegistry(faultyClient(t, f), base, layout)
			i := Instance{Service: "org.example.Greeter", Address: "10.1.2.3", Port: 8080, Weight: 100}
			r := must.Get(provider.Register(ctx, i, Health{}))(t)
			l := receive(t, lists, "the instance")
			require.Len(t, l, 1)
			require.Equal(t, "10.1.2.3:8080", l[0].HostPort())
			require.Equal(t, r.Instance().ID, l[0].ID)
			f.expire(t)
			for len(receive(t, lists, "the instance to be registered again")) != 1 {
			}
			g.start()
			if i, done, err := s.Pick(&LeastConnections{}, ""); err != nil || i.Port != 8080 {
				t.Errorf("got %+v, %v; want the instance with port 8080", i, err)
			} else {
				done()
			}
			g.heal()
			require.NoError(t, r.Unregister(ctx))
			for len(receive(t, lists, "the instance to be gone")) != 0 {
			}
			assert.Equal(t, []string{"org.example.Greeter"}, must.Get(consumer.Services(ctx))(t))
			s.Close()
		})
	}
}

func TestRegistryEachStep(t *testing.T) {
	t.Parallel()
	eachStep(t, level.Short(), func(t *testing.T, c *Client, _ *faults) {
		ctx, base := testContext(t), uniquePath(t)
		r := NewRegistry(c, base, CuratorServices)
		g := must.Get(r.Register(ctx, Instance{Service: "s", ID: "i", Port: 7}, Health{}))(t)
		s := must.Get(r.Discover(ctx, "s"))(t)
		watcher := client(t)
		awaitChildCount(t, watcher, base+"/s", 1)
		if l := s.Instances(); len(l) > 1 || (len(l) == 1 && l[0].Port != 7) {
			t.Errorf("got %+v, want at most the instance with port 7", l)
		}
		require.NoError(t, g.Unregister(ctx))
		awaitNoChildren(t, watcher, base+"/s")
	})
}

func TestRegistryHealth(t *testing.T) {
	t.Parallel()
	ctx, base := testContext(t), uniquePath(t)
	var unhealthy atomic.Bool
	unhealthy.Store(true)
	c := client(t)
	r := must.Get(NewRegistry(c, base, CuratorServices).Register(ctx, Instance{Service: "s", ID: "i"}, Health{
		Interval: 10 * time.Millisecond,
		Check: func(context.Context) error {
			if unhealthy.Load() {
				return errors.New("unhealthy")
			}
			return nil
		},
	}))(t)
	assert.Nil(t, must.Get(c.exists(ctx, base+"/s/i"))(t), "an unhealthy instance is listed")
	unhealthy.Store(false)
	awaitChildCount(t, c, base+"/s", 1)
	unhealthy.Store(true)
	awaitNoChildren(t, c, base+"/s")
	require.NoError(t, r.Unregister(ctx))
}

func TestCuratorInstance(t *testing.T) {
	i := Instance{Service: "s", ID: "i", Address: "h", Port: 1, Payload: json.RawMessage(`{"weight":7}`), Registered: time.UnixMilli(1234)}
	name, data, err := CuratorServices.encode(i)
	want := `{"name":"s","id":"i","address":"h","port":1,"sslPort":null,"payload":{"weight":7},"registrationTimeUTC":1234,"serviceType":"DYNAMIC","uriSpec":null}`
	require.NoError(t, err)
	assert.Equal(t, "i", name)
	assert.Equal(t, want, string(data))
	back, err := ParseInstance(CuratorServices, "s", name, data)
	assert.NoError(t, err)
	assert.Equal(t, 1, back.Port)
	assert.Equal(t, 7, back.Weight)
	assert.WithinDuration(t, i.Registered, back.Registered, 0)
	assert.False(t, back.Disabled)
	back, err = ParseInstance(CuratorServices, "s", "i", []byte(`{"id":"i","enabled":false,"payload":"text"}`))
	require.NoError(t, err)
	assert.True(t, back.Disabled)
	_, err = ParseInstance(CuratorServices, "s", "i", []byte("10.0.0.1"))
	assert.Error(t, err, "text is accepted")
	for id, want := range map[string]string{
		`"a\/\u00e9"`: "a/é",
		"\"\xff\"":    "\ufffd",
		"12":          "12",
		"1e2":         "100",
		"null":        "node",
		"{}":          "node",
	} {
		i := must.Get(ParseInstance(CuratorServices, "s", "node", []byte(`{"id":`+id+`}`)))(t)
		assert.Equal(t, want, i.ID, id)
	}
}

func TestDubboInstance(t *testing.T) {
	// This is how Dubbo 2.7 registers its demo service.
	name := "dubbo%3A%2F%2F192.168.1.5%3A20880%2Forg.apache.dubbo.demo.DemoService%3Fanyhost%3Dtrue%26application%3Ddemo-provider%26dubbo%3D2.0.2" +
		"%26interface%3Dorg.apache.dubbo.demo.DemoService%26methods%3DsayHello%2CsayHelloAsync%26pid%3D1%26side%3Dprovider%26timestamp%3D1234%26weight%3D20"
	i, err := ParseInstance(DubboServices, "org.apache.dubbo.demo.DemoService", name, nil)
	require.NoError(t, err)
	assert.Equal(t, "192.168.1.5:20880", i.HostPort())
	assert.Equal(t, "dubbo", i.Protocol)
	assert.Equal(t, 20, i.Weight)
	assert.Equal(t, "sayHello,sayHelloAsync", i.Params["methods"])
	assert.EqualValues(t, 1234, i.Registered.UnixMilli())
	again, _, err := DubboServices.encode(i)
	require.NoError(t, err)
	text, _ := url.QueryUnescape(again)
	assert.Regexp(t, `^dubbo://192\.168\.1\.5:20880/org\.apache\.dubbo\.demo\.DemoService`+
		`\?anyhost=true&application=demo-provider&`, text)
	assert.Contains(t, text, "methods=sayHello,sayHelloAsync&")
	assert.NotContains(t, again, "/")
	for _, bad := range []string{"%zz", "no url", "dubbo%3A%2F%2Fhost%3Ax"} {
		_, err := ParseInstance(DubboServices, "s", bad, nil)
		assert.Error(t, err, "%s is accepted", bad)
	}
}

func instances(weights ...int) []Instance {
	var l []Instance
	for n, w := range weights {
		l = append(l, Instance{ID: fmt.Sprint(n), Weight: w})
	}
	return l
}

func TestBalancers(t *testing.T) {
	var picked []string
	robin, weighted, least := &RoundRobin{}, &Weighted{}, &LeastConnections{}
	for range 4 {
		i, _ := robin.Pick(instances(0, 0, 0), "")
		picked = append(picked, i.ID)
	}
	for range 7 {
		i, _ := weighted.Pick(instances(5, 1, 1), "")
		picked = append(picked, i.ID)
	}
	a, doneA := least.Pick(instances(0, 0), "")
	b, doneB := least.Pick(instances(0, 0), "")
	doneB()
	doneB()
	c, _ := least.Pick(instances(0, 0), "")
	doneA()
	d, _ := least.Pick(instances(0, 0), "")
	picked = append(picked, a.ID, b.ID, c.ID, d.ID)
	assert.Equal(t, "0120"+"0010200"+"0110"[:3]+"0", strings.Join(picked, ""))
}

func TestWeightedWhileInstancesComeAndGo(t *testing.T) {
	b, picks := &Weighted{}, map[string]int{}
	for n := range 100 {
		i, _ := b.Pick(append(instances(100, 100), Instance{ID: fmt.Sprint("new", n), Weight: 1}), "")
		picks[i.ID]++
	}
	assert.InDelta(t, 50, picks["1"], 2)
	assert.Len(t, b.credit, 3)
}

func TestConsistentHash(t *testing.T) {
	b := &ConsistentHash{}
	all := instances(100, 100, 100, 200)
	count, moved := map[string]int{}, 0
	const keys = 10000
	before := map[string]string{}
	for n := range keys {
		key := fmt.Sprint("key", n)
		i, _ := b.Pick(all, key)
		before[key] = i.ID
		count[i.ID]++
	}
	for key, id := range before {
		if i, _ := b.Pick(all[1:], key); id != "0" && i.ID != id {
			moved++
		}
	}
	assert.LessOrEqual(t, moved, 0, "keys moved from one instance that stays to another")
	for id, share := range map[string]int{"0": keys / 5, "1": keys / 5, "2": keys / 5, "3": keys * 2 / 5} {
		if count[id] < share*7/10 || count[id] > share*13/10 {
			t.Errorf("instance %s has %d keys of about %d", id, count[id], share)
		}
	}
}

// TestUnregisterWithEndedContext calls Unregister while a health check is running.
func TestUnregisterWithEndedContext(t *testing.T) {
	t.Parallel()
	c, dir := client(t), uniquePath(t)
	ctx, cancel := context.WithCancel(testContext(t))
	defer cancel()
	checking, unregistered := make(chan struct{}), make(chan struct{})
	var checks atomic.Int64
	h := Health{
		Interval: time.Millisecond,
		Check: func(context.Context) error {
			if checks.Add(1) == 2 {
				close(checking)
				<-unregistered
			}
			return nil
		},
	}
	g := must.Get(NewRegistry(c, dir, CuratorServices).Register(ctx, Instance{Service: "web"}, h))(t)
	awaitChildCount(t, c, dir+"/web", 1)
	receive(t, checking, "the second health check")
	cancel()
	assert.ErrorIs(t, g.Unregister(ctx), context.Canceled, "Unregister")
	close(unregistered)
	awaitNoChildren(t, c, dir+"/web")
}

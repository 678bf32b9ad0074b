package recipes

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/must"
)

func TestRegisterStoresWeightAndParamsOrRefuses(t *testing.T) {
	t.Parallel()
	const (
		spring = `"@class":"org.springframework.cloud.zookeeper.discovery.ZookeeperInstance"`
		dubbo  = `"@class":"org.apache.dubbo.registry.zookeeper.ZookeeperInstance"`
		own    = `{"@class":"example.Details","weight":3,"metadata":{"version":"2"}}`
	)
	ctx, c, version := testContext(t), client(t), map[string]string{"version": "2"}
	canary := func(payload string) Instance {
		return Instance{Weight: 3, Params: version, Payload: []byte(payload)}
	}
	for _, test := range []struct {
		layout           RegistryLayout
		i                Instance
		payload, refusal string
	}{
		{CuratorServices, canary(""), `{"weight":3,"metadata":{"version":"2"}}`, ""},
		{CuratorServices, canary("null"), `{"weight":3,"metadata":{"version":"2"}}`, ""},
		{CuratorServices, Instance{Weight: 3}, `{"weight":3}`, ""},
		{CuratorServices, Instance{Params: version}, `{"metadata":{"version":"2"}}`, ""},
		{CuratorServices, canary(`{"a":[1],"metadata":{"b":1}}`), `{"a":[1],"weight":3,"metadata":{"b":1,"version":"2"}}`, ""},
		{CuratorServices, canary("{" + spring + "}"), "{" + spring + `,"metadata":{"version":"2","weight":"3"}}`, ""},
		{CuratorServices, canary("{" + dubbo + "}"), "{" + dubbo + `,"metadata":{"version":"2","weight":"3"}}`, ""},
		{CuratorServices, canary(own), own, ""},
		{CuratorServices, canary(`{"@class":"example.Details"}`), "", "example.Details"},
		{CuratorServices, canary(`"text"`), "", "JSON objects"},
		{CuratorServices, canary(`{"metadata":1}`), "", "JSON objects"},
		{CuratorServices, Instance{Weight: -1}, "", "weight -1"},
		{DubboServices, canary(""), "", ""},
		{DubboServices, Instance{Weight: 3, Params: map[string]string{"weight": "1"}}, "", ""},
		{DubboServices, Instance{Weight: 3, Standby: true}, "", "weight 3"},
		{NerveServices, canary(""), "", ""},
		{ServersetServices, Instance{Weight: 100, Params: map[string]string{"shard": "1"}}, "", ""},
		{ServersetServices, Instance{Weight: 3}, "", "weight 3"},
		{ServersetServices, Instance{Params: version}, "", `version="2"`},
		{ServersetServices, Instance{Params: map[string]string{"shard": "01"}}, "", `shard="01"`},
	} {
		i, r := test.i, NewRegistry(c, uniquePath(t), test.layout)
		name := fmt.Sprintf("%T %d %v %s", test.layout, i.Weight, i.Params, i.Payload)
		i.Service, i.Address, i.Port = "web", "192.0.2.1", 1
		_, err := r.Register(ctx, i, Health{})
		if test.refusal != "" {
			assert.ErrorContains(t, err, test.refusal, name)
			continue
		}
		require.NoError(t, err, name)
		found := must.Get(r.Discover(ctx, "web"))(t).Instances()
		require.Len(t, found, 1, name)
		assert.Equal(t, i.weight(), found[0].weight(), name)
		assert.Equal(t, i.Params["version"], found[0].Params["version"], name)
		if test.payload != "" {
			assert.JSONEq(t, test.payload, string(found[0].Payload), name)
		}
	}
}

package recipes

import (
	"encoding/json"
	"math"
	"path"
	"strconv"
	"strings"
)

// ServersetServices is the layout of the serversets of Finagle and Aurora: BASE/SERVICE/member_ID,
// with JSON. The service can be a path, such as "role/prod/job".
var ServersetServices RegistryLayout = serversetServices{}

type serversetServices struct{}

const memberPrefix = "member_"

func (serversetServices) dir(base, service string) string { return path.Join(base, service) }

func (serversetServices) encode(i Instance) (string, []byte, error) {
	m := map[string]any{
		"serviceEndpoint":     map[string]any{"host": i.Address, "port": i.Port},
		"additionalEndpoints": struct{}{},
		"status":              "ALIVE",
	}
	if i.Disabled {
		m["status"] = "STOPPED"
	}
	if shard, err := strconv.Atoi(i.Params["shard"]); err == nil {
		m["shard"] = shard
	}
	data, err := json.Marshal(m)
	return memberPrefix + i.ID, data, err
}

func (serversetServices) decode(name string, data []byte) (Instance, error) {
	var m struct {
		Endpoint struct {
			Host string  `json:"host"`
			Port integer `json:"port"`
		} `json:"serviceEndpoint"`
		Status string `json:"status"`
		Shard  scalar `json:"shard"`
	}
	if err := json.Unmarshal(data, &m); err != nil {
		return Instance{}, err
	}
	if m.Endpoint.Host == "" {
		return Instance{}, errNoHost
	}
	i := Instance{
		ID:       strings.TrimPrefix(name, memberPrefix),
		Address:  m.Endpoint.Host,
		Port:     int(m.Endpoint.Port),
		Disabled: m.Status != "" && !strings.EqualFold(m.Status, "ALIVE"),
	}
	if m.Shard != "" {
		i.Params = map[string]string{"shard": string(m.Shard)}
	}
	return i, nil
}

// isVector reports whether a node among the instances is a vector of weights.
func isVector(layout RegistryLayout, name string) bool {
	return layout == ServersetServices && strings.HasPrefix(name, "vector_")
}

// parseVector reads a node vector_N, whose factors Finagle applies to the weights of members.
func parseVector(data []byte) (*Rule, error) {
	var v struct {
		Vector []struct {
			Select string   `json:"select"`
			Weight *float64 `json:"weight"`
		} `json:"vector"`
	}
	if err := json.Unmarshal(data, &v); err != nil {
		return nil, err
	}
	factors := map[string]float64{} // by selector
	for _, e := range v.Vector {
		if e.Weight == nil {
			continue
		}
		if earlier, ok := factors[e.Select]; ok {
			*e.Weight *= earlier
		}
		factors[e.Select] = min(max(*e.Weight, 0), maxWeight)
	}
	factor := func(i *Instance) float64 {
		product := 1.0
		for _, s := range []string{
			"member=" + i.node, "shard=" + i.Params["shard"], "inet=" + i.HostPort(),
		} {
			if f, ok := factors[s]; ok {
				product *= f
			}
		}
		return product
	}
	scale := func(i *Instance) {
		weight := float64(i.weight()) * factor(i)
		i.Weight = int(math.Round(min(max(weight, 1), maxWeight)))
		i.Standby = i.Standby || weight == 0
	}
	return &Rule{apply: func(list []*Instance) {
		editInstances(list, func(i *Instance) bool { return factor(i) != 1 }, scale)
	}}, nil
}

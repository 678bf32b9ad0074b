package recipes

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"path"
	"slices"
	"strconv"
	"strings"
)

// NerveServices is the layout that Airbnb's nerve writes and synapse reads: BASE/SERVICE/ID, with
// JSON. The service can be a path, such as "web/services".
var NerveServices RegistryLayout = nerveServices{}

type nerveServices struct{}

var errNoHost = errors.New("no host")

func (nerveServices) dir(base, service string) string { return path.Join(base, service) }

func (nerveServices) encode(i Instance) (string, []byte, error) {
	n := map[string]any{"host": i.Address, "port": i.Port, "name": i.ID}
	if i.Weight > 0 {
		n["weight"] = i.Weight
	}
	if len(i.Params) > 0 {
		n["labels"] = i.Params
	}
	switch {
	case i.Disabled:
		n["haproxy_server_options"] = "disabled"
	case i.Standby:
		n["haproxy_server_options"] = "backup"
	}
	data, err := json.Marshal(n)
	return i.ID, data, err
}

// decode reads an instance as HAProxy gets it from synapse. HAProxy sends nothing to a server with
// the weight 0, even if it has no other.
func (nerveServices) decode(name string, data []byte) (Instance, error) {
	if inName := nerveDataInName(name); json.Valid(inName) {
		data = inName
	}
	var n struct {
		Host    string  `json:"host"`
		Port    integer `json:"port"`
		Name    scalar  `json:"name"`
		Weight  scalar  `json:"weight"`
		Labels  scalars `json:"labels"`
		Options scalar  `json:"haproxy_server_options"`
	}
	if err := json.Unmarshal(data, &n); err != nil {
		return Instance{}, err
	}
	if n.Host == "" {
		return Instance{}, errNoHost
	}
	options := strings.Fields(string(n.Options))
	weightText := string(n.Weight)
	if at := slices.Index(options, "weight"); at >= 0 && at+1 < len(options) {
		weightText = cmp.Or(weightText, options[at+1])
	}
	weight, err := strconv.Atoi(weightText)
	isDrained := err == nil && weight == 0
	return Instance{
		ID:       name,
		Name:     string(n.Name),
		Address:  n.Host,
		Port:     int(n.Port),
		Weight:   weight,
		Disabled: isDrained || slices.Contains(options, "disabled"),
		Standby:  slices.Contains(options, "backup"),
		Params:   n.Labels,
	}, nil
}

// nerveDataInName returns the JSON in a name of the form base64_LENGTH_DATA_SEQUENCE, or nil. nerve
// writes such names with use_path_encoding.
func nerveDataInName(name string) []byte {
	rest, ok := strings.CutPrefix(name, "base64_")
	length, rest, _ := strings.Cut(rest, "_")
	n, err := strconv.Atoi(length)
	if !ok || err != nil || n < 0 || n > len(rest) {
		return nil
	}
	data, err := base64.URLEncoding.DecodeString(rest[:n])
	if err != nil {
		return nil
	}
	return data
}

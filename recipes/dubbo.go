package recipes

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"path"
	"strconv"
	"strings"
	"time"
)

// DubboTag is the parameter with which Dubbo reserves an instance for the requests that have the
// same tag; see [Service.PickMatching].
const DubboTag = "dubbo.tag"

// DubboServices is the layout of Dubbo's registry: BASE/INTERFACE/providers/URL. The service is the
// name of the Java interface. The escaped URL describes the instance.
var DubboServices RegistryLayout = dubboServices{}

type dubboServices struct{}

func (dubboServices) dir(base, service string) string {
	return path.Join(base, dubboDir(service), "providers")
}

// dubboDir returns the directory of an interface. Dubbo escapes the $ of a nested one.
func dubboDir(service string) string { return strings.ReplaceAll(service, "$", "%24") }

func (dubboServices) encode(i Instance) (string, []byte, error) {
	u := url.URL{Scheme: i.Protocol, Host: i.HostPort(), Path: "/" + i.Service}
	if u.Scheme == "" {
		u.Scheme = "dubbo"
	}
	q := url.Values{}
	for k, v := range i.Params {
		q.Set(k, v)
	}
	for k, v := range map[string]string{
		"interface":   i.Service,
		"side":        "provider",
		"category":    "providers",
		"timestamp":   strconv.FormatInt(i.Registered.UnixMilli(), 10),
		"instance.id": i.ID,
	} {
		if q.Get(k) == "" {
			q.Set(k, v)
		}
	}
	if i.Weight != 0 {
		q.Set("weight", strconv.Itoa(i.Weight))
	}
	if i.Standby {
		q.Set("weight", "0")
	}
	if i.Disabled {
		q.Set("enabled", "false")
	}
	u.RawQuery = plainQuery(q)
	return url.QueryEscape(u.String()), []byte(i.Address), nil
}

// plainQuery returns the query as Dubbo writes it: without its own escaping, because the whole URL
// is escaped. Only parameters that contain #, % or & stay escaped.
func plainQuery(q url.Values) string {
	escaped := q.Encode() // sorted
	var parts []string
	for _, part := range strings.Split(escaped, "&") {
		if plain, err := url.QueryUnescape(part); err == nil && !strings.ContainsAny(plain, "#%&") {
			part = plain
		}
		parts = append(parts, part)
	}
	return strings.Join(parts, "&")
}

func (dubboServices) decode(name string, _ []byte) (Instance, error) {
	i, err := parseDubboURL(name)
	if err != nil {
		return Instance{}, err
	}
	if i.Protocol == "empty" || cmp.Or(i.Params["category"], "providers") != "providers" {
		return Instance{}, errors.New("not the URL of a provider")
	}
	i.ID = cmp.Or(i.Params["instance.id"], name)
	if ms, err := strconv.ParseInt(i.Params["timestamp"], 10, 64); err == nil {
		i.Registered = time.UnixMilli(ms)
	}
	i.readDubboParams()
	return i, nil
}

// dubboRevision identifies the services that an application exports. It is "0" if there are none.
const dubboRevision = "dubbo.metadata.revision"

// readDubboApplication sets the fields that follow from the metadata of a Dubbo application.
func (i *Instance) readDubboApplication() {
	i.isApplication, i.Protocol = true, "dubbo"
	var endpoints []struct {
		Port     int    `json:"port"`
		Protocol string `json:"protocol"`
	}
	_ = json.Unmarshal([]byte(i.Params["dubbo.endpoints"]), &endpoints) // they are optional
	for _, e := range endpoints {
		if e.Port == i.Port && e.Protocol != "" {
			i.Protocol = e.Protocol
			break
		}
	}
	i.readDubboParams()
}

// readDubboParams sets the fields that follow from Dubbo's parameters.
func (i *Instance) readDubboParams() {
	weight, err := strconv.Atoi(i.Params["weight"])
	i.Weight, i.Standby = max(weight, 0), err == nil && weight <= 0
	i.Disabled = !javaBool(i.Params["enabled"], true) || javaBool(i.Params["disabled"], false) ||
		i.Params[dubboRevision] == "0" || i.switchedOff
}

// javaBool reads a boolean as Java does: every word but "true" is false.
func javaBool(s string, ifEmpty bool) bool {
	if s == "" {
		return ifEmpty
	}
	return strings.EqualFold(s, "true")
}

// parseDubboURL returns the protocol, address, port and parameters in the name of a node. Package
// url cannot read these URLs: their parts are not escaped, and IPv6 addresses have no brackets.
func parseDubboURL(name string) (Instance, error) {
	text, err := url.QueryUnescape(name)
	if err != nil {
		return Instance{}, err
	}
	text, query, _ := strings.Cut(text, "?")
	protocol, rest, _ := strings.Cut(text, "://")
	address, _, _ := strings.Cut(rest, "/")
	address = address[strings.LastIndexByte(address, '@')+1:]
	i := Instance{Protocol: protocol, Address: address, Params: parseDubboParams(query)}
	// After the last colon comes the port, unless the address ends with a zone or a bracket.
	n := strings.LastIndexByte(address, ':')
	if port := address[n+1:]; n >= 0 && !strings.ContainsAny(port, "%]") {
		i.Address = address[:n]
		if i.Port, err = strconv.Atoi(cmp.Or(port, "0")); err != nil {
			return Instance{}, fmt.Errorf("invalid port %q", port)
		}
	}
	i.Address = trimBrackets(i.Address)
	if protocol == "" || i.Address == "" {
		return Instance{}, errors.New("expected PROTOCOL://HOST")
	}
	return i, nil
}

// parseDubboParams reads the query of a URL. Before version 2.7, Dubbo writes the settings that
// all services of a provider share as default.KEY; they count where KEY is missing.
func parseDubboParams(query string) map[string]string {
	params := map[string]string{}
	for part := range strings.SplitSeq(query, "&") {
		key, value, _ := strings.Cut(part, "=")
		if strings.Contains(part, "%") { // see plainQuery; the rules of routers are escaped too
			key, value = unescapeIfValid(key), unescapeIfValid(value)
		}
		if key == "" {
			continue
		}
		if value != "" || params[key] == "" {
			params[key] = value
		}
		if plain, ok := strings.CutPrefix(key, "default."); ok && params[plain] == "" {
			params[plain] = value
		}
	}
	return params
}

func unescapeIfValid(s string) string {
	if plain, err := url.QueryUnescape(s); err == nil {
		return plain
	}
	return s
}

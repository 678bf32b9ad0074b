package recipes

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"net"
	"path"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

func joinHostPort(host string, port int) string {
	return net.JoinHostPort(host, strconv.Itoa(port))
}

// CuratorServices is the layout of Apache Curator's service discovery: BASE/SERVICE/ID, with the
// JSON of Curator's JsonInstanceSerializer. Spring Cloud Zookeeper uses it too, and so does Dubbo 3
// to register applications.
var CuratorServices RegistryLayout = curatorServices{}

type curatorServices struct{}

// curatorInstance is Curator's ServiceInstance.
type curatorInstance struct {
	Name         string          `json:"name"`
	ID           string          `json:"id"`
	Address      *string         `json:"address"`
	Port         *int            `json:"port"`
	SSLPort      *int            `json:"sslPort"`
	Payload      json.RawMessage `json:"payload"`
	Registration int64           `json:"registrationTimeUTC"` // milliseconds
	ServiceType  string          `json:"serviceType"`
	URISpec      json.RawMessage `json:"uriSpec"`
	// Enabled is written only if false, because older versions of Curator do not support it.
	Enabled *bool `json:"enabled,omitempty"`
}

func (curatorServices) dir(base, service string) string { return path.Join(base, service) }

func (curatorServices) encode(i Instance) (string, []byte, error) {
	payload, err := curatorPayload(i)
	if err != nil {
		return "", nil, err
	}
	c := curatorInstance{
		Name:         i.Service,
		ID:           i.ID,
		Address:      &i.Address,
		Payload:      payload,
		Registration: i.Registered.UnixMilli(),
		ServiceType:  "DYNAMIC",
	}
	if i.Port != 0 {
		c.Port = &i.Port
	}
	if i.SSLPort != 0 {
		c.SSLPort = &i.SSLPort
	}
	if i.Disabled {
		c.Enabled = new(bool)
	}
	data, err := json.Marshal(c)
	return i.ID, data, err
}

func (curatorServices) decode(name string, data []byte) (Instance, error) {
	var c struct {
		ID           scalar          `json:"id"`
		Address      string          `json:"address"`
		Port         integer         `json:"port"`
		SSLPort      integer         `json:"sslPort"`
		Payload      json.RawMessage `json:"payload"`
		Registration scalar          `json:"registrationTimeUTC"`
		Enabled      scalar          `json:"enabled"`
	}
	if err := json.Unmarshal(data, &c); err != nil {
		return Instance{}, err
	}
	i := Instance{
		ID:      cmp.Or(string(c.ID), name),
		Address: c.Address,
		Port:    int(c.Port),
		SSLPort: int(c.SSLPort),
	}
	ms, _ := strconv.ParseInt(string(c.Registration), 10, 64) // 0 if there is none
	i.Registered = time.UnixMilli(ms)
	if string(c.Payload) != "null" {
		i.Payload = c.Payload
	}
	i.switchedOff = strings.EqualFold(string(c.Enabled), "false")
	i.readPayload()
	i.Disabled = i.Disabled || i.switchedOff
	return i, nil
}

// readPayload reads what Spring Cloud and Dubbo put into the payload of Curator's JSON.
func (i *Instance) readPayload() {
	var p struct {
		Class    scalar  `json:"@class"`
		Weight   scalar  `json:"weight"`
		Metadata scalars `json:"metadata"`
	}
	if i.Payload == nil || json.Unmarshal(i.Payload, &p) != nil {
		return // the payload is not an object
	}
	i.Params = p.Metadata
	_, hasRevision := i.Params[dubboRevision]
	if strings.HasPrefix(string(p.Class), "org.apache.dubbo.") || (p.Class == "" && hasRevision) {
		i.readDubboApplication()
		return
	}
	status := i.Params["instance_status"]
	i.Disabled = strings.TrimSpace(status) != "" && !strings.EqualFold(status, "UP")
	i.Weight = atoi(string(p.Weight))
	if weight := atoi(i.Params["weight"]); i.Weight == 0 && weight > 0 {
		i.Weight, i.springWeight = weight, true
	}
}

// scalar is a JSON string, number or boolean as text. Other values are "".
type scalar string

func (s *scalar) UnmarshalJSON(data []byte) error {
	// Most values need no second decoder.
	isPlainString := data[0] == '"' && !bytes.Contains(data, []byte(`\`)) && utf8.Valid(data)
	isSmallInteger := len(data) < 16 && len(bytes.TrimLeft(data, "0123456789")) == 0
	if isPlainString || isSmallInteger {
		*s = scalar(bytes.Trim(data, `"`))
		return nil
	}
	var v any
	err := json.Unmarshal(data, &v)
	text, _ := formatScalar(v)
	*s = scalar(text)
	return err
}

// scalars has the strings, numbers and booleans of a JSON object. Other values are left out.
type scalars map[string]string

func (s *scalars) UnmarshalJSON(data []byte) error {
	var v any
	err := json.Unmarshal(data, &v)
	object, _ := v.(map[string]any)
	*s = scalars{}
	for key, value := range object {
		if text, ok := formatScalar(value); ok {
			(*s)[key] = text
		}
	}
	return err
}

// formatScalar returns a string, a number or a boolean as text. A number has no exponent.
func formatScalar(v any) (text string, ok bool) {
	switch v := v.(type) {
	case string:
		return v, true
	case float64:
		return strconv.FormatFloat(v, 'f', -1, 64), true
	case bool:
		return strconv.FormatBool(v), true
	}
	return "", false
}

// integer is a JSON number that may be in quotes. The frameworks accept both.
type integer int

func (n *integer) UnmarshalJSON(data []byte) error {
	var s scalar
	if err := s.UnmarshalJSON(data); err != nil || string(data) == "null" {
		return err
	}
	v, err := strconv.Atoi(strings.TrimSpace(string(s)))
	if err != nil {
		return fmt.Errorf("expected an integer, not %.40s", data)
	}
	*n = integer(v)
	return nil
}

// atoi returns the number before the decimal point, or 0 if s is not a number.
func atoi(s string) int {
	whole, _, _ := strings.Cut(s, ".")
	n, _ := strconv.Atoi(whole) // the largest int if it is too large
	return n
}

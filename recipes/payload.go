package recipes

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// checkStored fails unless clients would read the Weight and Params of i from an encoded node.
func checkStored(layout RegistryLayout, i Instance, name string, data []byte) error {
	if i.Weight == 0 && len(i.Params) == 0 {
		return nil
	}
	stored, err := layout.decode(name, data)
	if err != nil {
		return err
	}
	return findDropped(i, stored)
}

// findDropped returns an error if stored lacks the Weight or one of the Params of i.
func findDropped(i, stored Instance) error {
	if i.Weight < 0 || (i.Weight > 0 && stored.weight() != i.weight()) {
		return fmt.Errorf("this layout cannot store the weight %d for this instance", i.Weight)
	}
	// A discovered instance has these both as fields and as parameters. The fields take precedence.
	overridden := map[string]bool{"weight": i.Weight != 0 || i.Standby, "enabled": i.Disabled}
	for _, key := range slices.Sorted(maps.Keys(i.Params)) {
		value, ok := stored.Params[key]
		if !ok || (value != i.Params[key] && !overridden[key]) {
			return fmt.Errorf("this layout cannot store the parameter %s=%q", key, i.Params[key])
		}
	}
	return nil
}

// curatorPayload returns the Payload with the Weight and Params, where readPayload finds them.
func curatorPayload(i Instance) (json.RawMessage, error) {
	given := Instance{Payload: i.Payload}
	given.readPayload()
	if findDropped(i, given) == nil {
		return i.Payload, nil
	}
	var payload, metadata map[string]json.RawMessage
	if unmarshalObject(i.Payload, &payload) != nil ||
		unmarshalObject(payload["metadata"], &metadata) != nil {
		return nil, errors.New("to store Weight and Params, Payload and its \"metadata\" must be " +
			"JSON objects")
	}
	class := strings.Trim(string(payload["@class"]), `"`)
	hasMetadata := given.isApplication || strings.HasPrefix(class, "org.springframework.cloud.")
	if class != "" && !hasMetadata {
		return nil, fmt.Errorf("the class %s may have no fields for Weight and Params: put them "+
			"into Payload as \"weight\" and \"metadata\"", class)
	}
	for key, value := range i.Params {
		metadata[key], _ = json.Marshal(value) // never fails
	}
	switch weight := strconv.Itoa(i.Weight); {
	case i.Weight == 0:
	case hasMetadata: // Spring Cloud and Dubbo look only there
		metadata["weight"] = json.RawMessage(strconv.Quote(weight))
	default:
		payload["weight"] = json.RawMessage(weight)
	}
	if len(metadata) > 0 {
		payload["metadata"], _ = json.Marshal(metadata) // its values are valid
	}
	return json.Marshal(payload)
}

// unmarshalObject reads a JSON object. No data and null count as an empty one.
func unmarshalObject(data json.RawMessage, object *map[string]json.RawMessage) (err error) {
	if len(data) > 0 {
		err = json.Unmarshal(data, object)
	}
	if *object == nil {
		*object = map[string]json.RawMessage{}
	}
	return err
}

package proto

import (
	"reflect"
	"testing"
)

func TestRenewal(t *testing.T) {
	want := Renewal{Server: 3, ID: 1 << 40, Sessions: []Touch{{Session: 7, Timeout: 4000}}}
	data := want.Append(nil)
	if got, err := DecodeRenewal(data); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
	for _, n := range []int{0, 15, len(data) - 1} {
		if _, err := DecodeRenewal(data[:n]); err == nil {
			t.Errorf("%d bytes are accepted", n)
		}
	}
}

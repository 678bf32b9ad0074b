package gateway

import (
	"context"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestChangeWaitsForAPendingOne(t *testing.T) {
	pending := status.Error(codes.Unavailable, "zebu: another reconfiguration is in progress")
	uncertain := status.Error(codes.Unavailable, "etcdserver: leader changed")
	results := []error{pending, uncertain, nil}
	change := func(context.Context, int) (int, error) {
		err := results[0]
		results = results[1:]
		return 0, err
	}
	s := &clusterServer{&Server{Options: Options{RequestTimeout: time.Minute}}}
	if _, err := afterPendingChange(t.Context(), s, change, 0); err != uncertain {
		t.Errorf("%v: only a change that was refused may be repeated", err)
	}
}

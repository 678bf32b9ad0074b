package recipes

import (
	"errors"
	"io"
	"log"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"zebu/test/harness/must"
	"zebu/test/harness/tooltest"
)

func TestClientSaysWhyItCannotConnect(t *testing.T) {
	t.Parallel()
	assert.Same(t, log.Default(), client(t).logger)
	output := tooltest.NewTranscript()
	var isUp atomic.Bool
	dial := func(network, address string, timeout time.Duration) (net.Conn, error) {
		if isUp.Load() {
			return net.DialTimeout(network, address, timeout)
		}
		ours, theirs := net.Pipe() // like a TLS port, it closes the connection after the request
		go func() {
			_, _ = io.ReadFull(theirs, make([]byte, 1))
			theirs.Close()
		}()
		return ours, nil
	}
	c := must.Get(Connect([]string{server.Addr}, Options{Dial: dial, Logger: log.New(output, "", 0)}))(t)
	defer c.Close()
	output.Await(t, "recipes: no connection to ZooKeeper, retrying: "+server.Addr+" .* require TLS")
	isUp.Store(true)
	output.Await(t, "recipes: connected to "+server.Addr)
}

func TestOutageIsReportedOncePerMinuteAndServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var output strings.Builder
		var o outage
		logger := log.New(&output, "", 0)
		fail := func(rounds int) {
			for range rounds {
				o.onAttempt(logger, "a", errors.New("b is down"))
				o.onAttempt(logger, "b", errors.New("a is down"))
				time.Sleep(time.Second)
			}
			o.onResponse(logger)
		}
		fail(1)
		fail(1)
		assert.Empty(t, output.String(), "short outages")
		fail(90)
		assert.Equal(t, 2, strings.Count(output.String(), "a is down"))
		assert.Equal(t, 2, strings.Count(output.String(), "b is down"))
		assert.Equal(t, 1, strings.Count(output.String(), "connected to b"))
	})
}

func TestOutageNamesTheAddress(t *testing.T) {
	t.Parallel()
	output := tooltest.NewTranscript()
	dial := func(string, string, time.Duration) (net.Conn, error) { return nil, io.EOF }
	c := must.Get(Connect([]string{server.Addr}, Options{Dial: dial, Logger: log.New(output, "", 0)}))(t)
	defer c.Close()
	output.Await(t, "retrying: "+server.Addr+": EOF")
}

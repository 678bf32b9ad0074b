package main

import (
	"strings"
	"testing"
)

const stream = `{"Action":"start","Package":"p"}
{"Action":"run","Package":"p","Test":"TestGood"}
{"Action":"output","Package":"p","Test":"TestGood","Output":"=== RUN   TestGood\n"}
{"Action":"output","Package":"p","Test":"TestGood","Output":"chatter\n"}
{"Action":"pass","Package":"p","Test":"TestGood"}
{"Action":"output","Package":"p","Test":"TestBad","Output":"    x_test.go:7: wrong\n"}
{"Action":"output","Package":"p","Test":"TestBad","Output":"        a server's log\n"}
{"Action":"output","Package":"p","Test":"TestBad","Output":"--- FAIL: TestBad (0.00s)\n"}
{"Action":"fail","Package":"p","Test":"TestBad"}
{"Action":"output","Package":"p","Test":"TestGone","Output":"    x_test.go:9: no Java\n"}
{"Action":"output","Package":"p","Test":"TestGone","Output":"--- SKIP: TestGone (0.00s)\n"}
{"Action":"skip","Package":"p","Test":"TestGone"}
{"Action":"output","Package":"p","Test":"TestLong","Output":"    x_test.go:9: not in short mode: takes a minute\n"}
{"Action":"skip","Package":"p","Test":"TestLong"}
{"Action":"output","Package":"other","Test":"TestStuck","Output":"=== RUN   TestStuck\n"}
{"Action":"output","Package":"p","Test":"TestStuck","Output":"=== RUN   TestStuck\n"}
{"Action":"output","Package":"p","Test":"TestStuck","Output":"panic: test timed out\n"}
{"Action":"output","Package":"p","Output":"PASS\n"}
{"Action":"output","Package":"p","Output":"FAIL\tp\t0.1s\n"}
{"Action":"fail","Package":"p"}
not JSON
{"Action":"build-output","ImportPath":"q","Output":"q.go:1: syntax error\n"}
`

func TestReporter(t *testing.T) {
	var out strings.Builder
	r := newReporter(&out)
	if err := r.read(strings.NewReader(stream)); err != nil {
		t.Fatal(err)
	}
	r.printSummary()
	want := `    x_test.go:7: wrong
        a server's log
--- FAIL: TestBad (0.00s)
=== RUN   TestStuck
panic: test timed out
FAIL	p	0.1s
not JSON
q.go:1: syntax error

1 long tests were skipped: make test-all runs them.

*** LEFT OUT:
***   no Java
***       p TestGone

*** FAILED:
***   p TestBad
***       x_test.go:7: wrong
`
	if out.String() != want {
		t.Errorf("got\n%s\nwant\n%s", out.String(), want)
	}
}

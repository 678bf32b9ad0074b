package console

import (
	"errors"
	"fmt"
	"net/url"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/client"
	"zebu/internal/client/fourletter"
	"zebu/internal/monitor/journal"
	"zebu/proto"
	"zebu/test/harness/browser"
	"zebu/test/harness/must"
)

func providerPath(port int) string {
	return "/providers/" + url.QueryEscape(fmt.Sprintf(
		"dubbo://10.0.0.7:%d/Shop?interface=Shop&application=%s", port, markup))
}

// registerAndLeave creates a provider in a session of its own, and closes that after a snapshot.
func (f *fixture) registerAndLeave(port int) {
	zk := must.Get(client.New(client.Options{Servers: f.Server.Addr().String()}))(f.t)
	node := client.Create{Path: providerPath(port), ACL: client.OpenACL(), Mode: proto.Ephemeral}
	_, _, err := zk.Create(f.t.Context(), node)
	require.NoError(f.t, err)
	must.Get(f.Server.TakeSnapshot())(f.t)
	require.NoError(f.t, zk.Close(f.t.Context()))
}

func TestHistoryShowsChildren(t *testing.T) {
	f := start(t)
	f.create("/providers", "")
	f.registerAndLeave(1)
	f.create("/providers/a", "")
	f.set("/providers/a", "x")
	f.create("/providers/a/grandchild", "")
	var got []string
	for _, c := range result[historyAnswer](f, asOwner, "znode/history", named("/providers")).Children {
		got = append(got, fmt.Sprint(c.Type, " ", c.Path, " ", c.Cause))
	}
	assert.Equal(t, []string{
		"create " + providerPath(1) + " ",
		"delete " + providerPath(1) + " session closed",
		"create /providers/a ",
	}, got)

	for port := range pageSize {
		f.create(providerPath(port), "")
	}
	last := result[historyAnswer](f, asOwner, "znode/history", named("/providers"))
	assert.Len(t, last.Children, pageSize)
	earlier := object{"name": []byte("/providers"), "until": last.EarlierChildren}
	assert.Len(t, result[historyAnswer](f, asOwner, "znode/history", earlier).Children, len(got))
}

func (f *fixture) recordExpiry() {
	f.Server.Journal().Record(journal.Event{
		Kind:  journal.SessionExpired,
		Text:  "it loses 11 ephemeral nodes: " + journal.List([]string{providerPath(20880)}, 11),
		Paths: []string{providerPath(20880)},
		Facts: map[string]string{journal.DeletedFact: "11"},
	})
}

func TestSearchOfEvents(t *testing.T) {
	f := start(t)
	f.recordExpiry()
	f.want(asOwner, "events", object{"search": "10.0.0.7:20880"}, 200,
		"dubbo://10.0.0.7:20880", "!incomplete search")
	f.want(asOwner, "events", object{"search": "10.0.0.8"}, 200, "!dubbo", "incomplete search")
}

func findProviders(t *testing.T, chromium *browser.Browser) {
	f := start(t)
	f.create("/providers", "")
	for port := range 2*pageSize + 50 {
		f.create(providerPath(port), "")
	}
	f.registerAndLeave(20880)
	f.recordExpiry()
	b := f.open(chromium, "#znodes/"+url.PathEscape(providerPath(pageSize+100)), 1280)
	page := b.page
	const isVisible = `(e => e && e.textContent.includes(%q) && (r =>
		e.contains(document.elementFromPoint(r.x + 20, r.y + r.height / 2)))(e.getBoundingClientRect())
	)(document.querySelector(".list [aria-current]"))`
	b.await(fmt.Sprintf(isVisible, fmt.Sprint(":", pageSize+100)))

	b.navigate("znodes//providers")
	b.await(fmt.Sprintf(isVisible, "providers"))
	b.press("History")
	b.awaitText(".history", "session closed")
	b.awaitText(".history", "dubbo://10.0.0.7:20880 "+markup)
	f.create("/private", "", proto.ACL{Perms: proto.PermAll, ID: proto.ID{Scheme: "ip", ID: "192.0.2.1"}})
	require.NoError(t, errors.Join(page.Click("form input"), page.Type("10.0.0.7:449 "), page.Key("Enter")))
	b.awaitText(".list", "Incomplete search")
	b.awaitText(".list", "10.0.0.7:449")
	b.awaitText(".list", "not updating")
	b.press("Events")
	b.await(`document.querySelector("main").textContent.includes("dubbo://10.0.0.7:20880/Shop")`)
	assert.Empty(t, page.Problems())
}

func TestSearchOfZnodesCountsWhatItSkips(t *testing.T) {
	f := start(t)
	f.want(asOwner, "znode/search", object{"text": "x"}, 200, "!unsearched")
	f.create("/private", "x", proto.ACL{Perms: proto.PermAll, ID: proto.ID{Scheme: "ip", ID: "192.0.2.1"}})
	f.want(asOwner, "znode/search", object{"text": "x"}, 200, `"unsearched":1`)
}

func TestSearchMatchesWholeAddresses(t *testing.T) {
	f := start(t)
	f.create("/providers", "")
	f.create(providerPath(80), "")
	f.create(providerPath(8080), "")
	f.create("/same", `"10.0.0.7:80"`)
	f.create("/longer", "110.0.0.7:80")
	f.want(asOwner, "znode/search", object{"text": "10.0.0.7:80"}, 200,
		providerPath(80), "/same", "!8080", "!/longer")
}

func TestPollsAreOneClientInTraffic(t *testing.T) {
	f := start(t)
	for range 3 {
		must.Get(fourletter.Ask(t.Context(), client.DialPlain, f.Server.Addr().String(), "srvr"))(t)
	}
	var polls []string
	query := object{"order": "load", "past": true}
	for _, row := range get[trafficAnswer](f, asOwner, "traffic", query).Clients {
		if row.Op == "srvr" {
			polls = append(polls, row.Client)
		}
	}
	assert.Equal(t, []string{"127.0.0.1"}, polls)
}

package timeline

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"

	"zebu/cmd/zebu/internal/connect"
	"zebu/internal/monitor/journal"
	"zebu/proto"
	"zebu/storage/filenames"
)

// Source has the events of one server.
type Source struct {
	Name string
	Ask  func(context.Context, journal.Query) (journal.Answer, error)
}

// maxAnswer is more than the size of all events that a server keeps, in bytes.
const maxAnswer = 256 << 20

// Members returns a source for each member that [connect.Target.Find] has returned. If there may
// be further members, a last source fails with the reason.
func Members(t *connect.Target, members []connect.Member) (all []Source) {
	for _, m := range connect.SkipSilent(members) {
		ask := func(ctx context.Context, q journal.Query) (journal.Answer, error) {
			if url := m.AdminURL(); url != "" {
				return get(ctx, t, url, q)
			}
			if m.Etcd == "" {
				return journal.Answer{}, errors.New(m.NoAdmin)
			}
			a, err := get(ctx, t, m.Etcd, q)
			if errors.Is(err, errNoRoute) && m.Client != "" {
				err = errors.New(m.NoAdmin) // only 'zebu etcd' has the route there
			}
			return a, err
		}
		all = append(all, Source{m.Name(), ask})
	}
	if why := connect.WhyNoOthers(members); why != "" {
		fail := func(context.Context, journal.Query) (journal.Answer, error) {
			return journal.Answer{}, errors.New(why)
		}
		all = append(all, Source{"any other member", fail})
	}
	return all
}

var errNoRoute = errors.New("it records no events: it is Apache ZooKeeper or etcd")

func get(
	ctx context.Context, t *connect.Target, url string, q journal.Query,
) (a journal.Answer, err error) {
	ctx, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	resp, err := t.Get(ctx, url+journal.Path+"?"+q.Encode())
	if err != nil {
		return a, fmt.Errorf("%s: %s", url, connect.FailureReason(err, t.Timeout))
	}
	defer resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusOK:
	case http.StatusNotFound:
		return a, errNoRoute
	default:
		text, _ := io.ReadAll(io.LimitReader(resp.Body, 500))
		return a, fmt.Errorf("%s: %s: %s", url, resp.Status, strings.TrimSpace(string(text)))
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxAnswer)).Decode(&a); err != nil {
		return a, fmt.Errorf("%s: %s", url, connect.FailureReason(err, t.Timeout))
	}
	if a.Now.IsZero() {
		return a, errNoRoute
	}
	return a, nil
}

// Dir returns the source for a data directory. Its server may be running.
func Dir(dir string) Source {
	ask := func(_ context.Context, q journal.Query) (a journal.Answer, err error) {
		lastStart := journal.Query{Kinds: []journal.Kind{journal.Start}, Limit: 1}
		starts, err := readDir(dir, lastStart)
		if err != nil {
			return a, err
		}
		if len(starts) > 0 {
			id, _ := strconv.ParseInt(starts[0].Facts[journal.ServerFact], 10, 64)
			a.Server = proto.ServerID(id)
		}
		a.Events, err = readDir(dir, q)
		return a, err
	}
	return Source{dir, ask}
}

// readDir accepts a dataDir, its version-2, and the --data-dir of 'zebu etcd'.
func readDir(dir string, q journal.Query) (found []journal.Event, err error) {
	places := []string{dir, filenames.MemberDir(dir)}
	if filepath.Base(dir) == filenames.Version {
		places = append(places, filepath.Join(dir, ".."))
	}
	for _, place := range places {
		if found, err = journal.ReadFile(place, q); !errors.Is(err, fs.ErrNotExist) {
			return found, err
		}
	}
	return nil, errors.New("it has no file " + journal.FileName)
}

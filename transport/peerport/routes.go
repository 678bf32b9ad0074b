package peerport

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"

	"go.etcd.io/etcd/api/v3/version"

	"zebu/proto"
	"zebu/quorum"
)

// Tools read these paths on the peer URLs of etcd. Patroni finds the client URLs in that way.
const (
	membersPath = "/members"
	versionPath = "/version"
)

// listedMember is a member in the answer for membersPath.
type listedMember struct {
	ID         uint64   `json:"id"`
	PeerURLs   []string `json:"peerURLs"`
	IsLearner  bool     `json:"isLearner,omitempty"`
	Name       string   `json:"name,omitempty"`
	ClientURLs []string `json:"clientURLs,omitempty"`
}

// AskClientURLs asks a member for the client URLs of all members.
func AskClientURLs(
	ctx context.Context, t *TLS, a quorum.PeerAddr,
) (map[proto.ServerID][]string, error) {
	r := request{
		to:         proto.HostPort{Host: a.Host, Port: a.Quorum},
		path:       membersPath,
		wantStatus: http.StatusOK,
		dial:       dialTCP,
	}
	c, body, err := r.send(ctx, t)
	if err != nil {
		return nil, err
	}
	_ = c.Close()
	var list []listedMember
	err = json.Unmarshal(body, &list)
	urls := map[proto.ServerID][]string{}
	for _, m := range list {
		urls[proto.ServerID(m.ID)] = m.ClientURLs
	}
	return urls, err
}

// serveEtcdRoute answers a request for one of these paths.
func (p *Port) serveEtcdRoute(c net.Conn, r *http.Request, state State) {
	switch {
	case r.Method != http.MethodGet:
		respond(c, http.StatusMethodNotAllowed, "")
	case state.Describe == nil:
		respond(c, http.StatusServiceUnavailable, "")
	case r.URL.Path == versionPath:
		minor := version.Cluster(version.Version) + ".0"
		p.respondJSON(c, version.Versions{Server: version.Version, Cluster: minor, Storage: minor})
	default:
		var list []listedMember
		for i := range state.Members.Members {
			m := state.Describe(&state.Members.Members[i])
			list = append(list, listedMember{m.ID, m.PeerURLs, m.IsLearner, m.Name, m.ClientURLs})
		}
		p.respondJSON(c, list)
	}
}

func (p *Port) respondJSON(c net.Conn, value any) {
	body, _ := json.Marshal(value)
	response := http.Response{
		StatusCode:    http.StatusOK,
		ProtoMajor:    1,
		ProtoMinor:    1,
		Header:        http.Header{},
		Body:          io.NopCloser(bytes.NewReader(body)),
		ContentLength: int64(len(body)),
		Close:         true,
	}
	response.Header.Set("Content-Type", "application/json")
	response.Header.Set("X-Etcd-Cluster-ID", p.cluster())
	_ = response.Write(c) // the connection ends either way
}

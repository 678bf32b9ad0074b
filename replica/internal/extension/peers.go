package extension

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"zebu/proto"
)

// Peers records the extensions and settings that other servers have announced. It is kept across
// elections.
type Peers struct {
	own    proto.Extensions // the extensions of this server
	byID   map[proto.ServerID]Peer
	urls   map[proto.ServerID]string // where each server offers the etcd API
	Keeper KeeperServers             // which servers support Keeper's dialect
}

// Peer is what a server has reported in the first packet of its last link.
type Peer struct {
	Extensions   proto.Extensions
	MaxBuffer    int32       // its jute.maxbuffer in bytes, or 0 if it has not reported one
	Observer     bool        // the server connected as an observer
	CurrentEpoch proto.Epoch // its current epoch if it announced [proto.ExtHasData], or else 0
}

// NewPeers returns the Peers of a server with the given features, before any link is open.
func NewPeers(f Features) Peers {
	return Peers{
		own:  f.Extensions(),
		byID: map[proto.ServerID]Peer{},
		urls: map[proto.ServerID]string{},
	}
}

// Record stores the extensions and settings that server from announces in p. It ignores p unless
// that is the first packet of a link.
func (ps *Peers) Record(from proto.ServerID, p *proto.QuorumPacket) {
	if !p.Type.HasServerInfo() {
		return
	}
	peer := Peer{
		Extensions: proto.PacketExtensions(p),
		MaxBuffer:  proto.PacketMaxBuffer(p),
		Observer:   p.Type == proto.PacketObserverInfo,
	}
	if peer.Extensions&proto.ExtHasData != 0 {
		entered, _ := proto.DecodeInt32(p.Data[len(p.Data)-4:])
		peer.CurrentEpoch = proto.Epoch(entered)
	}
	ps.byID[from] = peer
	ps.Keeper.Record(from, ps.Has(from, proto.ExtKeeper))
}

// Own returns the extensions of this server.
func (ps *Peers) Own() proto.Extensions { return ps.own }

// Of returns what a server has announced, or the zero Peer if it has had no link with this one.
func (ps *Peers) Of(id proto.ServerID) Peer { return ps.byID[id] }

// Knows reports whether a server has had a link with this one.
func (ps *Peers) Knows(id proto.ServerID) bool {
	_, ok := ps.byID[id]
	return ok
}

// Has reports whether a server has announced all the extension bits in ext.
func (ps *Peers) Has(id proto.ServerID, ext proto.Extensions) bool {
	return ps.byID[id].Extensions&ext == ext
}

// BothHave reports whether both this server and server id have all the extension bits in ext.
func (ps *Peers) BothHave(id proto.ServerID, ext proto.Extensions) bool {
	return ps.own&ext == ext && ps.Has(id, ext)
}

// SetURL records where a server offers the etcd API. "" means that this is unknown.
func (ps *Peers) SetURL(id proto.ServerID, url string) { ps.urls[id] = url }

// URLs returns a copy of the known URLs.
func (ps *Peers) URLs() map[proto.ServerID]string {
	known := maps.Clone(ps.urls)
	maps.DeleteFunc(known, func(_ proto.ServerID, url string) bool { return url == "" })
	return known
}

// FormatURLs returns a line for each URL: the server's id, a space and the URL.
func FormatURLs(urls map[proto.ServerID]string) string {
	var b strings.Builder
	for _, id := range slices.Sorted(maps.Keys(urls)) {
		fmt.Fprintf(&b, "%d %s\n", id, urls[id])
	}
	return b.String()
}

// ParseURLs parses the result of [FormatURLs].
func ParseURLs(text string) map[proto.ServerID]string {
	all := map[proto.ServerID]string{}
	for line := range strings.Lines(text) {
		var id proto.ServerID
		var url string
		if _, err := fmt.Sscan(line, &id, &url); err == nil {
			all[id] = url
		}
	}
	return all
}

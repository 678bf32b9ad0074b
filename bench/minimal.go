package main

import (
	"context"
	"encoding/binary"
	"net"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"time"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"zebu/backend"
	"zebu/internal/sys/vfs"
	"zebu/mvcc"
)

const (
	minimalLogSize    = 16 << 20 // the log starts again at this offset
	minimalStorePause = 5 * time.Millisecond
)

// minimalServer does only what every put in zebu needs from gRPC, the disk and Badger. It has no
// index, revisions, watches or limits, and it cannot read. So it shows roughly how fast zebu could
// be if these took no time.
type minimalServer struct {
	pb.UnimplementedKVServer
	pb.UnimplementedMaintenanceServer
	toLog   chan minimalPut
	toStore chan []byte
}

type minimalPut struct {
	value   []byte
	durable chan struct{}
}

// Put answers when the value is in the log.
func (s *minimalServer) Put(_ context.Context, r *pb.PutRequest) (*pb.PutResponse, error) {
	p := minimalPut{r.Value, make(chan struct{})}
	s.toLog <- p
	<-p.durable
	return &pb.PutResponse{Header: &pb.ResponseHeader{}}, nil
}

// Range finds nothing. The benchmark calls it to see whether the server has started.
func (*minimalServer) Range(context.Context, *pb.RangeRequest) (*pb.RangeResponse, error) {
	return &pb.RangeResponse{Header: &pb.ResponseHeader{}}, nil
}

// Status reports that this server leads.
func (*minimalServer) Status(context.Context, *pb.StatusRequest) (*pb.StatusResponse, error) {
	return &pb.StatusResponse{Header: &pb.ResponseHeader{MemberId: 1}, Leader: 1}, nil
}

// writeLog writes all waiting values with one sync. It overwrites old ones, which is the fastest
// case for a file system.
func (s *minimalServer) writeLog(log vfs.File) error {
	var batch []minimalPut
	var buf []byte
	for offset := int64(0); ; offset = (offset + int64(len(buf))) % minimalLogSize {
		batch, buf = append(batch[:0], <-s.toLog), buf[:0]
		for len(s.toLog) > 0 {
			batch = append(batch, <-s.toLog)
		}
		for _, p := range batch {
			buf = append(buf, p.value...)
		}
		if _, err := log.WriteAt(buf, offset); err != nil {
			return err
		}
		if err := log.Sync(); err != nil {
			return err
		}
		for _, p := range batch {
			s.toStore <- p.value
			close(p.durable)
		}
	}
}

// writeBadger writes the values to Badger in batches, with ascending keys, as zebu does.
func (s *minimalServer) writeBadger(db *backend.Backend) error {
	for revision := int64(0); ; time.Sleep(minimalStorePause) {
		var batch mvcc.Batch
		for len(batch.Ops) == 0 || len(s.toStore) > 0 {
			revision++
			key := binary.BigEndian.AppendUint64([]byte{'k'}, uint64(revision))
			batch.Ops = append(batch.Ops, mvcc.Op{Key: key, Value: <-s.toStore})
		}
		batch.Meta.Revision = revision
		if err := db.Commit(&batch); err != nil {
			return err
		}
	}
}

// generatedCodec uses the generated code of etcd's messages, as zebu and etcd do.
type generatedCodec struct{}

func (generatedCodec) Name() string                    { return "proto" }
func (generatedCodec) Marshal(v any) ([]byte, error)   { return v.(mvcc.Message).Marshal() }
func (generatedCodec) Unmarshal(b []byte, v any) error { return v.(mvcc.Message).Unmarshal(b) }

// serveMinimal serves until ctx ends or an error occurs. The process must then exit.
func serveMinimal(ctx context.Context, addr, dir string) error {
	db, err := backend.Open(dir, nil)
	if err != nil {
		return err
	}
	log, err := vfs.OS.Create(filepath.Join(dir, "log"))
	if err != nil {
		return err
	}
	if _, err := log.Write(make([]byte, minimalLogSize)); err != nil {
		return err
	}
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	s := &minimalServer{toLog: make(chan minimalPut, 1<<10), toStore: make(chan []byte, 1<<14)}
	server := grpc.NewServer(grpc.ForceServerCodec(generatedCodec{}), grpc.NumStreamWorkers(128),
		grpc.StaticStreamWindowSize(1<<20), grpc.StaticConnWindowSize(4<<20))
	pb.RegisterKVServer(server, s)
	pb.RegisterMaintenanceServer(server, s)
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return s.writeLog(log) })
	g.Go(func() error { return s.writeBadger(db) })
	g.Go(func() error { return server.Serve(listener) })
	<-ctx.Done()
	return context.Cause(ctx)
}

func minimalCommand() *cobra.Command {
	return &cobra.Command{
		Use:    "minimal ADDRESS DIRECTORY",
		Short:  "Log and store etcd puts, for comparison with zebu",
		Hidden: true,
		Args:   cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			// The settings of main are for the generator.
			runtime.SetDefaultGOMAXPROCS()
			debug.SetGCPercent(100)
			return serveMinimal(cmd.Context(), args[0], args[1])
		},
	}
}

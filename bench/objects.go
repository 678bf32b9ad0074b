package main

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// The objects of a large Kubernetes store, and the loads on them.
const (
	objectPrefix = "/registry/pods/"
	objectSize   = 1500
	namespaces   = 2000
	putsInTxn    = 100

	objectUpdates = 100_000
	objectGets    = 50_000
	objectPages   = 200
)

func namespaceOf(object int) string {
	return fmt.Sprintf("%sns-%04d/", objectPrefix, object%namespaces)
}

func objectKey(object int) string {
	return fmt.Sprintf("%spod-%08d", namespaceOf(object), object)
}

// objectValue returns new random text, so that no server gains from equal values.
func objectValue() string {
	var random [objectSize * 3 / 4]byte
	var word uint64
	for i := range random {
		if i%8 == 0 {
			word = rand.Uint64()
		}
		random[i] = byte(word >> (i % 8 * 8))
	}
	return base64.StdEncoding.EncodeToString(random[:])
}

// inParallel makes the calls 0 to n-1 with a number of clients. A client stops at its first error.
func (s *store) inParallel(n, clients int, call func(c *clientv3.Client, i int) error) error {
	var next counter
	var running sync.WaitGroup
	errs := make([]error, clients)
	for client := range clients {
		running.Go(func() {
			for i := int(next.take()); i < n && errs[client] == nil; i = int(next.take()) {
				errs[client] = call(s.conns[client%len(s.conns)], i)
			}
		})
	}
	running.Wait()
	return errors.Join(errs...)
}

func (s *store) fill(ctx context.Context) error {
	return s.inParallel(s.objects/putsInTxn, 16, func(c *clientv3.Client, txn int) error {
		puts := make([]clientv3.Op, putsInTxn)
		for i := range puts {
			puts[i] = clientv3.OpPut(objectKey(txn*putsInTxn+i), objectValue())
		}
		_, err := c.Txn(ctx).Then(puts...).Commit()
		return err
	})
}

func (s *store) update(ctx context.Context) error {
	return s.inParallel(objectUpdates, 100, func(c *clientv3.Client, _ int) error {
		key := objectKey(rand.IntN(s.objects))
		exists := clientv3.Compare(clientv3.ModRevision(key), ">", 0)
		resp, err := c.Txn(ctx).If(exists).Then(clientv3.OpPut(key, objectValue())).Commit()
		if err == nil && !resp.Succeeded {
			err = fmt.Errorf("%s is missing", key)
		}
		return err
	})
}

func (s *store) get(ctx context.Context) error {
	return s.inParallel(objectGets, 50, func(c *clientv3.Client, _ int) error {
		return expectKeys(ctx, c, 1, objectKey(rand.IntN(s.objects)))
	})
}

// readPages reads pages that begin in different namespaces, so that no cache has their values.
func (s *store) readPages(ctx context.Context) error {
	const pageSize = 500
	// In a small store, a page needs several namespaces.
	width := (pageSize*namespaces + s.objects - 1) / s.objects
	return s.inParallel(objectPages, 4, func(c *clientv3.Client, page int) error {
		first := page * 7 % (namespaces - width)
		end := clientv3.WithRange(namespaceOf(first + width))
		return expectKeys(ctx, c, pageSize, namespaceOf(first), end, clientv3.WithLimit(pageSize))
	})
}

func (s *store) listKeys(ctx context.Context) error {
	return expectKeys(ctx, s.conns[0], s.objects, objectPrefix,
		clientv3.WithPrefix(), clientv3.WithKeysOnly())
}

func expectKeys(
	ctx context.Context, c *clientv3.Client, want int, key string, options ...clientv3.OpOption,
) error {
	resp, err := c.Get(ctx, key, options...)
	if err == nil && len(resp.Kvs) != want {
		err = fmt.Errorf("range from %s: %d keys, expected %d", key, len(resp.Kvs), want)
	}
	return err
}

func (s *store) revision(ctx context.Context) (int64, error) {
	resp, err := s.conns[0].Get(ctx, objectKey(0))
	if err != nil {
		return 0, err
	}
	return resp.Header.Revision, nil
}

// compact removes the whole history.
func (s *store) compact(ctx context.Context) error {
	revision, err := s.revision(ctx)
	if err == nil {
		_, err = s.conns[0].Compact(ctx, revision, clientv3.WithCompactPhysical())
	}
	return err
}

// writeDuring runs task while another client updates objects, one at a time. It returns how long
// the slowest update took.
func (s *store) writeDuring(ctx context.Context, task func() error) (time.Duration, error) {
	done := make(chan error, 1)
	go func() { done <- task() }()
	var slowest time.Duration
	for {
		begin := time.Now()
		key := objectKey(rand.IntN(s.objects))
		if _, err := s.conns[1].Put(ctx, key, objectValue()); err != nil {
			return 0, errors.Join(err, <-done)
		}
		slowest = max(slowest, time.Since(begin))
		select {
		case err := <-done:
			return slowest, err
		case <-time.After(2 * time.Millisecond):
		}
	}
}

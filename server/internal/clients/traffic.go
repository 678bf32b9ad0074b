package clients

import (
	"zebu/internal/monitor/journal"
	"zebu/internal/monitor/traffic"
	"zebu/proto"
	"zebu/replica"
)

// This file describes requests and watch events to the server's [traffic.Recorder]. A request is
// decoded only if it is sampled. Reads count when they are answered, because their size is that of
// the reply. Writes count when they go to the loop.

// Traffic returns the sample of the server's traffic.
func (s *Set) Traffic() *traffic.Recorder { return &s.report.Traffic }

// sampleRead counts a read that the reader has answered with size bytes. The caller holds c.mu.
func (c *conn) sampleRead(req *replica.Request, size int) {
	size += len(req.Body)
	n := uint64(c.total.sent) + uint64(c.opened.Nanosecond())
	if s, ok := c.set.report.Traffic.SampleNth(traffic.ZnodeReads, size, n); ok {
		c.addRequest(s, opName(req.Op), targetOf(req), size)
	}
}

// sampleBatch counts the writes that go to the loop, and keeps the paths of the reads.
func (c *conn) sampleBatch() {
	for i := range c.batch.items {
		req := &c.batch.items[i].Request
		if !replica.IsWrite(req.Op) {
			target := targetOf(req)
			c.mu.Lock()
			c.queuedPaths.push(target.Name)
			c.mu.Unlock()
		} else if s, ok := c.set.report.Traffic.Sample(traffic.ZnodeWrites, len(req.Body)); ok {
			c.addRequest(s, opName(req.Op), targetOf(req), len(req.Body))
		}
	}
}

// sampleReply counts the reply of the loop to a read or a handshake. The caller holds the state
// lock and c.mu.
func (c *conn) sampleReply(op proto.OpCode, size int) {
	var path []byte
	switch {
	case op == proto.OpCreateSession:
	case replica.IsWrite(op):
		return
	default:
		path = c.queuedPaths.pop()
	}
	if s, ok := c.set.report.Traffic.Sample(traffic.ZnodeReads, size); ok {
		c.addRequest(s, opName(op), traffic.Target{Name: string(path)}, size)
	}
}

// sampleOther counts a request without a path that the reader answers itself.
func (c *conn) sampleOther(op string, size int) {
	if s, ok := c.set.report.Traffic.Sample(traffic.ZnodeReads, size); ok {
		c.addRequest(s, op, traffic.Target{}, size)
	}
}

func (c *conn) addRequest(s traffic.Sample, op string, target traffic.Target, size int) {
	c.set.report.Traffic.Add(s, traffic.Flow{
		Client: c.trafficClient(),
		Op:     op,
		Target: target,
		Amount: traffic.Amount{Requests: 1, Bytes: float64(size)},
	})
}

// opNames saves the lookup in a map. Under a light load, that was a third of the time of a sample.
var opNames = func() (names [proto.OpMultiRead + 1]string) {
	for op := range names {
		names[op] = proto.OpCode(op).String()
	}
	return names
}()

func opName(op proto.OpCode) string {
	if op >= 0 && int(op) < len(opNames) {
		return opNames[op]
	}
	return op.String()
}

// sampleEvents counts the frames of watch events. The caller holds the state lock.
func (c *conn) sampleEvents(frames []byte) {
	for len(frames) > 0 {
		size := firstFrameSize(frames)
		if s, ok := c.set.report.Traffic.Sample(traffic.Events, size); ok {
			c.addEventSample(s, frames[:size])
		}
		frames = frames[size:]
	}
}

func (c *conn) addEventSample(s traffic.Sample, frame []byte) {
	var header proto.ReplyHeader
	var event proto.WatcherEvent
	d := proto.NewDecoder(frame)
	d.Int32() // length
	header.Decode(&d)
	event.Decode(&d)
	c.set.report.Traffic.Add(s, traffic.Flow{
		Client: c.trafficClient(),
		Op:     traffic.WatchEvent,
		Target: traffic.Target{Name: event.Path},
		Amount: traffic.Amount{Events: 1, Bytes: float64(len(frame))},
	})
}

// trafficClient describes the client by its first identity other than its address. The caller is
// the reader, or holds the state lock for writing.
func (c *conn) trafficClient() traffic.Client {
	client := traffic.Client{
		API:     traffic.ZooKeeper,
		Address: c.remote.Addr(),
		Port:    c.remote.Port(),
		Session: int64(c.rc.Session),
	}
	for _, id := range c.rc.IDs {
		if id.Scheme != "ip" && id.Scheme != "super" {
			name := journal.UserName(id, c.rc.IDs)
			client.Identity = id.Scheme + ":" + name[:min(len(name), maxQueuedPath)]
			break
		}
	}
	return client
}

// maxQueuedPath is more than the recorder keeps of a name.
const maxQueuedPath = 255

// pathQueue has the paths of the reads that wait in the loop, oldest first. It has at most
// maxQueuedReads elements, and reuses its memory.
type pathQueue struct {
	buf  []byte // each path follows its length
	next int
}

func (q *pathQueue) push(path string) {
	if q.next > len(q.buf)/2 {
		q.buf, q.next = q.buf[:copy(q.buf, q.buf[q.next:])], 0
	}
	path = path[:min(len(path), maxQueuedPath)]
	q.buf = append(append(q.buf, byte(len(path))), path...)
}

// pop returns the oldest path. It is valid until the next push.
func (q *pathQueue) pop() []byte {
	if q.next == len(q.buf) {
		return nil
	}
	start := q.next + 1
	q.next = start + int(q.buf[q.next])
	return q.buf[start:q.next]
}

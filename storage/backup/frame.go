package backup

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"zebu/internal/text/terminal"
)

// The kinds of frames.
const (
	kindZnodes   = 'z'
	kindEtcd     = 'e'
	kindTxn      = 't'
	kindLogged   = 'l' // a zxid (8 bytes) and an etcd record
	kindPosition = 'p' // JSON
	kindError    = '!' // the text of an error that is not in errorKinds
)

// errorKinds are the kinds of frames for errors that the receiver distinguishes.
var errorKinds = map[byte]error{'D': ErrDenied, 'B': ErrBusy, 'L': ErrNoLog}

const (
	frameHeaderSize   = 1 + 4
	frameChecksumSize = 4
	maxFrame          = 1 << 30
	bufferSize        = 64 << 10
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Writer writes frames.
type Writer struct {
	w    *bufio.Writer
	size int64
	sum  uint32
}

// NewWriter returns a Writer. It buffers frames until a position or an error follows.
func NewWriter(w io.Writer) *Writer { return &Writer{w: bufio.NewWriterSize(w, bufferSize)} }

func (w *Writer) frame(kind byte, data []byte) error {
	if len(data) > maxFrame {
		return fmt.Errorf("a record of %d bytes is too large for a backup", len(data))
	}
	head := binary.BigEndian.AppendUint32(append(w.w.AvailableBuffer(), kind), uint32(len(data)))
	w.sum = crc32.Update(crc32.Update(w.sum, castagnoli, head), castagnoli, data)
	w.size += int64(frameHeaderSize + len(data) + frameChecksumSize)
	_, _ = w.w.Write(head) // the last Write returns the first error
	_, _ = w.w.Write(data)
	_, err := w.w.Write(binary.BigEndian.AppendUint32(w.w.AvailableBuffer(), w.sum))
	return err
}

// Znodes returns the writer for the body of a snapshot. It fails when ctx has ended.
func (w *Writer) Znodes(ctx context.Context) io.Writer { return partWriter{ctx, w, kindZnodes} }

// Etcd returns the writer for an image of the key space. It fails when ctx has ended.
func (w *Writer) Etcd(ctx context.Context) io.Writer { return partWriter{ctx, w, kindEtcd} }

type partWriter struct {
	ctx  context.Context
	w    *Writer
	kind byte
}

func (p partWriter) Write(b []byte) (int, error) {
	if err := context.Cause(p.ctx); err != nil {
		return 0, err
	}
	if err := p.w.frame(p.kind, b); err != nil {
		return 0, err
	}
	return len(b), nil
}

// Txn writes a transaction.
func (w *Writer) Txn(txn []byte) error { return w.frame(kindTxn, txn) }

// Position writes the position that the previous frames lead to.
func (w *Writer) Position(p *Position) error {
	data, err := json.Marshal(p)
	if err != nil {
		return err
	}
	return cmp.Or(w.frame(kindPosition, data), w.w.Flush())
}

// Fail ends the stream with an error.
func (w *Writer) Fail(cause error) error {
	kind := byte(kindError)
	for k, known := range errorKinds {
		if errors.Is(cause, known) {
			kind = k
		}
	}
	return cmp.Or(w.frame(kind, []byte(cause.Error())), w.w.Flush())
}

// serverError is an error that a server has sent.
type serverError struct {
	text string
	kind error // may be nil
}

func (e *serverError) Error() string { return e.text }
func (e *serverError) Unwrap() error { return e.kind }

type frameReader struct {
	r   *bufio.Reader
	sum uint32
	buf bytes.Buffer // grows as the data arrives, because a length may be wrong
}

func newFrameReader(r io.Reader) *frameReader {
	return &frameReader{r: bufio.NewReaderSize(r, bufferSize)}
}

// next returns the next frame. data is valid until the next call. Callers know which frame is the
// last one, so the end of the stream is always io.ErrUnexpectedEOF.
func (r *frameReader) next() (kind byte, data []byte, err error) {
	r.buf.Reset()
	if err := r.fill(frameHeaderSize); err != nil {
		return 0, nil, err
	}
	size := binary.BigEndian.Uint32(r.buf.Bytes()[1:])
	if size > maxFrame {
		return 0, nil, fmt.Errorf("a record has the invalid length %d", size)
	}
	if err := r.fill(int64(size) + frameChecksumSize); err != nil {
		return 0, nil, err
	}
	frame := r.buf.Next(frameHeaderSize + int(size))
	r.sum = crc32.Update(r.sum, castagnoli, frame)
	if r.sum != binary.BigEndian.Uint32(r.buf.Bytes()) {
		return 0, nil, errors.New("a record has a wrong checksum")
	}
	kind, data = frame[0], frame[frameHeaderSize:]
	if known := errorKinds[kind]; known != nil || kind == kindError {
		return 0, nil, &serverError{terminal.Line(string(data)), known}
	}
	return kind, data, nil
}

func (r *frameReader) fill(n int64) error {
	_, err := io.CopyN(&r.buf, r.r, n)
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

// readUntilPosition passes frames to f until it reads a position, which it returns.
func (r *frameReader) readUntilPosition(
	f func(kind byte, data []byte) error,
) (p Position, err error) {
	for {
		kind, data, err := r.next()
		if err != nil {
			return p, err
		}
		if kind == kindPosition {
			err := json.Unmarshal(data, &p)
			return p, err
		}
		if err := f(kind, data); err != nil {
			return p, err
		}
	}
}

func unexpectedFrame(kind byte, _ []byte) error {
	return fmt.Errorf("unexpected record of kind %q", kind)
}

package storage

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/golang/snappy"
)

// Compression methods of snapshots (snapshot.compression.method). They are also the extensions of
// the files.
const (
	CompressNone   = ""
	CompressGzip   = "gz"
	CompressSnappy = "snappy"
)

func validCompression(c string) bool {
	return c == CompressNone || c == CompressGzip || c == CompressSnappy
}

// compressWriter returns a writer that compresses to w. Closing it ends the compressed stream but
// does not close w.
func compressWriter(w io.Writer, compression string) (io.WriteCloser, error) {
	switch compression {
	case CompressNone:
		return nopCloser{w}, nil
	case CompressGzip:
		return gzip.NewWriterLevel(w, gzip.BestSpeed)
	case CompressSnappy:
		return newXerialWriter(w)
	}
	return nil, fmt.Errorf("unknown snapshot compression %q", compression)
}

// decompressReader returns a reader that decompresses r.
func decompressReader(r io.Reader, compression string) (io.Reader, error) {
	switch compression {
	case CompressNone:
		return r, nil
	case CompressGzip:
		return gzip.NewReader(bufio.NewReaderSize(r, 256<<10))
	case CompressSnappy:
		return newXerialReader(bufio.NewReaderSize(r, 256<<10))
	}
	return nil, fmt.Errorf("unknown snapshot compression %q", compression)
}

type nopCloser struct{ io.Writer }

func (nopCloser) Close() error { return nil }

// The format of snappy-java (xerial) consists of a header and blocks of compressed data. Each block
// begins with its length.
var xerialHeader = []byte{0x82, 'S', 'N', 'A', 'P', 'P', 'Y', 0, 0, 0, 0, 1, 0, 0, 0, 1}

const (
	xerialMagic    = 8        // bytes of the header that never change; two version numbers follow
	xerialBlock    = 32 << 10 // uncompressed size of a block
	xerialMaxBlock = 64 << 20 // largest block that a reader accepts
)

type xerialWriter struct {
	w   io.Writer
	in  []byte
	out []byte
}

func newXerialWriter(w io.Writer) (*xerialWriter, error) {
	_, err := w.Write(xerialHeader)
	return &xerialWriter{w: w, in: make([]byte, 0, xerialBlock)}, err
}

func (x *xerialWriter) Write(p []byte) (n int, err error) {
	for n < len(p) {
		m := min(len(p)-n, xerialBlock-len(x.in))
		x.in = append(x.in, p[n:n+m]...)
		n += m
		if len(x.in) == xerialBlock {
			if err := x.flush(); err != nil {
				return n, err
			}
		}
	}
	return n, nil
}

func (x *xerialWriter) flush() error {
	if len(x.in) == 0 {
		return nil
	}
	if x.out == nil {
		x.out = make([]byte, 4+snappy.MaxEncodedLen(xerialBlock))
	}
	block := snappy.Encode(x.out[4:], x.in)
	binary.BigEndian.PutUint32(x.out, uint32(len(block)))
	x.in = x.in[:0]
	_, err := x.w.Write(x.out[:4+len(block)])
	return err
}

func (x *xerialWriter) Close() error { return x.flush() }

type xerialReader struct {
	r     io.Reader
	block []byte // compressed
	out   []byte // decompressed; out[at:] has not been returned yet
	at    int
}

func newXerialReader(r io.Reader) (*xerialReader, error) {
	var head [16]byte
	_, err := io.ReadFull(r, head[:])
	if err != nil {
		return nil, fmt.Errorf("snappy: missing stream header: %w", err)
	}
	if !bytes.Equal(head[:xerialMagic], xerialHeader[:xerialMagic]) {
		return nil, errors.New("snappy: missing stream header")
	}
	return &xerialReader{r: r}, nil
}

func (x *xerialReader) Read(p []byte) (int, error) {
	for x.at == len(x.out) {
		if err := x.next(); err != nil {
			return 0, err
		}
	}
	n := copy(p, x.out[x.at:])
	x.at += n
	return n, nil
}

func (x *xerialReader) next() error {
	var head [4]byte
	if _, err := io.ReadFull(x.r, head[:]); err != nil {
		return err // io.EOF between two blocks is the end of the stream
	}
	n := binary.BigEndian.Uint32(head[:])
	if n > xerialMaxBlock {
		return fmt.Errorf("snappy: a block of %d bytes is too large", n)
	}
	var err error
	if x.block, err = readFull(x.r, x.block[:0], int(n)); err != nil {
		return err
	}
	if size, err := snappy.DecodedLen(x.block); err != nil || size > xerialMaxBlock {
		return fmt.Errorf("snappy: block decompresses to %d bytes: %w", size, snappy.ErrCorrupt)
	}
	x.at = 0
	if x.out, err = snappy.Decode(x.out[:cap(x.out)], x.block); err != nil {
		x.out = nil
	}
	return err
}

// readFull appends n bytes from r to b. It allocates memory only as the bytes arrive, so that a
// wrong n does not allocate much.
func readFull(r io.Reader, b []byte, n int) ([]byte, error) {
	for n > 0 {
		m := min(n, max(len(b), 64<<10))
		at := len(b)
		b = append(b, make([]byte, m)...)
		if _, err := io.ReadFull(r, b[at:]); err != nil {
			if err == io.EOF {
				err = io.ErrUnexpectedEOF
			}
			return b[:at], err
		}
		n -= m
	}
	return b, nil
}

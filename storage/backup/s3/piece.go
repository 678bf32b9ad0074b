package s3

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"

	"filippo.io/age"

	"zebu/storage/backup"
)

const (
	format      = 1
	pieceSize   = 8 << 20
	maxOverhead = 256 << 10 // of the header, the checksum and the encryption
	ageMagic    = "age-encryption.org/"

	completeFile = "complete"
)

// piece names an object.
type piece struct {
	dir, file  string // dir is PREFIX/SERIES/BACKUP
	start, end int64
	time       int64 // of the manifest, or 0 if it has none
}

func (p piece) key() string {
	return fmt.Sprintf("%s/%s.%012d-%012d.%d", p.dir, p.file, p.start, p.end, p.time)
}

// name returns the key without the prefix, which changes if somebody moves the series.
func (p piece) name() string {
	return path.Join(path.Base(path.Dir(p.dir)), path.Base(p.dir), path.Base(p.key()))
}

// header is the first line of an object.
type header struct {
	Format   int              `json:"zebuUpload"`
	Name     string           `json:"name"`
	Manifest *backup.Manifest `json:"manifest,omitempty"`
}

// write uploads a piece of a file. m may be nil.
func (s *Store) write(
	ctx context.Context, p piece, m *backup.Manifest, file io.ReaderAt,
) (version string, err error) {
	size := p.end - p.start
	data := io.NewSectionReader(file, p.start, size)
	object, err := s.encode(header{format, p.name(), m}, data, size)
	if err == nil {
		version, err = s.bucket.put(ctx, p.key(), object)
	}
	if err != nil {
		return "", fmt.Errorf("upload %s: %w", s.url(p.key()), err)
	}
	return version, nil
}

func (s *Store) encode(h header, data io.Reader, size int64) (_ []byte, err error) {
	object := bytes.NewBuffer(make([]byte, 0, size+maxOverhead))
	var w io.Writer = object
	if len(s.recipients) > 0 {
		if w, err = age.Encrypt(object, s.recipients...); err != nil {
			return nil, err
		}
	}
	sum := sha256.New()
	summed := io.MultiWriter(w, sum)
	if err := json.NewEncoder(summed).Encode(h); err != nil {
		return nil, err
	}
	if _, err := io.CopyN(summed, data, size); err != nil {
		return nil, fmt.Errorf("read the local file: %w", err)
	}
	_, err = w.Write(sum.Sum(nil))
	if encrypted, ok := w.(io.Closer); ok {
		err = errors.Join(err, encrypted.Close())
	}
	return object.Bytes(), err
}

// unreadable is the error for an object that the store refuses to send, or that cannot be used.
type unreadable struct{ error }

func isUnreadable(err error) bool { return errors.As(err, new(unreadable)) }

// read downloads and checks a piece. It returns a manifest if the piece has a time.
func (s *Store) read(ctx context.Context, p piece) (*backup.Manifest, []byte, error) {
	object, err := s.bucket.get(ctx, p.key(), p.end-p.start+maxOverhead)
	if isRefused(err) {
		err = unreadable{err}
	}
	if err != nil {
		return nil, nil, fmt.Errorf("download %s: %w", s.url(p.key()), err)
	}
	m, data, err := s.decode(p, object)
	if err != nil {
		return nil, nil, unreadable{fmt.Errorf("%s: %w", s.url(p.key()), err)}
	}
	return m, data, nil
}

func (s *Store) decode(p piece, object []byte) (*backup.Manifest, []byte, error) {
	if bytes.HasPrefix(object, []byte(ageMagic)) {
		if len(s.identities) == 0 {
			return nil, nil, errors.New("it is encrypted: specify the private key with --identity")
		}
		r, err := age.Decrypt(bytes.NewReader(object), s.identities...)
		if err == nil {
			object, err = io.ReadAll(r)
		}
		if err != nil {
			return nil, nil, fmt.Errorf("it is corrupt, or encrypted for another key: %w", err)
		}
	}
	end := len(object) - sha256.Size
	if end < 0 || sha256.Sum256(object[:end]) != [sha256.Size]byte(object[end:]) {
		return nil, nil, fmt.Errorf("%w: the checksum is wrong", backup.ErrCorrupt)
	}
	line, data, _ := bytes.Cut(object[:end], []byte("\n"))
	var h header
	if err := json.Unmarshal(line, &h); err != nil || h.Format != format {
		return nil, nil, errors.New("it is not from zebu backup, or from a later version of zebu")
	}
	if h.Name != p.name() || int64(len(data)) != p.end-p.start ||
		(h.Manifest == nil) != (p.time == 0) {
		return nil, nil, fmt.Errorf("%w: the object has the content of another object",
			backup.ErrCorrupt)
	}
	return h.Manifest, data, nil
}

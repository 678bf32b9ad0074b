package textfile

import (
	"fmt"
	"io"
	"io/fs"
	"os"
)

// MaxSize is the largest size of a file with settings or credentials, in bytes. A larger one has
// been named by mistake, and may not fit into memory.
const MaxSize = 16 << 20

// TooLargeError reports that a file has more than Limit bytes.
type TooLargeError struct{ Limit int }

func (e *TooLargeError) Error() string {
	size := fmt.Sprintf("%d bytes", e.Limit)
	if e.Limit%(1<<20) == 0 {
		size = fmt.Sprintf("%d MiB", e.Limit>>20)
	}
	return "the file is larger than " + size + ", which is the limit for this file type"
}

// ReadBytes is [os.ReadFile] for a file of at most [MaxSize] bytes.
func ReadBytes(name string) ([]byte, error) {
	f, err := os.Open(name)
	if os.IsNotExist(err) && AsWritten(name) != name {
		err = fmt.Errorf(`%w; write characters that are not ASCII as \u escapes in properties `+
			"files, which are ISO-8859-1 as in ZooKeeper", err)
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return ReadAtMost(f, name, MaxSize)
}

// ReadAtMost reads r to its end, unless it has more than limit bytes. name is for the error.
func ReadAtMost(r io.Reader, name string, limit int) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, int64(limit)+1))
	if err != nil {
		return nil, err
	}
	if len(data) > limit {
		return nil, &fs.PathError{Op: "read", Path: name, Err: &TooLargeError{limit}}
	}
	return data, nil
}

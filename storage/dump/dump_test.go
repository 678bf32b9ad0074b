package dump

import (
	"context"
	"io"
	"strings"

	"zebu/internal/text/ui"

	"zebu/storage/timetravel"
)

const goldenDir = "../../storage/testdata/apache-3.9.5"

// printed returns what f prints, and its error.
func printed(f func(w io.Writer) error) (string, error) {
	var out strings.Builder
	err := f(&out)
	return out.String(), err
}

func dumpSnapshot(file string, f Format) (string, error) {
	return printed(func(w io.Writer) error { return Snapshot(w, file, f) })
}

func dumpLogs(file string, f Format) (string, error) {
	return printed(func(w io.Writer) error {
		return Logs(context.Background(), w, []string{file}, f, timetravel.Selection{})
	})
}

func verifySnapshots(files ...string) (string, error) {
	return printed(func(w io.Writer) error { return VerifySnapshots(ui.Results{W: w}, files) })
}

func verifyLogs(files ...string) (string, error) {
	return printed(func(w io.Writer) error { return VerifyLogs(ui.Results{W: w}, files) })
}

func stats(asJSON bool, files ...string) (string, error) {
	return printed(func(w io.Writer) error { return SnapshotStats(w, files, asJSON) })
}

func summary(file, path string, depth int) (string, error) {
	return printed(func(w io.Writer) error { return SnapshotSummary(ui.Results{W: w}, file, path, depth) })
}

func compare(left, right string, bytes int64, nodes int) (string, error) {
	return printed(func(w io.Writer) error { return CompareSnapshots(ui.Results{W: w}, left, right, bytes, nodes) })
}

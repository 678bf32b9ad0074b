package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"zebu/conf"
	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/storage"
	"zebu/storage/filenames"
	"zebu/storage/voting"
)

// OpenForStart opens the store of a starting server. It refuses directories that the configuration
// would continue without some acknowledged writes.
func OpenForStart(cfg *conf.Config, opt storage.Options, disk vfs.FS) (*storage.Store, error) {
	if err := checkLogVolume(cfg, opt, disk); err != nil {
		return nil, err
	}
	store, err := storage.Open(opt)
	if err != nil {
		return nil, err
	}
	voters, err := DroppedVoters(cfg, store)
	if err == nil && voters != "" {
		err = fmt.Errorf("this data belongs to an ensemble with the voters %s, but the "+
			"configuration has no other server. Restore the server lines; to shrink, see "+
			"docs/operations.md#shrinking-to-one-server. If the other servers are gone for "+
			"good, or this is a copy, run: %s", voters, AcceptLossCommand(cfg))
	}
	if err != nil {
		return nil, errors.Join(err, store.Close())
	}
	return store, nil
}

// DroppedVoters returns the voters that have last written a directory, if its server would serve
// alone without their consent. Otherwise it returns "".
func DroppedVoters(cfg *conf.Config, store *storage.Store) (string, error) {
	if cfg.Distributed() {
		// A configuration with a version was committed, and with a lineage, the election waits.
		lineage, err := voting.Lineage(store, 0)
		if !cfg.IsAlone() || cfg.Quorum.Config.Version != 0 || lineage != "" || err != nil {
			return "", nil //nolint:nilerr // the recovery reports a corrupt lineage
		}
	}
	return voting.OtherVoters(store)
}

// checkLogVolume handles snapshots that ZooKeeper may have continued, if their log directory does
// not exist. A server that cannot resync is refused. This must run before the store creates that
// directory, whose absence is the only evidence.
func checkLogVolume(cfg *conf.Config, opt storage.Options, disk vfs.FS) error {
	switch {
	case !lacksLogVolume(cfg, disk):
		return nil
	case canResync(cfg, disk):
		return storage.RecordLostLogs(opt)
	}
	return errors.New(logVolumeProblem(cfg) + ". If there are no logs, create that directory " +
		"for the server's user")
}

func lacksLogVolume(cfg *conf.Config, disk vfs.FS) bool {
	_, err := disk.ReadDir(filenames.Dir(cfg.DataLogDir))
	return cfg.DataLogDir != "" && errors.Is(err, fs.ErrNotExist) &&
		storage.MayHideLostLogs(disk, filenames.Dir(cfg.DataDir))
}

func logVolumeProblem(cfg *conf.Config) string {
	return fmt.Sprintf("dataDir has snapshots, but %s does not exist, so later writes would be "+
		"missing. Mount the volume of dataLogDir", filenames.Dir(cfg.DataLogDir))
}

// canResync reports whether other voters may have the history. They do not if this server has never
// been a member, as when an ensemble is seeded with a snapshot.
func canResync(cfg *conf.Config, disk vfs.FS) bool {
	_, err := disk.Stat(filepath.Join(filenames.Dir(cfg.DataDir), filenames.AcceptedEpoch))
	isOther := func(id proto.ServerID) bool { return id != cfg.Quorum.ServerID }
	return err == nil && slices.ContainsFunc(cfg.Quorum.Config.Voters().IDs(), isOther)
}

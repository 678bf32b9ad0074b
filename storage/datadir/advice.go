package datadir

import (
	"errors"
	"fmt"
	"path/filepath"

	"zebu/conf"
	"zebu/internal/text/terminal"
	"zebu/internal/text/ui"
	"zebu/storage/replicastore"
)

// This file has what a server tells its operator about its files, and the commands that lead out.

// UntilLeadersState says what a member with damaged files does.
const UntilLeadersState = "it does not vote until it has received a leader's state"

// TreeDiffers begins the problem that a member reports while its tree differs from another's.
// 'zebu status' then fails.
const TreeDiffers = "the znodes differ"

// DamageProblem describes a member whose logs or snapshots are damaged.
func DamageProblem(reason string) string {
	return "its history is corrupt, and " + UntilLeadersState + ": " + reason
}

// KeysProblem describes a member whose etcd keys cannot be used.
func KeysProblem(bad *replicastore.KeysError, lostVote bool) string {
	consequence := "it serves no keys until it has resynced from a leader"
	if lostVote {
		consequence = UntilLeadersState
	}
	return "its etcd keys cannot be used, and " + consequence + ": " + bad.Problem
}

// WaitAdvice says what to do if a member waits for a leader's state in vain.
func WaitAdvice(cfg *conf.Config) string {
	return "Nothing is lost if the other members elect a leader, so start them all. If they " +
		"cannot, 'zebu status' shows the server with the most data. Stop that server and recover " +
		"from its data. The recovery command for this server is: " + AcceptLossCommand(cfg)
}

// WithWayOut adds the command that leads out to an error with which a start has failed.
func WithWayOut(cfg *conf.Config, err error) error {
	switch {
	case errors.As(err, new(*replicastore.DamageError)),
		errors.As(err, new(*replicastore.KeysError)):
		return fmt.Errorf("%w. The server refuses to start, because it may have lost writes. Put "+
			"its files back, restore a backup, or accept the data loss: %s",
			err, AcceptLossCommand(cfg))
	case errors.As(err, new(*replicastore.EpochError)) && cfg.IsAlone():
		return fmt.Errorf("%w. To recover with its current data, run: %s",
			err, AcceptLossCommand(cfg))
	case errors.As(err, new(*replicastore.EpochError)):
		return fmt.Errorf("%w. If the other members have a leader, nothing is lost; run: %s. "+
			"If they cannot elect one, run this on each member that does not start: %s",
			err, RejoinCommand(cfg), AcceptLossCommand(cfg))
	}
	return err
}

// AcceptLossCommand returns the command that goes on with what the server of cfg has.
func AcceptLossCommand(cfg *conf.Config) string {
	return "zebu recover --accept-loss " + serverArguments(cfg)
}

// RejoinCommand returns the command that empties the member of cfg.
func RejoinCommand(cfg *conf.Config) string { return "zebu rejoin " + serverArguments(cfg) }

// PurgeCommand returns the command that purges the logs and snapshots of a server.
func PurgeCommand(cfg *conf.Config) string { return "zebu datadir purge " + directories(cfg) }

// PurgeKeptCommand returns the command that removes the files that a server has kept.
func PurgeKeptCommand(cfg *conf.Config) string {
	return "zebu datadir purge --kept " + directories(cfg)
}

// directories returns the arguments of a purge. They are directories, because not every server has
// a zoo.cfg.
func directories(cfg *conf.Config) string {
	if cfg.DataLogDir != "" && cfg.DataLogDir != cfg.DataDir {
		return pathWord(cfg.DataLogDir) + " " + pathWord(cfg.DataDir)
	}
	return pathWord(cfg.DataDir)
}

func pathWord(path string) string { return terminal.ShellWord(ui.AbsPath(path)) }

// serverArguments returns the arguments with which a command finds the files of a server.
func serverArguments(cfg *conf.Config) string {
	switch {
	case cfg.Etcd.Member:
		return "--data-dir " + pathWord(filepath.Dir(cfg.DataDir))
	case cfg.File == "": // the command opens no port, so any number will do
		return "2181 " + pathWord(cfg.DataDir)
	}
	return "--config " + pathWord(cfg.File)
}

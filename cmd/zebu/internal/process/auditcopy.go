package process

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/security/audit"
)

// auditCopyName is the name that ZooKeeper's logback.xml gives to the audit log.
const auditCopyName = "zookeeper_audit.log"

// keepAuditLines returns the logger for a server. The start scripts of ZooKeeper and Kafka empty
// the file with a server's output at each start. If the audit lines are in such a file, the logger
// also writes them into the directory that these scripts name for logs.
func keepAuditLines(log *zap.Logger, cfg *conf.Config, out *os.File) *zap.Logger {
	if !cfg.Audit || cfg.AuditFile.Path != "" || !isOverwritten(out) {
		return log
	}
	ofZooKeeper, _ := cfg.Property("zookeeper.log.dir")
	ofKafka, _ := cfg.Property("kafka.logs.dir")
	err := errors.New("zookeeper.log.dir is not set")
	if dir := cmp.Or(ofZooKeeper, ofKafka); dir != "" {
		o := audit.FileOptions{
			Path:    filepath.Join(dir, auditCopyName),
			MaxSize: int64(cfg.AuditFile.MaxKiB) << 10,
			Keep:    cfg.AuditFile.Keep,
		}
		var both *zap.Logger
		both, err = audit.WithCopy(log, o)
		if err == nil {
			log.Info("audit lines are also written to a file", zap.String("file", o.Path))
			return both
		}
	}
	log.Warn("the next startup may erase the audit lines in this file: append to it with >>, or "+
		"set zebu.audit.file", zap.NamedError("noCopy", err))
	return log
}

package daemon

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/conf/etcdflags"
	"zebu/internal/security/etcdauth"
	"zebu/internal/security/etcdtls"
	"zebu/internal/sys/exit"
	"zebu/server/configcheck"
	"zebu/server/etcdmember"
	"zebu/storage/etcddir"
	"zebu/storage/filenames"
	"zebu/transport/peerport"
)

// OpenEtcdMember prepares the data directory of a server that has etcd's flags. It checks the flags
// before it imports or creates any data. Its errors carry the code for [exit.Code].
func OpenEtcdMember(ctx context.Context, f *etcdflags.Flags, log *zap.Logger) (*EtcdMember, error) {
	f.Server.DataDir = filenames.MemberDir(f.DataDir)
	cutover, err := etcdmember.FindCutover(f)
	if err != nil {
		return nil, exit.With(exit.DataDir, err)
	}
	if err := checkNoOtherServer(f); cutover != nil && errors.Is(err, etcddir.ErrRunning) {
		cutover.EtcdRuns = etcdRuns(f)
	} else if err != nil {
		return nil, err
	}
	if err := createSelfSigned(f); err != nil {
		return nil, exit.With(exit.DataDir, err)
	}
	m := &EtcdMember{flags: f}
	keeper, err := m.checkFlags(log)
	if err != nil {
		return nil, configcheck.Invalid(err)
	}
	open := etcdmember.Open
	if cutover != nil {
		open, cutover.Users = cutover.Open, keeper
	}
	if m.data, err = open(ctx, f, m.tls, log); err != nil {
		return nil, exit.With(exit.DataDir, err)
	}
	m.port = peerport.New(m.data.ClusterID(), m.tls, log)
	for _, w := range f.Warnings {
		m.data.Config.Warn(w)
	}
	return m, nil
}

// Options returns the options that run this member. [Daemon.Run] then returns
// [etcdmember.ErrRemoved] when the member has been removed from its cluster.
func (m *EtcdMember) Options(log *zap.Logger, level *zap.AtomicLevel) Options {
	return Options{
		Config:   m.data.Config,
		Log:      log,
		Level:    level,
		PeerPort: m.port,
		member:   m,
	}
}

// checkFlags checks the values and files that the flags name, and loads the peer certificates.
func (m *EtcdMember) checkFlags(log *zap.Logger) (*etcdauth.Keeper, error) {
	f := m.flags
	cfg, err := conf.LoadEtcdMember(f.Server)
	if err != nil {
		return nil, err
	}
	keeper, err := newAuthKeeper(cfg, m, log)
	if err != nil {
		return nil, err
	}
	if err := configcheck.CheckEtcdTLS(cfg); err != nil || f.PeerTLS == nil {
		return keeper, f.Server.NameFlags(err)
	}
	f.PeerTLS.Policy.Protocol = cfg.Etcd.TLSPolicy.Protocol
	m.tls, err = peerport.NewTLS(*f.PeerTLS, log)
	return keeper, err
}

// createSelfSigned creates the certificates of --auto-tls and --peer-auto-tls, and adds them to f.
func createSelfSigned(f *etcdflags.Flags) (err error) {
	dir := filepath.Join(f.Server.DataDir, "fixtures")
	if f.AutoTLS {
		urls := slices.Concat(f.ListenClient, f.ListenHTTP, f.AdvertiseClient)
		cert, key, err := etcdtls.SelfSigned(filepath.Join(dir, "client"), urls, f.SelfSignedYears)
		if err != nil {
			return err
		}
		f.Server.Settings["etcd.certFile"] = conf.Setting{Value: cert}
		f.Server.Settings["etcd.keyFile"] = conf.Setting{Value: key}
		warnOldCertificate(f, cert)
	}
	if p := f.PeerTLS; p != nil && p.SelfSigned {
		dir = filepath.Join(dir, "peer")
		p.CertFile, p.KeyFile, err = etcdtls.SelfSigned(dir, f.AdvertisePeer, f.SelfSignedYears)
	}
	return err
}

// warnOldCertificate warns about the certificate that etcd has created, which clients may trust.
func warnOldCertificate(f *etcdflags.Flags, inUse string) {
	old := filepath.Join(f.DataDir, "fixtures", "client", "cert.pem")
	if _, err := os.Stat(old); err == nil {
		f.Warnings = append(f.Warnings, conf.Warning{
			Key:     "auto-tls",
			Message: "the certificate is " + inUse + ", not etcd's " + old,
		})
	}
}

package backups

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"zebu/conf"
	"zebu/internal/client"
	"zebu/internal/data/backup"
	"zebu/internal/tool/connect"
)

// Access has the flags that say how to connect to AdminServers.
type Access struct {
	Auth, EtcdUser string
	TLS            client.TLSFiles
}

// Client returns a client of the AdminServers. Each element of servers can be a comma-separated
// list.
func (a *Access) Client(servers []string) (_ *backup.Client, err error) {
	o := backup.ClientOptions{Servers: strings.Split(strings.Join(servers, ","), ",")}
	if o.Authorization, err = a.authorization(); err != nil {
		return nil, fmt.Errorf("--auth: %w", err)
	}
	if o.EtcdUser, err = connect.Secret(a.EtcdUser); err != nil {
		return nil, fmt.Errorf("--etcd-user: %w", err)
	}
	if a.EtcdUser != "" && !strings.Contains(o.EtcdUser, ":") {
		return nil, errors.New("--etcd-user: expected USER:PASSWORD")
	}
	if files := a.TLS; files.IsSet() {
		files.Flags = "--"
		dialer, err := files.Load(conf.ClientProperties(os.Getenv))
		if err != nil {
			return nil, err
		}
		o.DialTLS = dialer.DialContext
	}
	return backup.NewClient(o)
}

// authorization returns the value of the HTTP header Authorization.
func (a *Access) authorization() (string, error) {
	text, err := connect.Secret(a.Auth)
	scheme, credentials, _ := strings.Cut(text, ":")
	switch {
	case err != nil, text == "ip", text == "x509":
		return text, err
	case a.Auth == "" && a.TLS.Cert != "":
		return "x509", nil
	case a.Auth == "":
		return "ip", nil
	case scheme != "digest" || credentials == "" || strings.ContainsAny(credentials, " \r\n"):
		return "", errors.New("expected digest:USER:PASSWORD without spaces, ip or x509")
	}
	return scheme + " " + credentials, nil
}

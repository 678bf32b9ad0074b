package main

import (
	"errors"

	"github.com/spf13/cobra"

	"zebu/cmd/zebu/internal/provision"
)

func newConfigInitCommand() *cobra.Command {
	var output outputFlag
	var e provision.Ensemble
	cmd := &cobra.Command{
		Use:   "init HOST... --out DIR",
		Short: "Write the configuration and certificates of a secure ensemble",
		Long: `Create DIR with all that a new ensemble needs, and print the remaining steps. Each
HOST is the DNS name or IP address by which members and clients reach a server. Use
three or five. The settings suit the Linux package, and all ports require TLS and a
certificate of the new certificate authority (CA). The command contacts no host.

  HOST/        zoo.cfg, myid and the certificate of one server
  admin/       the administrator's certificate; tls.p12 is for the browser
  prometheus/  a certificate for scraping /metrics
  env          shell variables with which zebu's commands act as the administrator
  super.auth   the password of the user super, for --auth @FILE
  ca.crt       the CA's certificate
  ca.key       the CA's private key, for 'zebu config cert'. Keep it off the servers

Exit codes: 0 success, 1 DIR cannot be written, 2 DIR exists or a name is invalid.`,
		Example: "  zebu config init zk1 zk2 zk3 --out ensemble",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return usage(cmd, errors.New("expected the host names of the servers"))
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, hosts []string) error {
			if e.Dir == "" {
				return usage(cmd, errors.New("expected --out with the directory to create"))
			}
			e.Hosts = hosts
			if err := e.Init(); err != nil {
				return err
			}
			return output.results(cmd).Print(e, e.Steps())
		},
	}
	output.add(cmd, "text", "")
	cmd.Flags().StringVar(&e.Dir, "out", "", "create the directory `DIR`")
	cmd.Flags().BoolVar(&e.PlainClients, "plain-clients", false,
		"keep port 2181 in plain text, without authentication; TLS clients use 2281")
	return cmd
}

func newConfigCertCommand() *cobra.Command {
	var output outputFlag
	var dir string
	var host, admin bool
	var altNames []string
	cmd := &cobra.Command{
		Use:   "cert NAME --out DIR",
		Short: "Issue or renew the certificate of a team or a host",
		Long: `Write a certificate and a new private key to DIR/NAME, where DIR is the directory of
'zebu config init'. It is valid for a year. An earlier certificate for NAME stays
valid until it expires.

A team's identity in ACLs is x509:CN=NAME. Its certificate is valid only for a client,
and never as a member's or the administrator's. tls.p12 has the same certificate and
private key for Java and browsers, with the password in tls.p12.password.

A host keeps its other names when it is renewed, unless you give --alt-name again.
--alt-name '' drops them.

Exit codes: 0 success, 1 DIR cannot be written, 2 DIR has no CA or a name is invalid.`,
		Example: `  zebu config cert billing --out ensemble
  zebu config cert zk4 --host --alt-name zk.example.com --out ensemble
  zebu config cert admin --admin --out ensemble`,
		Args: maxArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			kind := provision.Team
			switch {
			case len(args) == 0:
				return usage(cmd, errors.New("expected the name of a team or a host"))
			case dir == "":
				return usage(cmd, errors.New("expected --out with the directory of 'zebu config init'"))
			case host && admin:
				return usage(cmd, errors.New("--host cannot be combined with --admin"))
			case host:
				kind = provision.Host
			case admin:
				kind = provision.Administrator
			}
			c, err := provision.Issue(dir, args[0], kind, altNames)
			if err != nil {
				return err
			}
			return output.results(cmd).Print(c, c.Steps())
		},
	}
	output.add(cmd, "text", "")
	cmd.Flags().StringVar(&dir, "out", "", "the ensemble's directory `DIR`")
	cmd.Flags().BoolVar(&host, "host", false, "NAME is the DNS name or IP address of a server")
	cmd.Flags().BoolVar(&admin, "admin", false, `renew "admin", which has all permissions`)
	cmd.Flags().StringSliceVar(&altNames, "alt-name", nil,
		"another DNS `NAME` or IP address of the host; repeatable")
	return cmd
}

package kerberos

import (
	"fmt"
	"slices"
	"strings"
)

// MemberService returns the service that a server of an ensemble asks a ticket for when it connects
// to the server host. name is the value of quorum.auth.kerberos.servicePrincipal. _HOST in it
// stands for the host in lower case.
func MemberService(name, host string) string {
	name, _, _ = strings.Cut(name, "@") // the realm follows from krb5.conf
	service, target, _ := strings.Cut(name, "/")
	if target == "_HOST" {
		target = strings.ToLower(host)
	}
	return service + "/" + target
}

// CheckMember returns an error if a client must not join an ensemble. Its principal must have the
// form service/host@REALM, with the realm of this server and the host of one of the servers.
func CheckMember(client, own Principal, hosts []string) error {
	switch {
	case client.Host == "":
		return fmt.Errorf("kerberos: %v is not a server of the ensemble: its principal has no "+
			"host", client)
	case client.Realm != own.Realm:
		return fmt.Errorf("kerberos: %v is not a server of the ensemble: the servers are in the "+
			"realm %s", client, own.Realm)
	case !slices.Contains(hosts, client.Host):
		return fmt.Errorf("kerberos: %v is not a server of the ensemble: the server lines have "+
			"the hosts %s; the principal must have one of them, in the same case",
			client, strings.Join(hosts, ", "))
	}
	return nil
}

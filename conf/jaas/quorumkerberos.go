package jaas

import (
	"fmt"
	"slices"

	"zebu/conf"
	"zebu/internal/security/kerberos"
)

// QuorumKerberos has the keys with which a server authenticates itself and the other servers.
type QuorumKerberos struct {
	Service   *kerberos.Service  // it comes from the section QuorumServer
	Principal kerberos.Principal // the principal of Service
	// Login is from the section QuorumLearner. It must be closed if it has got a ticket.
	Login   *kerberos.Login
	learner kerberos.Principal // the principal of Login
	// noKDC says that no KDC is configured for the realm of learner, or is empty.
	noKDC string
}

// quorumKerberos reads the keytabs for connections between servers. It does not connect to the KDC.
func quorumKerberos(c *conf.Config, file File) (*QuorumLogin, error) {
	serverName, learnerName := c.Quorum.SASLServerSection, c.Quorum.SASLLearnerSection
	serverModule, hasServer := file[serverName].Krb5()
	learnerModule, hasLearner := file[learnerName].Krb5()
	if !hasServer || !hasLearner {
		return nil, c.Fault(fileKey, fmt.Sprintf("sections %s and %s: expected a Krb5LoginModule "+
			"in both or in neither", serverName, learnerName))
	}
	profile, err := readProfile(c)
	if err != nil {
		return nil, err
	}
	server, err := Krb5Options(c, serverName, serverModule, profile)
	if err != nil {
		return nil, err
	}
	learner, err := Krb5Options(c, learnerName, learnerModule, profile)
	if err != nil {
		return nil, err
	}
	k := &QuorumKerberos{Principal: server.Principal, learner: learner.Principal}
	k.Service, err = kerberos.NewService(kerberos.Config{
		Keytab:    server.Keytab,
		Principal: server.Principal,
		AnyHost:   c.Kerberos.AnyHost,
		MaxSkew:   profile.MaxSkew,
	})
	if err != nil {
		return nil, moduleError(c, serverName, serverModule, err)
	}
	k.Login, err = kerberos.NewLogin(profile, learner.Keytab, learner.Principal)
	if err != nil {
		return nil, moduleError(c, learnerName, learnerModule, err)
	}
	if realm := k.learner.Realm; len(profile.KDCs(realm)) == 0 && c.Quorum.SASLLearnerRequired {
		k.noKDC = fmt.Sprintf("%s names no kdc for the realm %s", c.Kerberos.File, realm)
		if profile.NoDNS {
			return nil, c.Fault(profileKey, k.noKDC+", and dns_lookup_kdc is off")
		}
	}
	return &QuorumLogin{Kerberos: k}, nil
}

// warn warns if servers with the same configuration could not authenticate with this one.
func (k *QuorumKerberos) warn(c *conf.Config) {
	if k.noKDC != "" {
		warnOfKey(c, profileKey, k.noKDC+": a quorum forms only if DNS has its SRV records")
	}
	own := c.Quorum.Hosts(c.Quorum.ServerID)
	if len(own) == 0 {
		return // the others know this server by a host that is not in this configuration
	}
	var hosts []string
	for _, m := range c.Quorum.Config.Members {
		hosts = append(hosts, c.Quorum.Hosts(m.ID)...)
	}
	if err := kerberos.CheckMember(k.learner, k.Principal, slices.Compact(hosts)); err != nil {
		warnOfKey(c, fileKey, "the other servers would refuse this one: "+err.Error())
	}
	isOwnService := func(host string) bool {
		service := kerberos.MemberService(c.Quorum.SASLServicePrincipal, host)
		return service+"@"+k.Principal.Realm == k.Principal.String()
	}
	if !c.Kerberos.AnyHost && !slices.ContainsFunc(own, isOwnService) {
		warnOfKey(c, "quorum.auth.kerberos.servicePrincipal", fmt.Sprintf("the other servers "+
			"would ask for tickets for %s, but the principal in section %s is %v",
			kerberos.MemberService(c.Quorum.SASLServicePrincipal, own[0]),
			c.Quorum.SASLServerSection, k.Principal))
	}
}

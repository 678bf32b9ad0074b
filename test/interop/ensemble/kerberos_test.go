package ensemble

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"zebu/test/harness/kdctest"
	"zebu/test/harness/peertest"
)

const memberPrincipal = "quorum/localhost"

func krb5Section(name, principal, keytab string) string {
	return fmt.Sprintf("%s { com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true "+
		"storeKey=true keyTab=%q principal=\"%s@%s\"; };\n", name, keytab, principal, kdctest.Realm)
}

// enableKerberos makes all members authenticate as memberPrincipal. It returns their keytab.
func enableKerberos(e *peertest.Ensemble, kdc *kdctest.KDC) string {
	keytab := kdc.AddPrincipal(e.T, memberPrincipal)
	text := krb5Section("QuorumServer", memberPrincipal, keytab) +
		krb5Section("QuorumLearner", memberPrincipal, keytab)
	for _, m := range e.Members {
		m.Host = "localhost"
		jaas := replaceFile(e.T, m, "jaas.conf", []byte(text))
		m.Properties = append(m.Properties, "java.security.auth.login.config="+jaas)
	}
	e.Lines = append(append(e.Lines, requireSASL...), "quorum.auth.kerberos.servicePrincipal=quorum/_HOST")
	e.Properties = append(e.Properties, "java.security.krb5.conf="+kdc.Config)
	return keytab
}

// TestMixedKerberos tests Kerberos inside TLS between zebu and Apache ZooKeeper. The third member
// leads.
func TestMixedKerberos(t *testing.T) {
	t.Parallel()
	for _, kinds := range []string{"zebu zebu 3.9", "3.9 zebu zebu"} {
		t.Run(kinds, func(t *testing.T) {
			t.Parallel()
			e := peertest.NewEnsemble(t, strings.Fields(kinds)...)
			enableKerberos(e, kdctest.Start(t))
			issueCertificates(e)
			e.Lines = append(e.Lines, strictTLS...)
			e.StartWithLeader(3)
			peertest.CreateNodes(t, e.Connect(30*time.Second), "/load", 10)
			e.RequireSameData()
		})
	}
}

// TestKerberosMembers checks that other principals of the realm cannot join, and that running
// servers use new keys.
func TestKerberosMembers(t *testing.T) {
	t.Parallel()
	e := peertest.NewEnsemble(t, "zebu", "zebu", "zebu")
	kdc := kdctest.Start(t)
	keytab := enableKerberos(e, kdc)
	launchAs := func(principal, learnerKeytab string) {
		text := krb5Section("QuorumServer", memberPrincipal, keytab) + krb5Section("QuorumLearner", principal, learnerKeytab)
		replaceFile(t, e.Member(1), "jaas.conf", []byte(text))
		e.Launch(1)
	}
	e.Start(2, 3)
	for principal, why := range map[string]string{
		"alice":      "its principal has no host",
		"quorum/app": "the server lines have the hosts localhost",
	} {
		launchAs(principal, kdc.AddPrincipal(t, principal))
		awaitLogLine(t, e.Member(1), "the other servers would refuse this one")
		awaitRejected(e, why)
	}
	kdc.ChangeKey(t, memberPrincipal, keytab)
	launchAs(memberPrincipal, keytab)
	e.AwaitServing(1)
	peertest.Connect(t, 30*time.Second, e.Member(2).Addr()).MustCreate("/written", "", 0)
	e.RequireSameData()
}

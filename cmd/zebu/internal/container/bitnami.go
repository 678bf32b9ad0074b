package container

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
)

// bitnamiKeys has the variables ZOO_* of Bitnami's image that the official one lacks.
const bitnamiKeys = `PORT_NUMBER=clientPort PEER_TYPE=peerType MAX_CNXNS=maxCnxns
	MAX_SESSION_TIMEOUT=maxSessionTimeout PRE_ALLOC_SIZE=preAllocSize SNAPCOUNT=snapCount
	AUTOPURGE_INTERVAL=autopurge.purgeInterval AUTOPURGE_RETAIN_COUNT=autopurge.snapRetainCount
	ADMIN_SERVER_ADDRESS=admin.serverAddress ADMIN_SERVER_PORT_NUMBER=admin.serverPort`

// bitnamiSwitches has those that are yes or no.
const bitnamiSwitches = `ENABLE_ADMIN_SERVER=admin.enableServer RECONFIG_ENABLED=reconfigEnabled
	LISTEN_ALLIPS_ENABLED=quorumListenOnAllIPs FIPS_MODE=fips-mode`

// bitnamiStores has the variables ZOO_TLS_CLIENT_* and ZOO_TLS_QUORUM_*.
const bitnamiStores = `KEYSTORE_FILE=keyStore.location KEYSTORE_PASSWORD=keyStore.password
	KEYSTORE_TYPE=keyStore.type TRUSTSTORE_FILE=trustStore.location
	TRUSTSTORE_PASSWORD=trustStore.password TRUSTSTORE_TYPE=trustStore.type`

const (
	jaasOption  = "-Djava.security.auth.login.config="
	jaasFile    = "zoo_jaas.conf"
	requireSASL = "sessionRequireClientSASLAuth"
)

var (
	// bitnamiKey matches the variables that name a key, such as ZOO_CFG_admin_idleTimeout.
	bitnamiKey = regexp.MustCompile(`^ZOO_CFG_`)
	// bitnamiServer matches an item of ZOO_SERVERS, with its address and perhaps its id.
	bitnamiServer = regexp.MustCompile(`^(.+:\d+:\d+(?::observer|:participant)?)(?:::(\d+))?$`)

	clientTLSVariables  = regexp.MustCompile(`^ZOO_TLS_(CLIENT_|PORT_NUMBER)`)
	quorumTLSVariables  = regexp.MustCompile(`^ZOO_TLS_QUORUM_`)
	clientAuthVariables = regexp.MustCompile(`^ZOO_(SERVER_(USERS|PASSWORDS)|CLIENT_(USER|PASSW))`)
	quorumAuthVariables = regexp.MustCompile(`^ZOO_QUORUM_(LEARNER|SERVER)_`)
)

func (z *zooKeeper) readBitnami() {
	before := len(z.list)
	z.translate("ZOO_", "", bitnamiKeys)
	for pair := range strings.FieldsSeq(bitnamiSwitches) {
		suffix, key, _ := strings.Cut(pair, "=")
		if on, given := z.getSwitch("ZOO_" + suffix); given {
			z.set("ZOO_"+suffix, key, strconv.FormatBool(on))
		}
	}
	if name := "ZOO_ENABLE_PROMETHEUS_METRICS"; z.isOn(name) {
		z.set(name, "metricsProvider.className",
			"org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider")
		z.translate("ZOO_", "", "PROMETHEUS_METRICS_PORT_NUMBER=metricsProvider.httpPort")
	}
	z.readBitnamiServers()
	z.readBitnamiTLS()
	z.readBitnamiUsers()
	hasVariables := len(z.list) > before || z.idVariable == "ZOO_SERVER_ID"
	z.isBitnami = z.volumes.isBitnami || (hasVariables && !z.isOfficial())
	for _, name := range z.given(bitnamiKey) {
		name = strings.TrimSuffix(name, "_FILE")
		if name != "ZOO_CFG_EXTRA" {
			key := strings.ReplaceAll(bitnamiKey.ReplaceAllString(name, ""), "_", ".")
			z.override(name, key+"="+z.get(name))
		}
	}
	if !z.isBitnami {
		return
	}
	z.setDefault("4lw.commands.whitelist", "srvr,mntr")
	if !z.has("admin.enableServer") && !z.has("admin.serverPort") {
		z.setDefault("admin.serverAddress", "127.0.0.1")
	}
}

// isOfficial reports whether the container was made for the official image. A stray variable of
// Bitnami's must not change its user or its defaults.
func (z *zooKeeper) isOfficial() bool {
	// Only as root does the entry point choose the owner.
	hasItsData := os.Geteuid() == 0 && owns(officialUser, z.volumes.data+"/version-2")
	return hasItsData || z.idVariable == "ZOO_MY_ID" || strings.Contains(z.get("ZOO_SERVERS"), "=")
}

// splitList splits a list of Bitnami's image.
func splitList(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(";, \t\n", r) })
}

// readBitnamiServers reads ZOO_SERVERS, unless it has the format of the official image.
func (z *zooKeeper) readBitnamiServers() {
	const name = "ZOO_SERVERS"
	text := z.get(name)
	if strings.Contains(text, "=") {
		return
	}
	items, port := splitList(text), cmp.Or(z.value("clientPort"), "2181")
	for i, item := range items {
		switch m := bitnamiServer.FindStringSubmatch(item); {
		case m == nil:
			z.failf("%s: %q: expected server.ID=HOST:PORT:PORT;PORT or HOST:PORT:PORT[::ID]",
				name, item)
		case len(items) > 1: // a single server is standalone
			z.set(name, "server."+cmp.Or(m[2], strconv.Itoa(i+1)), m[1]+";"+port)
		}
	}
}

// enables reports whether a switch is on. If it is not, the variables that depend on it have no
// effect. That is a mistake unless the user has turned the switch off.
func (z *zooKeeper) enables(name string, dependent *regexp.Regexp) bool {
	on, given := z.getSwitch(name)
	switch {
	case given && !on:
		z.ignore(dependent, name+" is off")
	case !given:
		for _, other := range z.given(dependent) {
			z.read[other] = true
			z.failf("%s has no effect without %s: set that to yes or no", other, name)
		}
	}
	return on
}

func (z *zooKeeper) readBitnamiTLS() {
	if name := "ZOO_TLS_CLIENT_ENABLE"; z.enables(name, clientTLSVariables) {
		z.set(name, "secureClientPort", cmp.Or(z.get("ZOO_TLS_PORT_NUMBER"), "3181"))
		z.translate("ZOO_TLS_CLIENT_", "ssl.", bitnamiStores+" AUTH=clientAuth")
	}
	if name := "ZOO_TLS_QUORUM_ENABLE"; z.enables(name, quorumTLSVariables) {
		z.set(name, "sslQuorum", "true")
		z.translate("ZOO_TLS_QUORUM_", "ssl.quorum.", bitnamiStores+" CLIENT_AUTH=clientAuth")
	}
}

func (z *zooKeeper) readBitnamiUsers() {
	const auth, quorumAuth = "ZOO_ENABLE_AUTH", "ZOO_ENABLE_QUORUM_AUTH"
	anonymous, given := z.getSwitch("ALLOW_ANONYMOUS_LOGIN")
	if z.enables(auth, clientAuthVariables) {
		z.set(auth, "authProvider.1", "org.apache.zookeeper.server.auth.SASLAuthenticationProvider")
		// Bitnami's image restricts the ACL of / to the users instead, at the first start of
		// server 1. A setting also holds if that start is interrupted.
		z.set(auth, requireSASL, "true")
		z.addSection("Server", z.users(auth, "ZOO_SERVER_USERS", "ZOO_SERVER_PASSWORDS"))
		z.get("ZOO_CLIENT_USER") // the commands read these two
		z.get("ZOO_CLIENT_PASSWORD")
	} else if given && !anonymous {
		z.failf("ALLOW_ANONYMOUS_LOGIN is off, so %s must be yes", auth)
	}
	if !z.enables(quorumAuth, quorumAuthVariables) {
		return
	}
	for _, key := range []string{"enableSasl", "learnerRequireSasl", "serverRequireSasl"} {
		z.set(quorumAuth, "quorum.auth."+key, "true")
	}
	z.addSection("QuorumServer",
		z.users(quorumAuth, "ZOO_QUORUM_SERVER_USERS", "ZOO_QUORUM_SERVER_PASSWORDS"))
	user, password := z.get("ZOO_QUORUM_LEARNER_USER"), z.get("ZOO_QUORUM_LEARNER_PASSWORD")
	if user != "" && password != "" {
		z.addSection("QuorumLearner", option("username", user)+option("password", password))
	} else if !z.hasJAASOption() {
		z.failf("%s needs ZOO_QUORUM_LEARNER_USER and ZOO_QUORUM_LEARNER_PASSWORD", quorumAuth)
	}
}

// users returns the options of a JAAS section for the users in two lists.
func (z *zooKeeper) users(enabledBy, usersName, passwordsName string) (options string) {
	users, passwords := splitList(z.get(usersName)), splitList(z.get(passwordsName))
	switch {
	case len(users) != len(passwords):
		z.failf("%s and %s must have the same number of items", usersName, passwordsName)
		return ""
	case len(users) == 0 && !z.hasJAASOption():
		z.failf("%s needs %s and %s", enabledBy, usersName, passwordsName)
	case len(users) > 0 && z.hasJAASOption():
		z.failf("%s and %sFILE both define users: remove one of them", usersName, jaasOption)
	}
	for i, user := range users {
		options += option("user_"+user, passwords[i])
	}
	return options
}

var jaasEscapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`, "\r", `\r`)

// option returns an option of a JAAS section.
func option(name, value string) string {
	return fmt.Sprintf("\n\t\"%s\"=\"%s\"", jaasEscapes.Replace(name), jaasEscapes.Replace(value))
}

func (z *zooKeeper) addSection(name, options string) {
	if options != "" {
		z.jaas += name + " {\n\torg.apache.zookeeper.server.auth.DigestLoginModule required" +
			options + ";\n};\n"
	}
}

// hasJAASOption reports whether the user's Java options name a JAAS file.
func (z *zooKeeper) hasJAASOption() bool {
	return strings.Contains(z.values["SERVER_JVMFLAGS"]+" "+z.values["JVMFLAGS"], jaasOption)
}

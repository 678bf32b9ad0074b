package container

import (
	"regexp"
	"strconv"
	"strings"
)

const confluentSecurePort = "ZOOKEEPER_SECURE_CLIENT_PORT"

// confluentKeys has the variables ZOOKEEPER_* of Confluent's image, except those in confluentTLS.
const confluentKeys = `CLIENT_PORT=clientPort CLIENT_PORT_ADDRESS=clientPortAddress
	SECURE_CLIENT_PORT=secureClientPort CLIENT_PORT_UNIFICATION=client.portUnification
	TICK_TIME=tickTime INIT_LIMIT=initLimit SYNC_LIMIT=syncLimit CNX_TIMEOUT=cnxTimeout
	MIN_SESSION_TIMEOUT=minSessionTimeout MAX_SESSION_TIMEOUT=maxSessionTimeout
	MAX_CLIENT_CNXNS=maxClientCnxns GLOBAL_OUTSTANDING_LIMIT=globalOutstandingLimit
	PRE_ALLOC_SIZE=preAllocSize SNAP_COUNT=snapCount FORCE_SYNC=forceSync SYNC_ENABLED=syncEnabled
	FSYNC_WARNING_THRESHOLDMS=fsync.warningthresholdms
	AUTOPURGE_SNAP_RETAIN_COUNT=autopurge.snapRetainCount
	AUTOPURGE_PURGE_INTERVAL=autopurge.purgeInterval
	ELECTION_ALG=electionAlg LEADER_SERVES=leaderServes
	QUORUM_LISTEN_ON_ALL_IPS=quorumListenOnAllIPs SSL_QUORUM=sslQuorum
	SERVER_CNXN_FACTORY=serverCnxnFactory CLIENT_CNXN_SOCKET=clientCnxnSocket
	SKIP_ACL=skipACL SSL_AUTH_PROVIDER=ssl.authProvider
	REQUIRE_CLIENT_AUTH_SCHEME=requireClientAuthScheme
	X509_AUTHENTICATION_PROVIDER_SUPER_USER=X509AuthenticationProvider.superUser
	ADMIN_ENABLE_SERVER=admin.enableServer ADMIN_SERVER_ADDRESS=admin.serverAddress
	ADMIN_SERVER_PORT=admin.serverPort ADMIN_IDLE_TIMEOUT=admin.idleTimeout
	ADMIN_COMMAND_URL=admin.commandURL 4LW_COMMANDS_WHITELIST=4lw.commands.whitelist`

// confluentTLS has the variables ZOOKEEPER_SSL_* and ZOOKEEPER_SSL_QUORUM_*. The image itself has
// the misspelt OCPS.
const confluentTLS = `CLIENT_AUTH=clientAuth HOSTNAME_VERIFICATION=hostnameVerification
	KEYSTORE_LOCATION=keyStore.location KEYSTORE_PASSWORD=keyStore.password
	KEYSTORE_TYPE=keyStore.type TRUSTSTORE_LOCATION=trustStore.location
	TRUSTSTORE_PASSWORD=trustStore.password TRUSTSTORE_TYPE=trustStore.type
	ENABLED_PROTOCOLS=enabledProtocols CIPHER_SUITES=ciphersuites CRL=crl OCPS=ocsp OCSP=ocsp
	CONTEXT_SUPPLIER_CLASS=context.supplier.class
	HANDSHAKE_DETECTION_TIMEOUT_MILLIS=handshakeDetectionTimeoutMillis`

var confluentProvider = regexp.MustCompile(`^ZOOKEEPER_AUTH_PROVIDER_`)

func (z *zooKeeper) readConfluent() {
	z.translate("ZOOKEEPER_", "", confluentKeys)
	z.translate("ZOOKEEPER_SSL_", "ssl.", confluentTLS)
	z.translate("ZOOKEEPER_SSL_QUORUM_", "ssl.quorum.", confluentTLS)
	for _, name := range z.given(confluentProvider) {
		suffix := strings.ToLower(confluentProvider.ReplaceAllString(name, ""))
		z.set(name, "authProvider."+suffix, z.get(name))
	}
	if size := z.get("ZOOKEEPER_JUTE_MAX_BUFFER"); size != "" {
		z.addJavaOptions("-Djute.maxbuffer=" + size) // zoo.cfg cannot set it
	}
	if z.hasJAASOption() {
		z.get("ZOOKEEPER_SASL_ENABLED") // the option is what enables it
	}
	z.readNumbered("ZOOKEEPER_GROUPS", "group.")
	z.readNumbered("ZOOKEEPER_WEIGHTS", "weight.")
	if z.readNumbered("ZOOKEEPER_SERVERS", "server.") == 0 {
		return
	}
	if z.idVariable == "" {
		z.failf("ZOOKEEPER_SERVERS needs ZOOKEEPER_SERVER_ID")
	}
	if !z.has("secureClientPort") {
		z.setDefault("clientPort", "2181")
	}
	// The other members may still run Confluent's image, so these are its defaults.
	z.setDefault("tickTime", "3000")
	z.setDefault("initLimit", "10")
	z.setDefault("syncLimit", "5")
}

// readNumbered sets a key with a number for each item of a list, and returns the number of items.
func (z *zooKeeper) readNumbered(name, keyPrefix string) (n int) {
	for item := range strings.SplitSeq(z.get(name), ";") {
		item = strings.TrimSpace(item)
		if item != "" {
			n++
			z.set(name, keyPrefix+strconv.Itoa(n), item)
		}
	}
	return n
}

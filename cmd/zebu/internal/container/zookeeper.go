package container

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"
)

// imageDefaults are the variables that the image sets itself (dist/release/image.go). With these
// values they give way to the variables of other images.
var imageDefaults = map[string]string{
	"ZOO_CONF_DIR":                  "/conf",
	"ZOO_DATA_DIR":                  "/data",
	"ZOO_DATA_LOG_DIR":              "/datalog",
	"ZOO_LOG_DIR":                   "/logs",
	"ZOO_TICK_TIME":                 "2000",
	"ZOO_INIT_LIMIT":                "5",
	"ZOO_SYNC_LIMIT":                "2",
	"ZOO_MAX_CLIENT_CNXNS":          "60",
	"ZOO_AUTOPURGE_PURGEINTERVAL":   "0",
	"ZOO_AUTOPURGE_SNAPRETAINCOUNT": "3",
	"ZOO_STANDALONE_ENABLED":        "true",
	"ZOO_ADMINSERVER_ENABLED":       "true",
}

// officialKeys has the variables ZOO_* of the official image.
const officialKeys = `TICK_TIME=tickTime INIT_LIMIT=initLimit SYNC_LIMIT=syncLimit
	MAX_CLIENT_CNXNS=maxClientCnxns STANDALONE_ENABLED=standaloneEnabled
	AUTOPURGE_PURGEINTERVAL=autopurge.purgeInterval ADMINSERVER_ENABLED=admin.enableServer
	AUTOPURGE_SNAPRETAINCOUNT=autopurge.snapRetainCount
	4LW_COMMANDS_WHITELIST=4lw.commands.whitelist`

// javaOptionVariables have options for the server's JVM in some image, besides JVMFLAGS and
// SERVER_JVMFLAGS. The first ones take precedence.
var javaOptionVariables = []string{
	"_JAVA_OPTIONS", "EXTRA_ARGS", "KAFKA_OPTS", "JDK_JAVA_OPTIONS", "JAVA_TOOL_OPTIONS",
}

var (
	forJava = regexp.MustCompile(`^ZOO(KEEPER)?_(\w*LOG4J\w*|LOG_LEVEL|HEAP_SIZE|JAAS_LOGIN_RENEW)$`)
	// otherEnsemble matches the variables with which still other images form an ensemble.
	otherEnsemble = regexp.MustCompile(`^(SERVERS|ZK_SERVERS|ADDITIONAL_ZOOKEEPER_\d+|` +
		`SERVER_COUNT|ZK_REPLICAS|ZOOKEEPER_NODE_COUNT)$`)
)

// zooKeeper is the server that the variables describe.
type zooKeeper struct {
	settings
	volumes    volumes
	id         string // the content of myid
	idVariable string // the variable that gives id; empty if it is the default
	jaas       string // the text of a JAAS file, if the variables name users
	isBitnami  bool
}

// describeZooKeeper reads the variables of all images.
func (c *container) describeZooKeeper(v volumes) *zooKeeper {
	z := &zooKeeper{settings: settings{variables: c.variables}, volumes: v, id: "1"}
	z.set("", "dataDir", v.data)
	z.set("", "dataLogDir", v.log)
	for _, name := range javaOptionVariables {
		z.addJavaOptions(z.get(name))
	}
	z.readID()
	z.translate("ZOO_", "", officialKeys)
	z.readBitnami()
	z.readConfluent()
	if servers := z.get("ZOO_SERVERS"); strings.Contains(servers, "=") {
		for line := range strings.FieldsSeq(servers) {
			key, value, _ := strings.Cut(line, "=")
			z.set("ZOO_SERVERS", key, value)
		}
		if !strings.Contains(servers, ";") {
			z.translate("ZOO_", "", "PORT=clientPort") // only the image of 3.4 reads it
		}
	}
	for line := range strings.FieldsSeq(z.get("ZOO_CFG_EXTRA")) {
		z.override("ZOO_CFG_EXTRA", line)
	}
	z.setDefaults()
	z.read["ZOO_NOEXEC"], z.read["ZOO_DATADIR_AUTOCREATE_DISABLE"] = true, true // by zkServer.sh
	z.read["ZOO_HC_TIMEOUT"] = true                                             // by healthcheck.sh
	z.ignore(forJava, "it applies only to Java. 'zebu server --help' describes zebu's log")
	return z
}

func (z *zooKeeper) readID() {
	for _, name := range []string{"ZOO_MY_ID", "ZOO_SERVER_ID", "ZOOKEEPER_SERVER_ID"} {
		switch id := strings.TrimSpace(z.get(name)); {
		case id == "":
		case z.idVariable == "":
			z.id, z.idVariable = id, name
		case id != z.id:
			z.failf("%s and %s differ: remove one of them", z.idVariable, name)
		}
	}
}

func (z *zooKeeper) setDefaults() {
	// zoo.cfg takes precedence over Java's options, and that of Confluent's image has no defaults.
	confluentOptions := z.get("KAFKA_OPTS") + " " + z.get("EXTRA_ARGS")
	for pair := range strings.FieldsSeq(officialKeys) {
		suffix, key, _ := strings.Cut(pair, "=")
		isOption := strings.Contains(confluentOptions, "-Dzookeeper."+key+"=")
		if key != "admin.enableServer" || !isOption {
			z.setDefault(key, imageDefaults["ZOO_"+suffix])
		}
	}
	if z.has("clientPortAddress") {
		z.setDefault("clientPort", "2181") // a port in the server line would replace the address
	}
	own := z.value("server." + z.id)
	hasPort := strings.Contains(own, ";") || z.has("clientPort") || z.has("secureClientPort")
	if own != "" && !hasPort { // the variables were written for the official image of 3.4
		z.setDefault("clientPort", "2181")
		z.setDefault("4lw.commands.whitelist", "srvr,ruok,stat,mntr")
	}
	if z.servers() > 0 || z.has("dynamicConfigFile") {
		return
	}
	line := "localhost:2888:3888"
	if !z.has("clientPort") && z.variableOf("secureClientPort") != confluentSecurePort {
		line += ";2181"
	}
	z.setDefault("server."+z.id, line)
}

// variableOf returns the variable that has set a key, or "".
func (z *zooKeeper) variableOf(key string) string {
	if i := z.index(key); i >= 0 {
		return z.list[i].variable
	}
	return ""
}

// checkOtherEnsemble refuses to run alone if a variable of an unknown image asks for an ensemble.
func (z *zooKeeper) checkOtherEnsemble() {
	for _, name := range z.given(otherEnsemble) {
		value := z.get(name)
		count, err := strconv.Atoi(value)
		isSeveral := err != nil && (strings.Contains(value, ",") || name != "SERVERS")
		if (count > 1 || isSeveral) && !z.isUsedByUser(name) {
			z.failf("%s configures an ensemble in a way that zebu's image does not support: use "+
				"ZOO_SERVERS and ZOO_MY_ID", name)
		}
	}
}

// directory returns the directory that a variable of the official image names.
func (c *container) directory(name string) string {
	return cmp.Or(c.get(name), c.path(imageDefaults[name]))
}

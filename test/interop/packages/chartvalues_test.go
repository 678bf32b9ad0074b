package packages

import (
	"os/exec"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// renderValues returns the manifests of the release "r" from the chart's source, or Helm's error.
func renderValues(t *testing.T, values string) (string, error) {
	t.Helper()
	needInstalled(t, "helm")
	file := t.TempDir() + "/values.yaml"
	write(t, file, values)
	out, err := exec.Command("helm", "template", "r", source+"/dist/helm/zebu", "-f", file).CombinedOutput()
	return string(out), err
}

const usualValues = `
global:
  imageRegistry: mirror.example.com
  imagePullSecrets: [a, {name: b}]
  storageClass: fast
  forTheParent: true
image: {repository: "registry.example.com:5000/team/zebu", tag: v1, pullSecrets: [a]}
nameOverride: keeper
config: {forceSync: no, skipACL: yes, leaderServes: "no", audit.enable: yes, snapCount: 10000000}
jaas: {secretName: sasl, krb5File: krb5.conf}
jvmFlags: -Da=b
commonLabels: {team: a, tier: b}
podLabels: {tier: c, scraped: true}
podAnnotations: {prometheus.io/port: 7000}
priorityClassName: high
serviceAccount: {create: true, annotations: {role: x}}
topologySpreadConstraints: [{maxSkew: 1, topologyKey: zone, whenUnsatisfiable: DoNotSchedule}]
extraEnv: [{name: GOMAXPROCS, value: 2}]
extraEnvVars: [{name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]
extraVolumes: [{name: more, emptyDir: {}}]
extraVolumeMounts: [{name: more, mountPath: /more}]
`

func TestChartTakesUsualValues(t *testing.T) {
	needInstalled(t, "kubernetes-validate")
	text, err := renderValues(t, usualValues)
	require.NoError(t, err, "text: %v", text)
	contains(t, text,
		`image: "mirror.example.com/team/zebu:v1"`, "- name: \"a\"\n        - name: \"b\"\n      s",
		`storageClassName: "fast"`, "name: r-keeper-members", `app.kubernetes.io/name: "keeper"`,
		"forceSync=no\n", "skipACL=yes\n", "leaderServes=no\n", "audit.enable=true\n",
		"snapCount=10000000\n", "authProvider.sasl=", "{name: jaas, mountPath: /jaas}",
		"login.config=/jaas/jaas.conf -Djava.security.krb5.conf=/jaas/krb5.conf -Da=b",
		`"team": "a"`, `"tier": "c"`, `"scraped": "true"`, `"prometheus.io/port": "7000"`,
		`priorityClassName: "high"`, `serviceAccountName: "r-keeper"`, "kind: ServiceAccount",
		`{"labelSelector":{"matchLabels":{`, `{"name":"GOMAXPROCS","value":"2"}`, `"name":"POD"`,
		"mountPath: /more")
	file := t.TempDir() + "/all.yaml"
	write(t, file, text)
	contains(t, run(t, "kubernetes-validate", "--strict", file), "passed for resource statefulset/")

	text, _ = renderValues(t, "fullnameOverride: zk")
	contains(t, text, "serviceName: zk-members")
}

func TestChartWithBackupAndMaintenance(t *testing.T) {
	needInstalled(t, "kubernetes-validate")
	text, err := renderValues(t, usualValues+`
maintenance: r-keeper-1
backup:
  claimName: backups
  extraEnv: [{name: ZEBU_ETCD_USER, value: "root:secret"}]
  upload: {image: rclone, args: [copy, /backup, "store:backups"]}
`)
	require.NoError(t, err, "text: %v", text)
	contains(t, text, "replicas: 0\n", `bootstrap: "false"`, "claimName: data-r-keeper-1",
		"suspend: true", "initContainers:", `"name":"upload"`, "zebu.admin.anonymous=deny\n")
	file := t.TempDir() + "/all.yaml"
	write(t, file, text)
	contains(t, run(t, "kubernetes-validate", "--strict", file),
		"passed for resource cronjob/", "passed for resource pod/")
}

// TestChartPausesOnePod checks that the others keep running, and that no hook waits for the pod.
func TestChartPausesOnePod(t *testing.T) {
	text, err := renderValues(t, "paused: r-zebu-1")
	require.NoError(t, err, "text: %v", text)
	contains(t, text, "replicas: 3\n", `paused: "r-zebu-1"`, `bootstrap: "false"`)
	assert.NotContains(t, text, "helm.sh/hook")
}

// TestChartKeepsClaimsWithoutClass checks that a release can refuse the class of its parent chart.
// The claims of a StatefulSet cannot change.
func TestChartKeepsClaimsWithoutClass(t *testing.T) {
	text, err := renderValues(t, "{global: {storageClass: fast}, storage: {ignoreGlobalClass: true}}")
	require.NoError(t, err)
	assert.NotContains(t, text, "storageClassName")
}

func TestChartRejectsValuesWithoutEffect(t *testing.T) {
	for values, want := range map[string]string{
		"extraEnv: [{name: ZOO_ENABLE_AUTH, value: yes}]":                 "ZOO_ENABLE_AUTH cannot be set",
		"maintenance: r-zebu-3":                                           "expected one of r-zebu-0, r-zebu-1, r-zebu-2",
		"paused: r-zebu-3":                                                "paused: expected one of r-zebu-0",
		"{backup: {claimName: b}, config: {zebu.admin.anonymous: allow}}": "backups need",
		"podLabels: {app.kubernetes.io/name: other}":                      "the chart sets app.kubernetes.io/name",
	} {
		out, err := renderValues(t, values)
		assert.Error(t, err, values)
		assert.Contains(t, out, want, values)
	}
}

func TestChartKeepsServerDefaultsForAccess(t *testing.T) {
	text, err := renderValues(t, "tls: {secretName: tls}")
	require.NoError(t, err, text)
	assert.NotRegexp(t, `zebu\.admin\.|strictNames`, text)
	contains(t, text, "4lw.commands.whitelist=srvr,ruok,mntr,conf\n")

	// "helm upgrade --reuse-values" replaces the defaults with those of the installed chart.
	text, err = renderValues(t, `{networkPolicy: null, config: {4lw.commands.whitelist: "srvr,ruok,mntr,conf,cons"}}`)
	require.NoError(t, err, text)
	contains(t, text, "4lw.commands.whitelist=srvr,ruok,mntr,conf\n", "kind: NetworkPolicy")
}

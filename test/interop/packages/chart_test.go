package packages

import (
	"os/exec"
	"testing"

	"github.com/stretchr/testify/assert"
)

// render returns the manifests of the release "zebu" in the namespace "test".
func render(t *testing.T, values string) string {
	t.Helper()
	return run(t, "helm", "template", "zebu", built(t, "*.tgz"), "--namespace=test", "--set", values)
}

func TestChartIsValid(t *testing.T) {
	needInstalled(t, "helm", "kubernetes-validate")
	for _, values := range []string{
		"replicas=3",
		"tls.issuerRef.name=ca,etcd.enabled=true,superSecret=mine,storage.className=ssd," +
			"image.pullSecrets={pull},podAnnotations.a=b,nodeSelector.a=b,tolerations[0].key=a," +
			"affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution[0].topologyKey=zone",
	} {
		run(t, "helm", "lint", "--strict", built(t, "*.tgz"), "--set", values)
		file := t.TempDir() + "/all.yaml"
		write(t, file, render(t, values))
		contains(t, read(t, file), `image: "zebu:`+version(t)+`"`)
		contains(t, run(t, "kubernetes-validate", "--strict", file),
			"passed for resource statefulset/", "passed for resource poddisruptionbudget/",
			"passed for resource networkpolicy/")
	}
}

func TestChartRejectsInvalidValues(t *testing.T) {
	needInstalled(t, "helm")
	for values, want := range map[string]string{
		"replicas=0":          "replicas",
		"replicas=10":         "replicas",
		"tls.enabled=true":    "enabled",
		"config.clientPort=1": "the chart sets clientPort itself",
	} {
		out, err := exec.Command("helm", "template", built(t, "*.tgz"), "--set", values).CombinedOutput()
		assert.Error(t, err, values)
		assert.Contains(t, string(out), want, values)
	}
}

package packages

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The root of a pod is read-only, and commands such as 'zebu history' need a temporary directory.
// Kubernetes rejects a second volume, path or variable with a name that the user has taken.
func TestChartHasTemporaryDirectory(t *testing.T) {
	const usersTmp = `
maintenance: r-zebu-0
extraVolumes: [{name: tmp, emptyDir: {}}]
extraVolumeMounts: [{name: tmp, mountPath: /tmp}]
`
	text, err := renderValues(t, usersTmp+"extraEnv: [{name: OTHER, value: TMPDIR}]")
	require.NoError(t, err, text)
	contains(t, text, "{name: zebu-tmp, emptyDir: {}}", "{name: zebu-tmp, mountPath: /zebu-tmp}",
		"{name: TMPDIR, value: /zebu-tmp}", "{name: TMPDIR, value: /scratch}",
		`safe-to-evict-local-volumes": "zebu-tmp"`)
	assert.Equal(t, 2, strings.Count(text, "mountPath: /tmp"), "in the two pods")

	text, err = renderValues(t, usersTmp+`
podAnnotations: {cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: tmp}`)
	require.NoError(t, err, text)
	assert.Equal(t, 1, strings.Count(text, "safe-to-evict-local-volumes"))
	contains(t, text, `"tmp,zebu-tmp"`)

	text, err = renderValues(t, usersTmp+"extraEnv: [{name: TMPDIR, value: /tmp}]")
	require.NoError(t, err, text)
	assert.Equal(t, 2, strings.Count(text, "TMPDIR"), "in the two pods")
	assert.NotContains(t, text, "zebu-tmp", "an unused emptyDir would still stop kubectl drain")
}

package packages

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestChartWithObjectStorage(t *testing.T) {
	needInstalled(t, "kubernetes-validate")
	const values = `
backup:
  claimName: backups
  extraEnv: [{name: AWS_REGION, value: north}]
  s3: {url: "s3://backups/zebu", endpoint: "http://127.0.0.1:1", secretName: s3, encryptTo: [age1x]}
`
	for more, want := range map[string]string{
		"":                      `"--encrypt-to=age1x"`,
		"maintenance: r-zebu-0": "name: r-zebu-0-maintenance",
	} {
		text, err := renderValues(t, values+more)
		require.NoError(t, err, text)
		contains(t, text, want, "AWS_ENDPOINT_URL", `secretRef: {name: "s3"}`)
		assert.NotContains(t, text, "kind: CronJob")
		assert.NotContains(t, text, "--s3-cloud-role")
		assert.NotContains(t, text, "--s3-virtual-hosted")
		file := t.TempDir() + "/all.yaml"
		write(t, file, text)
		run(t, "kubernetes-validate", "--strict", file)
	}
	text, err := renderValues(t, strings.Replace(values, "s3: {", "s3: {virtualHosted: true, ", 1))
	require.NoError(t, err, text)
	contains(t, text, "- --s3-virtual-hosted")
	text, err = renderValues(t, `backup: {s3: {url: "s3://backups"}}`)
	require.Error(t, err)
	contains(t, text, "needs backup.claimName")
}

func TestAlertForOldUploads(t *testing.T) {
	needInstalled(t, "promtool")
	run(t, "promtool", "test", "rules", "testdata/alerts_backup_test.yml")
}

package s3

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"gopkg.in/ini.v1"

	"zebu/internal/text/textfile"
)

// profile is the selected profile of the AWS config and credentials files.
type profile struct {
	name     string
	settings map[string]string
	files    []string // those that are not empty
	// The errors matter only if the credentials must come from the files.
	err     error
	missing error // a variable names a file that does not exist
}

func readProfile() *profile {
	p := &profile{name: cmp.Or(os.Getenv("AWS_PROFILE"), "default"), settings: map[string]string{}}
	p.err = errors.Join(
		p.read("AWS_CONFIG_FILE", "config", "profile "),
		p.read("AWS_SHARED_CREDENTIALS_FILE", "credentials", ""))
	return p
}

func (p *profile) read(variable, name, sectionPrefix string) error {
	file := os.Getenv(variable)
	if home, err := os.UserHomeDir(); file == "" && err == nil {
		file = filepath.Join(home, ".aws", name)
	}
	text, err := textfile.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		if os.Getenv(variable) != "" {
			p.missing = err
		}
		return nil
	}
	if len(text) == 0 {
		return err
	}
	p.files = append(p.files, file)
	sections, err := parseAWSFile(text)
	if err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	if p.name == "default" {
		maps.Copy(p.settings, sections[p.name])
	}
	maps.Copy(p.settings, sections[sectionPrefix+p.name])
	return nil
}

// errSyntax replaces the errors of the INI parser, which quote lines and therefore secrets.
var errSyntax = errors.New("syntax error: expected lines with [PROFILE] or NAME=VALUE, " +
	"and quotes in pairs")

// comment matches the comments that the INI parser misses: after a tab, or after an empty value.
var comment = regexp.MustCompile(`(\t[#;]| [#;] ).*`)

// parseAWSFile returns the settings of an AWS config or credentials file, by section and lowercase
// name.
func parseAWSFile(text []byte) (map[string]map[string]string, error) {
	file, err := ini.LoadSources(ini.LoadOptions{
		InsensitiveKeys:          true,
		IgnoreContinuation:       true,
		SpaceBeforeInlineComment: true,
		AllowNestedValues:        true,
	}, comment.ReplaceAll(text, nil))
	if err != nil {
		return nil, errSyntax
	}
	sections := map[string]map[string]string{}
	for _, s := range file.Sections() {
		name := strings.Join(strings.Fields(strings.ReplaceAll(s.Name(), `"`, "")), " ")
		sections[name] = s.KeysHash()
	}
	return sections, nil
}

func (p *profile) credentials(cloudRole bool) (*credentials.Credentials, error) {
	if cloudRole {
		return credentials.NewIAM(""), nil
	}
	keys := credentials.NewEnvAWS()
	switch v, _ := keys.GetWithContext(nil); { // it cannot fail
	case !v.SignerType.IsAnonymous():
		return keys, nil
	case v.AccessKeyID+v.SecretAccessKey != "":
		return nil, errors.New("set both AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	case p.err != nil:
		return nil, p.err
	}
	if _, err := p.keys(); err == nil {
		return credentials.New(fileKeys{}), nil
	}
	keys = credentials.New(&externalKeys{credentials.FileAWSCredentials{Profile: p.name}})
	v, err := keys.GetWithContext(nil)
	files := strings.Join(p.files, " or ")
	switch {
	case err == nil && v.AccessKeyID != "":
		return keys, nil
	case p.missing != nil:
		return nil, p.missing
	case files == "":
		return nil, errors.New("set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, " +
			"write ~/.aws/credentials, or use --s3-cloud-role")
	case len(p.settings) == 0:
		return nil, fmt.Errorf("found no profile %q in %s; check AWS_PROFILE", p.name, files)
	case err == nil:
		err = errNoKeys
	}
	return nil, fmt.Errorf("profile %q in %s: %w", p.name, files, err)
}

var errNoKeys = errors.New("expected aws_access_key_id and aws_secret_access_key")

// keys returns the keys that are written in the profile.
func (p *profile) keys() (credentials.Value, error) {
	v := credentials.Value{
		AccessKeyID:     p.settings["aws_access_key_id"],
		SecretAccessKey: p.settings["aws_secret_access_key"],
		SessionToken:    p.settings["aws_session_token"],
		SignerType:      credentials.SignatureV4,
	}
	if p.err == nil && (v.AccessKeyID == "" || v.SecretAccessKey == "") {
		return v, fmt.Errorf("profile %q: %w", p.name, errNoKeys)
	}
	return v, p.err
}

// fileKeys is a [credentials.Provider] that reads the files for each request, so that the keys of a
// running job can be rotated.
type fileKeys struct{}

func (fileKeys) IsExpired() bool                      { return true }
func (fileKeys) Retrieve() (credentials.Value, error) { return readProfile().keys() }

func (k fileKeys) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	return k.Retrieve()
}

// externalKeys is the [credentials.Provider] for SSO and credential_process. The embedded one
// parses the files again, with the INI parser's default options, and passes its errors on.
type externalKeys struct{ credentials.FileAWSCredentials }

func (k *externalKeys) RetrieveWithCredContext(
	c *credentials.CredContext,
) (credentials.Value, error) {
	v, err := k.FileAWSCredentials.RetrieveWithCredContext(c)
	if err == nil {
		return v, nil
	}
	p := readProfile()
	for _, file := range p.files {
		if _, loadErr := ini.Load(file); loadErr != nil {
			err = errSyntax
		}
	}
	return v, cmp.Or(p.err, err)
}

package remote

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"gopkg.in/ini.v1"

	"zebu/internal/sys/textfile"
)

// profile is the selected profile of the AWS config and credentials files.
type profile struct {
	name     string
	settings map[string]string
	files    []string // those that are not empty
	err      error    // matters only if the credentials must come from the files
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
	if errors.Is(err, fs.ErrNotExist) && os.Getenv(variable) == "" {
		return nil
	}
	if len(text) == 0 {
		return err
	}
	p.files = append(p.files, file)
	parsed, err := ini.LoadSources(ini.LoadOptions{InsensitiveKeys: true}, text)
	if err != nil { // it quotes the line, which may be a secret
		return fmt.Errorf("%s: syntax error: expected lines with [PROFILE] or NAME = VALUE", file)
	}
	if p.name == "default" {
		maps.Copy(p.settings, parsed.Section(p.name).KeysHash())
	}
	maps.Copy(p.settings, parsed.Section(sectionPrefix+p.name).KeysHash())
	return nil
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
	case errors.As(p.err, new(*textfile.TooLargeError)): // the library has no limit
		return nil, p.err
	}
	keys = credentials.NewFileAWSCredentials("", p.name) // it also renews credentials
	v, err := keys.GetWithContext(nil)
	id, secret := p.settings["aws_access_key_id"], p.settings["aws_secret_access_key"]
	files := strings.Join(p.files, " or ")
	switch {
	case err == nil && v.AccessKeyID != "":
		return keys, nil
	case p.err != nil:
		return nil, p.err
	case id != "" && secret != "": // the library reads only lowercase names
		return credentials.NewStaticV4(id, secret, p.settings["aws_session_token"]), nil
	case files == "":
		return nil, errors.New("set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, " +
			"write ~/.aws/credentials, or use --s3-cloud-role")
	case len(p.settings) == 0:
		return nil, fmt.Errorf("found no profile %q in %s; check AWS_PROFILE", p.name, files)
	case err == nil, ini.IsErrDelimiterNotFound(err):
		err = errors.New("expected aws_access_key_id and aws_secret_access_key")
	}
	return nil, fmt.Errorf("profile %q in %s: %w", p.name, files, err)
}

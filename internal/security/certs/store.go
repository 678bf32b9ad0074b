package certs

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"zebu/internal/security/certs/ca"
	"zebu/internal/security/keystore"
	"zebu/internal/text/terminal"
	"zebu/internal/text/textfile"
)

// files returns the files of a store. second is the file that contains the private key if it is
// another one.
func (s *Store) files(trust bool) (first, second string) {
	first, second = s.Location, s.KeyLocation
	if info, err := os.Stat(s.Location); err == nil && info.IsDir() {
		if trust {
			return filepath.Join(s.Location, ca.TrustFile), ""
		}
		first = filepath.Join(s.Location, ca.CertFile)
		if second == "" {
			second = filepath.Join(s.Location, ca.KeyFile)
		}
	}
	return first, second
}

// passwords returns what the password of a store can stand for. See [textfile.Passwords].
func (s *Store) passwords() ([]string, error) {
	if s.PasswordPath == "" {
		return []string{s.Password}, nil
	}
	text, err := textfile.ReadBytes(s.PasswordPath)
	if err != nil {
		return nil, err
	}
	passwords, err := textfile.Passwords(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", s.PasswordPath, err)
	}
	return passwords, nil
}

// checkType returns an error if the type is unknown or cannot be read.
func (s *Store) checkType() error {
	switch strings.ToUpper(s.Type) {
	case "", "JKS", "PEM", "PKCS12":
		return nil
	case "BCFKS":
		return errBCFKS(s.Location)
	}
	return fmt.Errorf("expected JKS, PEM or PKCS12, got %q", s.Type)
}

func errBCFKS(file string) error {
	const text = "%s is a BCFKS store, which only Bouncy Castle reads: convert it with %s"
	return fmt.Errorf(text, file, convertCommand(file, "BCFKS"))
}

// convertCommand returns the command that converts a store to PKCS#12.
func convertCommand(file, from string) string {
	command := fmt.Sprintf("keytool -importkeystore -srckeystore %s -srcstoretype %s "+
		"-destkeystore %s.p12 -deststoretype PKCS12",
		terminal.ShellWord(file), from, terminal.ShellWord(strings.TrimSuffix(file, filepath.Ext(file))))
	if from == "BCFKS" {
		command += " -providerpath bc-fips.jar" +
			" -providerclass org.bouncycastle.jcajce.provider.BouncyCastleFipsProvider"
	}
	return command
}

// read reads and decodes one file.
func read(name string, passwords []string) (*contents, error) {
	text, err := textfile.ReadBytes(name)
	if err != nil {
		return nil, err
	}
	c, err := decode(text, passwords...)
	switch {
	case errors.Is(err, keystore.ErrBCFKS):
		return nil, errBCFKS(name)
	case errors.Is(err, errIsJCEKS):
		const text = "%s is a JCEKS store: convert it with %s"
		return nil, fmt.Errorf(text, name, convertCommand(name, "JCEKS"))
	case err != nil:
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return c, nil
}

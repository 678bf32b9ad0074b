package conf

import (
	"fmt"
	"os"
	"strconv"

	"zebu/internal/text/textfile"
	"zebu/proto"
	"zebu/quorum"
)

// IsAlone reports whether this server is the only member of its ensemble.
func (c *Config) IsAlone() bool {
	q := &c.Quorum
	return len(q.Config.Members) == 1 && q.Config.Voters().Has(q.ServerID) && q.LastSeen == nil
}

// SaveAlone changes the files of c, so that this server starts as the only member of an ensemble. A
// dynamic configuration gets the given version. If SaveAlone is interrupted, the files are valid,
// and it can be called again.
//
// A zoo.cfg also gets db.autocreate=false. Otherwise the server would lead an empty ensemble if it
// is emptied later, and the old members could adopt its configuration.
func (c *Config) SaveAlone(version proto.Zxid) error {
	q := &c.Quorum
	own := q.Config.Member(q.ServerID)
	if own == nil {
		return fmt.Errorf("%s has no line server.%d", c.File, q.ServerID)
	}
	self := *own
	self.Observer = false
	const noEmptyStart = "db.autocreate=false\n"
	var err error
	switch {
	case q.DynamicFile == "" && c.IsAlone():
		return nil
	case q.DynamicFile == "":
		key := "server." + strconv.FormatInt(int64(self.ID), 10)
		return replaceEnsembleLines(c.File, noEmptyStart+key+"="+escapeValue(self.String())+"\n")
	case !c.Etcd.Member: // whose configuration is emptied with the data
		err = replaceEnsembleLines(c.File, noEmptyStart)
	case q.Standalone:
		err = replaceEnsembleLines(c.File, "")
	}
	if err != nil {
		return err
	}
	return c.DynamicFiles().Activate(&quorum.Config{
		Version: version,
		Members: []quorum.Member{self},
	})
}

// replaceEnsembleLines removes the lines of a zoo.cfg that describe the ensemble. It appends
// standaloneEnabled=false and the given lines.
func replaceEnsembleLines(path, lines string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	data, err := textfile.ReadBytes(path)
	if err != nil {
		return err
	}
	text, _, err := propertiesText(data)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	props, errs := parseProperties(text)
	if len(errs) > 0 {
		return fmt.Errorf("%s:%d: %w", path, errs[0].line, errs[0].err)
	}
	kept := withoutKeys(text, props, []string{"standaloneEnabled", "peerType", "db.autocreate"})
	edited := append(kept, "standaloneEnabled=false\n"+lines...)
	return replaceFile(path, edited, info.Mode().Perm())
}

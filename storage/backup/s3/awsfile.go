package s3

import (
	"fmt"
	"regexp"
	"strings"

	"zebu/internal/text/textfile"
)

var (
	sectionLine = regexp.MustCompile(`^\[([^]]*)]`)
	settingLine = regexp.MustCompile(`^([^=:]+?)\s*[=:]\s*(.*)$`)
	// valueText matches a quoted or plain value, and a comment. As in AWS's SDK for Go, a comment
	// needs white space before it, because secrets can contain # and ;.
	valueText = regexp.MustCompile(`^(?:"([^"]*)"|'([^']*)'|(.*?))(?:\s+[#;].*)?$`)
	// noValue matches nothing, or only a comment. A secret can also begin with # or ;.
	noValue = regexp.MustCompile(`^([#;]\s|$)`)
)

// parseAWSFile returns the settings of an AWS config or credentials file, by section and lowercase
// name. A general INI parser would alter secrets that contain backslashes or backquotes.
func parseAWSFile(text []byte) (map[string]map[string]string, error) {
	sections, settings := map[string]map[string]string{}, map[string]string{}
	parentIndent := -1 // of a setting without a value, whose nested settings are skipped
	for i, raw := range textfile.Lines(text) {
		line := strings.TrimSpace(raw)
		indent := strings.Index(raw, line)
		isNested := parentIndent >= 0 && indent > parentIndent
		if line == "" || line[0] == '#' || line[0] == ';' || isNested {
			continue
		}
		parentIndent = -1
		if m := sectionLine.FindStringSubmatch(line); m != nil {
			name := strings.Join(strings.Fields(strings.ReplaceAll(m[1], `"`, "")), " ")
			if sections[name] == nil {
				sections[name] = map[string]string{}
			}
			settings = sections[name]
			continue
		}
		m := settingLine.FindStringSubmatch(line)
		if m == nil { // the line may be a secret
			return nil, fmt.Errorf("line %d: syntax error: expected [PROFILE] or NAME=VALUE", i+1)
		}
		if noValue.MatchString(m[2]) {
			m[2], parentIndent = "", indent
		}
		settings[strings.ToLower(m[1])] = valueText.ReplaceAllString(m[2], "$1$2$3")
	}
	return sections, nil
}

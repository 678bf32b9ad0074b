// Package javaopt finds the options of a Java program as Java does: on its command line, in the
// variables that every Java reads, and in the files that these name with @FILE or
// -XX:VMOptionsFile=FILE.
package javaopt

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"zebu/internal/text/textfile"
)

// The variables that Java reads.
const (
	toolVariable     = "JAVA_TOOL_OPTIONS"
	launcherVariable = "JDK_JAVA_OPTIONS"
	// OverrideVariable takes precedence even over the command line.
	OverrideVariable = "_JAVA_OPTIONS"
)

// The variables with which zebu's scripts say that it stands in for Java.
const (
	// CommandVariable has the arguments of dist/java, quoted as for [Split].
	CommandVariable = "ZEBU_JAVA_ARGS"
	// SourcedVariable names the directory whose files zkEnv.sh has run.
	SourcedVariable = "ZEBU_SOURCED_DIR"
)

// Java applies the variables of Before, then its command line, and then those of After. The last
// value of a property counts.
var (
	Before = []string{toolVariable, launcherVariable}
	After  = []string{OverrideVariable}
)

// Foreign are the variables that reach Java in other ways than through ZooKeeper's own scripts.
var Foreign = slices.Concat(Before, After, []string{"JAVA_OPTS", "KAFKA_OPTS", "EXTRA_ARGS"})

// Option is an option of Java, such as -Dname=value.
type Option struct {
	Text string
	// Variable is the variable that has the option, or that names its file.
	Variable string
	File     string // "" if the option is not in a file
}

// Property returns the system property that the option sets, if it sets one.
func (o Option) Property() (name, value string, ok bool) {
	define, ok := strings.CutPrefix(o.Text, "-D")
	name, value, _ = strings.Cut(define, "=")
	return name, value, ok && name != ""
}

// StandsIn reports whether a script has started this program in place of Java. Otherwise Java's own
// variables may be meant for other programs.
func StandsIn(env func(string) string) bool {
	return env(CommandVariable)+env(SourcedVariable) != ""
}

// FromEnv returns the options of this program in the order in which Java applies them. flags are
// the variables that a script would put on Java's command line. The variables of Java itself count
// only if the program [StandsIn]. After an error, the result has the options that could be read.
func FromEnv(env func(string) string, flags ...string) (all []Option, err error) {
	switch {
	case env(CommandVariable) != "": // Java would know only those flags that are in its arguments
		flags = slices.Concat(flags, Before, []string{CommandVariable}, After)
	case StandsIn(env):
		flags = slices.Concat(Before, flags, After)
	}
	for _, name := range flags {
		options, variableErr := FromVariable(name, env(name))
		all, err = append(all, options...), errors.Join(err, variableErr)
	}
	return all, err
}

// FromVariable returns the options in one variable and in the files that it names.
func FromVariable(name, value string) ([]Option, error) {
	words, err := Split(value)
	r, where := reader{variable: name}, name
	switch name {
	case toolVariable, OverrideVariable:
		r.addForMachine(words, "")
	case launcherVariable:
		r.addForLauncher(words, "")
	case CommandVariable:
		r.hasClass, where = true, "java"
		r.addForLauncher(words, "")
	default:
		if err != nil { // a shell passes the quote on, as a part of its word
			words, err = strings.Fields(value), nil
		}
		r.addForLauncher(words, "")
	}
	if err = errors.Join(err, r.err); err != nil {
		err = fmt.Errorf("%s: %w", where, err)
	}
	return r.options, err
}

// Program returns the main class and its arguments, given all arguments of Java.
func Program(args []string) ([]string, error) {
	r := reader{hasClass: true}
	r.addForLauncher(args, "")
	return r.program, r.err
}

// OfProcess returns the options of a running Java in the order in which it has applied them. args
// are those before the class. It reads no files, because they may have changed since.
func OfProcess(args []string, env func(string) string) []string {
	words := func(variables []string) (all []string) {
		for _, name := range variables {
			found, _ := Split(env(name)) // Java has accepted them
			all = append(all, found...)
		}
		return all
	}
	return slices.Concat(words(Before), args, words(After))
}

// machineFileOption begins the option that names a file for the virtual machine.
const machineFileOption = "-XX:VMOptionsFile="

// NamesFile reports whether an option names a file with further options.
func NamesFile(option string) bool {
	return strings.HasPrefix(option, "@") || strings.HasPrefix(option, machineFileOption)
}

// ClassPathOption is the spelling that the results have for all options that set the class path.
const ClassPathOption = "--class-path="

// withValue are the options whose value is the next word.
var withValue = []string{
	"-cp", "-classpath", "--class-path", "-p", "--module-path", "--upgrade-module-path",
	"--add-modules", "--limit-modules", "--add-opens", "--add-exports", "--add-reads",
	"--patch-module", "--enable-native-access",
}

// reader collects the options of one variable or command line.
type reader struct {
	variable string
	hasClass bool // the first word that is no option ends the options

	options []Option
	program []string
	err     error
	pending string // the option that waits for its value
	noFiles bool   // after --disable-@files
}

// addForLauncher reads words as the program java does. file is where they are from, or "".
func (r *reader) addForLauncher(words []string, file string) {
	for _, word := range words {
		namesFile := len(word) > 1 && word[0] == '@' && file == "" && !r.noFiles
		switch {
		case r.program != nil:
			r.program = append(r.program, word)
		case namesFile && word[1] == '@':
			r.addWord(word[1:], file)
		case namesFile:
			r.addForLauncher(splitArgumentFile(r.read(word[1:])), word[1:])
		default:
			r.addWord(word, file)
		}
	}
}

// addWord takes one word of the launcher that names no @FILE.
func (r *reader) addWord(word, file string) {
	switch {
	case r.pending != "":
		word, r.pending = r.pending+"="+word, ""
		r.addForMachine([]string{word}, file)
	case word == "-cp", word == "-classpath":
		r.pending = strings.TrimSuffix(ClassPathOption, "=")
	case slices.Contains(withValue, word):
		r.pending = word
	case word == "--disable-@files":
		r.noFiles = true
	case strings.HasPrefix(word, "-"):
		r.addForMachine([]string{word}, file)
	case r.hasClass:
		r.program = []string{word}
	}
}

// addForMachine reads words as the virtual machine does.
func (r *reader) addForMachine(words []string, file string) {
	for i, word := range words {
		name, namesFile := strings.CutPrefix(word, machineFileOption)
		switch {
		case namesFile:
			r.addMachineFile(name)
		case strings.HasPrefix(word, "-"):
			r.options = append(r.options, Option{word, r.variable, file})
		default: // the word may be a part of a password
			r.fail(file, fmt.Errorf("word %d is not an option, and Java would not start", i+1))
		}
	}
}

func (r *reader) addMachineFile(name string) {
	words, err := Split(r.read(name))
	isNested := func(word string) bool { return strings.HasPrefix(word, machineFileOption) }
	if slices.ContainsFunc(words, isNested) {
		r.fail(name, errors.New("it must not refer to another options file"))
		return
	}
	if err != nil {
		r.fail(name, err)
	}
	r.addForMachine(words, name)
}

// read returns the text of a file, or "" after an error.
func (r *reader) read(name string) string {
	// The options are read more than once, and a pipe would be empty the second time.
	if info, err := os.Stat(name); err == nil && !info.Mode().IsRegular() && name != os.DevNull {
		r.fail(name, errors.New("it is not a regular file"))
		return ""
	}
	text, err := textfile.ReadFile(name)
	if err != nil {
		r.fail("", err)
	}
	return string(text)
}

// fail records the first error.
func (r *reader) fail(file string, err error) {
	if file != "" {
		err = fmt.Errorf("%s: %w", file, err)
	}
	if r.err == nil {
		r.err = err
	}
}

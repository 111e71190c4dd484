// Package remedy formats the job settings that error messages and warnings recommend, so that users can paste them.
//
// The code that writes a message seldom knows whether the job came from flags, a file or an API. It may run on a
// worker, and the cluster stores the message for any client. [Set] therefore always writes a command-line flag in
// backquotes, which needs no translation in logs, JSON and older clients. The program that displays the
// message then calls [Way.Spell] to convert the flag into the user's syntax:
//
//	Flag      `--set data.header=false`, quoted for a POSIX shell on every system
//	Cmd       the same, quoted for cmd.exe
//	JobFile   `data.header: false`
//	Go        `Set: []string{"data.header=false"}`
//	Python    `overrides={"data.header": False}`
//
// The Python client receives messages over gRPC, and translates them in _remedy.py. Both implementations are tested
// against testdata/spellings.json.
package remedy

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"
)

// Set returns the --set flag, in backquotes, with which a message recommends a value for a job field such as
// "data.header". The value may be nil, a bool, a number, a string, [Verbatim], or a slice or map of those. If the path
// or the value comes from the user, the result may contain % and must not be used in a format string.
func Set(path string, value any) string {
	return "`--set " + posixWord(path+"="+format(value)) + "`"
}

// SetInEdition is like [Set], for a job field that exists only from the given edition (version of the numerics) on. It
// also advises raising the job's edition, because the field would be rejected in a job that states edition 9.
func SetInEdition(path string, value any, edition int) string {
	return Set(path, value) + ", with " + Set("edition", edition) + " if the job states edition 9"
}

// Column returns the --set flag with which a message recommends a type for a table column.
func Column(name, columnType string) string {
	special := func(r rune) bool { return r == '=' || r == '`' || r == '\\' || !unicode.IsPrint(r) }
	if strings.ContainsFunc(name, special) || strings.HasSuffix(name, " ") {
		name = strings.NewReplacer("=", `\x3d`, ` "`, `\x20"`).Replace(quote(name))
	}
	return Set("data.columns."+name, columnType)
}

const adjust = "repeat the command with `--machines %v --adjust`"

var adjustHint = regexp.MustCompile(fmt.Sprintf(adjust, `\d+`))

// Adjust returns the advice to repeat the command with --adjust. That flag allows the planner, which adapts a job to a
// cluster, to change even the settings that the job states explicitly.
func Adjust(machines int) string { return fmt.Sprintf(adjust, machines) }

// SpellAdjust replaces the advice that [Adjust] has put into a message with the given text.
func SpellAdjust(message, advice string) string {
	return adjustHint.ReplaceAllLiteralString(message, advice)
}

const onCommandLine = ". On the command line, "

var commandLineAdvice = regexp.MustCompile(regexp.QuoteMeta(onCommandLine) + `.*`)

// OnCommandLine returns a sentence of advice that only works with command-line flags. It must end the message, and
// follow advice that works everywhere, because [Way.Spell] removes it for users who have no flags.
func OnCommandLine(advice string) string { return onCommandLine + advice }

// Way is the way in which the user specified a job. It determines the syntax in which settings are recommended.
type Way int

// These are the ways to give a job.
const (
	Flag    Way = iota // command-line flags, with or without a job file
	JobFile            // a job file without flags
	Go                 // a lockstep.Job value in the Go API
	Cmd                // command-line flags on Windows
)

var (
	setting  = regexp.MustCompile("`--set (?:'[^`=\n]+=[^`\n]*'|[^`=' \n]+=[^`' \n]*)`")
	word     = regexp.MustCompile(`(?:` + setting.String() + `|\S)+`)
	plainKey = regexp.MustCompile(`^[\pL\d_.\[\]-]+$`)
)

// Spell rewrites the --set flags that [Set] has put into a message, using the syntax in which the user specified the
// job. It removes the advice of [OnCommandLine] if the user has no flags.
func (w Way) Spell(message string) string {
	if w == Flag {
		return message
	}
	if w != Cmd {
		message = commandLineAdvice.ReplaceAllLiteralString(message, "")
	}

	return setting.ReplaceAllStringFunc(message, func(flag string) string {
		override := strings.TrimPrefix(strings.Trim(flag, "`"), "--set ")
		if override[0] == '\'' {
			override = strings.ReplaceAll(override[1:len(override)-1], `'\''`, "'")
		}
		switch w {
		case Go:
			return fmt.Sprintf("`Set: []string{%q}`", override)
		case Cmd:
			return "`--set " + cmdWord(override) + "`"
		}

		path, value, _ := strings.Cut(override, "=")
		if !plainKey.MatchString(path) {
			path = quote(path)
		}
		return "`" + path + ": " + value + "`"
	})
}

// Words splits a message into words for line wrapping. A recommended --set flag is never split, even if it contains
// spaces.
func Words(message string) []string { return word.FindAllString(message, -1) }

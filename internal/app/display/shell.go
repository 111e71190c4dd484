package display

import "strings"

// ShellWord quotes an argument if a shell would split or expand it.
func ShellWord(s string) string {
	if !strings.ContainsAny(s, " \t\"'`$&;|<>()*?[]#!") {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

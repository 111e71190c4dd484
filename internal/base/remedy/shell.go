package remedy

import (
	"regexp"
	"runtime"
	"strings"
)

// Shell returns the way in which users of this system type flags.
func Shell() Way {
	if runtime.GOOS == "windows" {
		return Cmd
	}
	return Flag
}

// ShellWord quotes an argument of a command if the shell of this system would split or expand it.
func ShellWord(s string) string {
	if Shell() == Cmd {
		return cmdWord(s)
	}
	return posixWord(s)
}

// ShellPath is [ShellWord] for a path that is a positional argument, which must not look like a flag.
func ShellPath(path string) string {
	if strings.HasPrefix(path, "-") {
		path = "./" + path
	}
	return ShellWord(path)
}

// shellSyntax has the characters that need quotes in a POSIX shell, in cmd.exe or in PowerShell, apart from the backslash.
const shellSyntax = " \t\n\"'`$&;|<>()*?[]{}#!^"

func posixWord(s string) string {
	if s != "" && s[0] != '~' && !strings.ContainsAny(s, shellSyntax+`\`) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

// beforeQuote matches the backslashes that stand before a quote, or before the closing one.
var beforeQuote = regexp.MustCompile(`(\\+)("|$)`)

// cmdWord quotes for two parsers. The program splits its command line, and reads \" as a quote. Before that,
// cmd.exe takes every quote for the start or the end of a string, and outside of those its operators need a caret.
// No quotes keep it from expanding the %NAME% of a variable that is set.
func cmdWord(s string) string {
	if s != "" && !strings.ContainsAny(s, shellSyntax) {
		return s
	}

	carets := strings.NewReplacer("^", "^^", "&", "^&", "|", "^|", "<", "^<", ">", "^>")
	parts := strings.Split(beforeQuote.ReplaceAllString(s, "$1$1$2"), `"`)
	for i := 1; i < len(parts); i += 2 {
		parts[i] = carets.Replace(parts[i])
	}
	end := `"`
	if len(parts)%2 == 0 { // or cmd.exe would take the rest of the line for a string
		end = `^"`
	}
	return `"` + strings.Join(parts, `\"`) + end
}

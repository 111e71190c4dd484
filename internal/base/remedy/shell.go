package remedy

import (
	"regexp"
	"runtime"
	"strings"
)

// Shell returns the syntax in which to recommend command-line flags on this operating system, so that their quoting
// suits its shell.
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

// ShellPath quotes a path for use as a positional argument. It works like [ShellWord], but puts ./ before a path that
// would look like a flag.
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

// beforeQuote matches a run of backslashes before a double quote, or at the end of the string, where the closing quote
// will follow.
var beforeQuote = regexp.MustCompile(`(\\+)("|$)`)

// cmdWord quotes an argument for a Windows command line, which is parsed twice. First, cmd.exe treats every double
// quote as the start or end of a string, and its operators must be escaped with a caret outside strings. Then the
// program splits the line into arguments, and reads \" as a literal quote. No quoting can keep cmd.exe from expanding
// %NAME% if that variable is set.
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
	// After an odd number of inner quotes, the closing quote must be escaped. Otherwise cmd.exe would treat the rest of
	// the line as a string.
	if len(parts)%2 == 0 {
		end = `^"`
	}
	return `"` + strings.Join(parts, `\"`) + end
}

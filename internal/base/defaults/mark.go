package defaults

import (
	"bytes"
	"fmt"
	"regexp"
	"strconv"
)

// Mark records which version of the defaults applies to a job, and whether they have already been filled in (resolved).
// A job file without a mark has the zero value.
//
// Users state the version in the job's version field. Within a cluster the mark is a YAML comment instead, because the
// workers and coordinators of release 0.8 reject that field. Release 0.8 also wrote the comment into users' files.
type Mark struct {
	Version  Version
	Resolved bool
}

// EndsDefaults reports whether a job with this mark must be protected from further defaults for its precision,
// calibration, data rules or numerics version. That applies only to a job whose defaults have already been filled in,
// and only if its version predates Table.NormalForm or is too new for this program. For other such jobs, filling in the
// defaults again changes nothing anyway.
func (m Mark) EndsDefaults() bool {
	return m.Resolved && (m.Version > Newest || !m.Version.Table().NormalForm)
}

// DropField is the override that removes the version field from a job file. It is applied when the version has been
// moved into a comment such as "# lockstep: defaults 3" (see Mark).
const DropField = "version=null"

const markPrefix = "# lockstep: "

var markLine = regexp.MustCompile(`(?m)^` + markPrefix + `(resolved with )?defaults ([1-9]\d{0,3})[ \r]*$`)

// MarkOf parses the first mark comment in a job file, such as "# lockstep: defaults 3". It returns the zero Mark if
// there is none.
func MarkOf(text []byte) Mark {
	if !bytes.Contains(text, []byte(markPrefix)) { // This check is much faster than the regular expression.
		return Mark{}
	}
	found := markLine.FindSubmatch(text)
	if found == nil {
		return Mark{}
	}
	version, _ := strconv.Atoi(string(found[2])) // The pattern allows at most four digits, so this cannot fail.
	return Mark{Version: Version(version), Resolved: found[1] != nil}
}

// Unmarked returns a job file without its version comments, such as "# lockstep: defaults 3". Line numbers are
// preserved.
func Unmarked(text []byte) []byte { return markLine.ReplaceAll(text, nil) }

var markLike = regexp.MustCompile(`#[ \t]*(?:[lL]ockstep|LOCKSTEP).{0,20}(?:[dD]ef|DEF)[a-zA-Z]*[ \t:=]*(\d{1,4})`)

// MisspelledMark looks for a comment that resembles the mark "# lockstep: defaults N". It returns the comment's line
// number, or 0 if there is none, and the version that the comment seems to mean.
func MisspelledMark(text []byte) (line int, meant Version) {
	at := markLike.FindSubmatchIndex(text)
	if at == nil {
		return 0, 0
	}
	version, _ := strconv.Atoi(string(text[at[2]:at[3]])) // The pattern allows at most four digits, so this cannot fail.
	return 1 + bytes.Count(text[:at[0]], []byte("\n")), Version(version)
}

// AddTo appends the version of the defaults to a job file, as a comment such as "# lockstep: defaults 3", unless the
// file already has such a comment. The comment goes at the end so that line numbers are preserved.
func (m Mark) AddTo(text []byte) []byte {
	if m.Version == 0 || MarkOf(text).Version != 0 {
		return text
	}
	state := ""
	if m.Resolved {
		state = "resolved with "
	}
	return fmt.Appendf(nil, "%s\n%s%sdefaults %d\n", bytes.TrimSuffix(text, []byte("\n")), markPrefix, state, m.Version)
}

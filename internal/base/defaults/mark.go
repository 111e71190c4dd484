package defaults

import (
	"bytes"
	"fmt"
	"regexp"
	"strconv"
)

// Mark says which defaults a job gets, and whether it has them already. An unmarked job has the zero value.
//
// Users state the version in a field. Within a cluster it is a comment, which release 0.8 also wrote into users' files:
// the workers and coordinators of that release refuse the field.
type Mark struct {
	Version  Version
	Resolved bool
}

// EndsDefaults reports whether the job gets no precision, calibration, rules or edition that it lacks. A job in
// normal form needs no such mark, because resolving it again changes nothing, unless a later release has resolved it.
func (m Mark) EndsDefaults() bool {
	return m.Resolved && (m.Version > Newest || !m.Version.Table().NormalForm)
}

// DropField is the override that removes the field version from a job file that has got a mark instead.
const DropField = "version=null"

const markPrefix = "# lockstep: "

var markLine = regexp.MustCompile(`(?m)^` + markPrefix + `(resolved with )?defaults ([1-9]\d{0,3})[ \r]*$`)

// MarkOf returns the first mark in a job file.
func MarkOf(text []byte) Mark {
	if !bytes.Contains(text, []byte(markPrefix)) { // much faster than the pattern
		return Mark{}
	}
	found := markLine.FindSubmatch(text)
	if found == nil {
		return Mark{}
	}
	version, _ := strconv.Atoi(string(found[2])) // at most four digits
	return Mark{Version: Version(version), Resolved: found[1] != nil}
}

// Unmarked returns a job file without its marks. All lines keep their numbers.
func Unmarked(text []byte) []byte { return markLine.ReplaceAll(text, nil) }

var markLike = regexp.MustCompile(`#[ \t]*(?:[lL]ockstep|LOCKSTEP).{0,20}(?:[dD]ef|DEF)[a-zA-Z]*[ \t:=]*(\d{1,4})`)

// MisspelledMark returns the line of a comment that resembles a mark, or 0, and the version that it seems to mean.
func MisspelledMark(text []byte) (line int, meant Version) {
	at := markLike.FindSubmatchIndex(text)
	if at == nil {
		return 0, 0
	}
	version, _ := strconv.Atoi(string(text[at[2]:at[3]])) // at most four digits
	return 1 + bytes.Count(text[:at[0]], []byte("\n")), Version(version)
}

// AddTo returns a job file with the mark, unless it has one. It comes last, so that all lines keep their numbers.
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

package defaults

import (
	"bytes"
	"fmt"
	"regexp"
	"strconv"
)

// Mark says which defaults a job gets, and whether it has them already. An unmarked job has the zero value.
//
// In a job file it is a comment, because workers and coordinators of release 0.7 refuse unknown fields.
type Mark struct {
	Version  Version
	Resolved bool
}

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

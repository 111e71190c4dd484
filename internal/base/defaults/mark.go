package defaults

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
)

// Version identifies a release in stored jobs and searches. Release 0.6 has version 1, and each later release has the
// next number. The zero value means that the release is unknown.
type Version int

// These are the versions of the releases whose stored jobs differ in their form.
const (
	Release06  Version = 1
	Release07  Version = 2
	Release08  Version = 3
	Release09  Version = 4 // the first release that writes resolved jobs in normal form
	Release010 Version = 5
	Release012 Version = 7 // the last release whose resolved files lack the field "resolved"

	// Newest is the version of this release.
	Newest Version = buildinfo.FeatureLevel - 7
)

// Release returns the name of the version, such as "0.9".
func (v Version) Release() string { return fmt.Sprint("0.", int(v)+5) }

// Releases returns the names of all versions, from Release06 to Newest.
func Releases() (names []string) {
	for v := Release06; v <= Newest; v++ {
		names = append(names, v.Release())
	}
	return names
}

// Mark records whether a job is resolved, and by which release.
//
// In a file for users, the fields "resolved" and "version" hold the mark. In requests, in the Raft log and in
// checkpoints it is the comment "# lockstep: resolved with defaults N" instead, because release 0.12 rejects the field.
// Without the words "resolved with", the comment asks a coordinator of that release for its defaults of version N.
type Mark struct {
	Version  Version
	Resolved bool
}

// MarkOf returns the mark in the comments of a job's text, or the zero Mark if there is none.
func MarkOf(text []byte) Mark {
	for line := range bytes.Lines(text) {
		if m := ParseMark(line); m.Version != 0 {
			return m
		}
	}
	return Mark{}
}

// ParseMark returns the mark that a line of text holds, or the zero Mark if it is any other line.
func ParseMark(line []byte) Mark {
	rest, isMark := bytes.CutPrefix(line, []byte("# lockstep: "))
	if !isMark {
		return Mark{}
	}
	words, resolved := strings.CutPrefix(strings.TrimRight(string(rest), " \r\n"), "resolved with ")
	digits, isMark := strings.CutPrefix(words, "defaults ")
	number, err := strconv.ParseUint(digits, 10, 12)
	if !isMark || err != nil || number == 0 {
		return Mark{}
	}
	return Mark{Version: Version(number), Resolved: resolved}
}

// AddTo appends the mark to a job's text as a comment, unless the text already has one. The comment goes at the end so
// that line numbers are preserved.
func (m Mark) AddTo(text []byte) []byte {
	if m.Version == 0 || MarkOf(text).Version != 0 {
		return text
	}
	state := ""
	if m.Resolved {
		state = "resolved with "
	}
	return fmt.Appendf(nil, "%s\n# lockstep: %sdefaults %d\n", bytes.TrimSuffix(text, []byte("\n")), state, m.Version)
}

// DropVersion is the override that removes the field "version". A client sends it together with a mark, because the
// previous release may not know the version. It is not a setting of the user.
const DropVersion = "version=null"

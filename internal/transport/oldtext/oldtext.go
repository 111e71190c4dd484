// Package oldtext extracts facts from message texts for which there is no field: from the events and reasons that
// earlier releases have stored, and from one refusal that release 0.12 sends and expects. The package is frozen: it
// matches the wording of those releases, however today's messages are worded.
package oldtext

import (
	"regexp"
	"strings"
)

var (
	routine = regexp.MustCompile(`^checkpoint at [^:]* (is durable$|registered, sha256 )`)
	ready   = regexp.MustCompile(`^ready: \d+ free, \d+ needed$`)
)

// OtherCluster is the prefix of the error with which a coordinator refuses a member of another cluster. Clients
// of release 0.12 recognize the refusal only by these words, so coordinators still send them.
const OtherCluster = "another cluster answers: "

// CutOtherCluster reports whether a message begins with [OtherCluster], and returns the text after that prefix.
func CutOtherCluster(message string) (rest string, ok bool) {
	return strings.CutPrefix(message, OtherCluster)
}

// Routine reports whether an event message only records a successful checkpoint.
func Routine(message string) bool { return routine.MatchString(message) }

// UsualStart reports whether the reason for starting a job is simply that enough workers were free.
func UsualStart(reason string) bool { return ready.MatchString(reason) }

// Package oldtext reads facts from the messages of release 0.8 and older, whose coordinators and stored runs have no
// fields for them. It is frozen: its texts are those of these releases, whatever today's messages say.
package oldtext

import (
	"regexp"
	"strings"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

var (
	routine = regexp.MustCompile(`^checkpoint at [^:]* (is durable$|registered, sha256 )`)
	ready   = regexp.MustCompile(`^ready: \d+ free, \d+ needed$`)
)

// OtherCluster begins a coordinator's refusal of a member of another cluster. Released clients recognize the refusal
// only by these words, so coordinators still send them.
const OtherCluster = "another cluster answers: "

// CutOtherCluster returns the rest of such a refusal, and reports whether the message is one.
func CutOtherCluster(message string) (rest string, ok bool) {
	return strings.CutPrefix(message, OtherCluster)
}

// ClientWait returns the wait of a job for its callback or its batches, or nil. From a text, it lacks epoch and step.
func ClientWait(j *pb.Job) *pb.Wait {
	if w := j.GetWait(); w != nil && w.Kind != pb.Wait_KIND_MEMORY {
		return w
	}

	before, after, waits := strings.Cut(j.GetReason(), "waiting for its client")
	if !waits || j.GetEndedAt() != nil {
		return nil
	}
	w := &pb.Wait{Kind: pb.Wait_KIND_CALLBACK, Suspended: before != "", ClientLost: strings.HasPrefix(after, ", which is not connected")}
	if strings.Contains(after, "the batch of step") {
		w.Kind = pb.Wait_KIND_BATCH
	}
	return w
}

// WarningOf returns the first of a job's warnings that a worker has given, or "".
func WarningOf(j *pb.Job, worker string) string {
	workers := j.GetWarningWorkers()
	for i, warning := range j.GetWarnings() {
		if i < len(workers) && workers[i] == worker || len(workers) == 0 && strings.HasPrefix(warning, "worker "+worker+": ") {
			return warning
		}
	}
	return ""
}

// Routine reports whether an event is about a checkpoint that went well.
func Routine(message string) bool { return routine.MatchString(message) }

// UsualStart reports whether a reason says only that enough workers were free.
func UsualStart(reason string) bool { return ready.MatchString(reason) }

// Outcome reports whether the job of a release has ended or is unknown, and whether it has succeeded.
func Outcome(r *pb.Release) (ended, succeeded bool) {
	switch r.GetReason() {
	case "the job is succeeded":
		return true, true
	case "the job is failed", "the job is cancelled", "no such job":
		return true, false
	}
	return r.GetEnded(), r.GetSucceeded()
}

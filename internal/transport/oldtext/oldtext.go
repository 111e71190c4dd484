// Package oldtext extracts structured facts from the message texts of release 0.8 and older. The coordinators and
// stored runs of those releases have no fields for these facts. The package is frozen: it matches the wording of those
// releases, however today's messages are worded.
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

// OtherCluster is the prefix of the error with which a coordinator refuses a member of another cluster. Released
// clients recognize the refusal only by these words, so coordinators still send them.
const OtherCluster = "another cluster answers: "

// CutOtherCluster reports whether a message begins with [OtherCluster], and returns the text after that prefix.
func CutOtherCluster(message string) (rest string, ok bool) {
	return strings.CutPrefix(message, OtherCluster)
}

// ClientWait returns the details of a job's wait for its client, which must answer a callback or send batches. It
// returns nil if the job is not waiting for its client. Old coordinators describe the wait only in the job's reason
// text, and the result then has no epoch or step.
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

// WarningOf returns the first of a job's warnings that came from the given worker, or "" if there is none.
func WarningOf(j *pb.Job, worker string) string {
	workers := j.GetWarningWorkers()
	for i, warning := range j.GetWarnings() {
		if i < len(workers) && workers[i] == worker || len(workers) == 0 && strings.HasPrefix(warning, "worker "+worker+": ") {
			return warning
		}
	}
	return ""
}

// Routine reports whether an event message only records a successful checkpoint.
func Routine(message string) bool { return routine.MatchString(message) }

// UsualStart reports whether the reason for starting a job is simply that enough workers were free.
func UsualStart(reason string) bool { return ready.MatchString(reason) }

// Outcome derives a job's status from the message with which a coordinator releases a worker from that job. The first
// result is true if the job has ended or is unknown to the coordinator. The second is true if the job finished
// successfully.
func Outcome(r *pb.Release) (ended, succeeded bool) {
	switch r.GetReason() {
	case "the job is succeeded":
		return true, true
	case "the job is failed", "the job is cancelled", "no such job":
		return true, false
	}
	return r.GetEnded(), r.GetSucceeded()
}

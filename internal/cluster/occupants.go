package cluster

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// maxNamed is the maximum number of users, and of jobs per user, that Occupants lists by name.
const maxNamed = 3

// Occupants returns a summary of which users and jobs hold workers, given the jobs that are not archived. The summary
// changes too often to be stored in the Reason of every waiting job, so [Job.WithOccupants] adds it when a reason is
// displayed.
func Occupants(jobs []*Job) string {
	workers, ids := map[string]int{}, map[string][]string{}
	for _, j := range jobs {
		n := 0
		j.reservations(func(string) { n++ })
		if n > 0 {
			workers[j.Owner], ids[j.Owner] = workers[j.Owner]+n, append(ids[j.Owner], j.ID)
		}
	}
	var parts []string
	for _, user := range slices.SortedFunc(maps.Keys(workers), func(a, b string) int { return cmp.Or(workers[b]-workers[a], cmp.Compare(a, b)) }) {
		if user == "" {
			parts = append(parts, fmt.Sprintf("%d on %s", workers[user], firstOf(ids[user], ", ")))
		} else {
			parts = append(parts, fmt.Sprintf("%s has %d (%s)", user, workers[user], firstOf(ids[user], ", ")))
		}
	}
	return firstOf(parts, "; ")
}

func firstOf(all []string, separator string) string {
	if len(all) > maxNamed {
		return fmt.Sprintf("%s and %d more", strings.Join(all[:maxNamed], separator), len(all)-maxNamed)
	}
	return strings.Join(all, separator)
}

// WithOccupants returns the job's Reason for display. If the job is waiting for workers that other jobs hold, the text
// includes a summary of those jobs and their users, which the given function supplies.
//
// For a running job, WithOccupants omits what has become outdated: how many workers were free at the start, and the
// fault that caused a restart, once the job has made progress again. The job's log keeps both.
func (j *Job) WithOccupants(occupants func() string) string {
	why := j.Why()
	recovered := j.Cause.Fault != "" && j.Attempts == 0
	if j.Phase == Running && (why.Kind == workersReady || recovered) {
		return string(Running)
	}
	if why.Kind != awaitsOtherJobs || occupants() == "" {
		return j.Reason
	}

	fault := why.faultNote()
	return j.Reason[:max(len(j.Reason)-len(fault), 0)] + ": " + occupants() + fault
}

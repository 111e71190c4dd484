package cluster

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// maxNamed is the number of users, and of jobs of each, that Occupants names.
const maxNamed = 3

// Occupants says who holds the workers, given the recent jobs. It changes too often to be part of the stored reasons
// of all waiting jobs: see WithOccupants.
func Occupants(jobs []*Job) string {
	workers, ids := map[string]int{}, map[string][]string{}
	for _, j := range jobs {
		n := 0
		if j.reservations(func(string) { n++ }); n > 0 {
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

// WithOccupants returns the reason of a job. If it waits for the workers of other jobs, that includes the result of occupants.
// It leaves out how many workers were free when a running job started, which is soon untrue.
func (j *Job) WithOccupants(occupants func() string) string {
	why := j.Why()
	if j.Phase == Running && why.Kind == workersReady {
		return string(Running)
	}
	if why.Kind != awaitsOtherJobs || occupants() == "" {
		return j.Reason
	}

	fault := why.faultNote()
	return j.Reason[:max(len(j.Reason)-len(fault), 0)] + ": " + occupants() + fault
}

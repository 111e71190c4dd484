package siblings

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
)

// This file answers the questions that `lockstep run` has about a sibling before and after its own coordinator runs.

// EarlierReleases implements coordinator.Sibling.EarlierReleases.
func (s Sibling) EarlierReleases() (releases []string) {
	jobs, _ := Read(s.DataDir) // Ignore the errors here, because Finder.Adopt reports them.
	for _, j := range jobs {
		if j.Phase == cluster.Succeeded || j.SavedSteps() == 0 || j.Search != "" {
			continue
		}
		spec, _ := found{s, j}.spec()

		// Ignore the versions from before `lockstep run`. A complete job file gets one of them in every release.
		if version := defaults.MarkOf(spec).Version; version >= defaults.Release010 && version < defaults.Newest {
			releases = append(releases, version.Release())
		}
	}
	return releases
}

// Compare compares the jobs of a sibling with the given jobs of another coordinator. It implements
// coordinator.Sibling.Compare.
func (s Sibling) Compare(own []*cluster.Job) (repeated, missing int, err error) {
	jobs, err := Read(s.DataDir)
	isNewest := true
	for _, j := range slices.Backward(jobs) {
		if j.Followed {
			continue
		}
		saved := j.SavedSteps()
		isAhead := func(twin *cluster.Job) bool { return j.IsTwin(twin) && (twin.SavedSteps() >= saved || twin.Followed) }

		// A model that its client has received is not needed again, nor is an earlier trial of a search. The newest job
		// always counts, because a launch that has not repeated it was doing something else, such as another point of a
		// sweep with the same first stage.
		switch {
		case s.offers(j) && slices.ContainsFunc(own, isAhead):
			repeated++
		case saved > 0 && (isNewest || !j.Call.Collected && j.Search == ""):
			missing++
		}
		isNewest = isNewest && saved == 0
	}
	return repeated, missing, err
}

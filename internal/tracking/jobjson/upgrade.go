package jobjson

import (
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Upgrade describes the progress of a rolling upgrade.
type Upgrade struct {
	// Release is the newest release that any node runs.
	Release string `json:"release"`
	// CoordinatorsLeft and WorkersLeft list the nodes that do not run the newest release yet. A coordinator that is
	// down is listed only while the upgrade can still be undone. A worker that is down is listed only if the leader
	// rejects its version.
	CoordinatorsLeft []string `json:"coordinators_left"`
	WorkersLeft      []string `json:"workers_left"`
	// Reversible is true if the coordinators can still be downgraded to the previous release.
	Reversible bool `json:"reversible"`
	// Summary describes the progress in one line for users.
	Summary string `json:"summary"`
}

// UpgradeOf returns the progress of a rolling upgrade, or nil if none is under way. It also works with the response of
// a leader that runs the previous release.
func UpgradeOf(r *pb.NodesResponse) *Upgrade {
	coordinators := r.GetCoordinators()
	workers := slices.DeleteFunc(slices.Clone(r.GetWorkers()), func(w *pb.Worker) bool { return !w.Alive && w.Incompatible == "" })
	u := &Upgrade{Release: newestRelease(coordinators, workers), CoordinatorsLeft: []string{}, WorkersLeft: []string{}}
	older := func(version string) bool { return buildinfo.CompareReleases(version, u.Release) < 0 }

	olderMember := func(c *pb.Coordinator) bool { return c.Alive && c.Trouble == "" && older(c.Version) }
	u.Reversible = r.GetLogUpgradePending() || slices.ContainsFunc(coordinators, olderMember)
	for _, c := range coordinators {
		if older(c.Version) && (c.Alive || u.Reversible) {
			u.CoordinatorsLeft = append(u.CoordinatorsLeft, c.Id)
		}
	}
	for _, w := range workers {
		if older(w.Version) {
			u.WorkersLeft = append(u.WorkersLeft, w.Id)
		}
	}
	left := slices.Concat(u.CoordinatorsLeft, u.WorkersLeft)
	if len(left) == 0 {
		return nil
	}

	u.Summary = fmt.Sprintf("upgrade to %s: %d of %d coordinators, %d of %d workers; left: %s", u.Release,
		len(coordinators)-len(u.CoordinatorsLeft), len(coordinators), len(workers)-len(u.WorkersLeft), len(workers), suggest.Shortened(left))
	// Once all coordinators are upgraded, the leader is about to raise the Raft log version, which rules out a
	// downgrade.
	u.Reversible = u.Reversible && len(u.CoordinatorsLeft) > 0
	if u.Reversible {
		u.Summary += "; the previous release can still be put back"
	}
	return u
}

func newestRelease(coordinators []*pb.Coordinator, workers []*pb.Worker) string {
	versions := []string{""}
	for _, c := range coordinators {
		versions = append(versions, c.Version)
	}
	for _, w := range workers {
		versions = append(versions, w.Version)
	}
	return buildinfo.ReleaseOf(slices.MaxFunc(versions, buildinfo.CompareReleases))
}

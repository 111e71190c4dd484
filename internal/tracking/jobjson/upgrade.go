package jobjson

import (
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Upgrade says how far a rolling upgrade has come.
type Upgrade struct {
	// Release is the newest one among the nodes.
	Release string `json:"release"`
	// CoordinatorsLeft and WorkersLeft name those that lack it. A lost coordinator counts while the upgrade
	// is Reversible; a lost worker never does.
	CoordinatorsLeft []string `json:"coordinators_left"`
	WorkersLeft      []string `json:"workers_left"`
	// Reversible means that the previous release can still be put back on the coordinators.
	Reversible bool `json:"reversible"`
	// Summary says all that in a line.
	Summary string `json:"summary"`
}

// UpgradeOf returns nil unless an upgrade is under way. The leader may be of the previous release.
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
	u.Reversible = u.Reversible && len(u.CoordinatorsLeft) > 0 // otherwise the leader is about to raise the log version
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

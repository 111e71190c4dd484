package sessions

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/convert"
)

// clearBlameInMixedRing keeps workers from being blamed for diverging results if the job's workers run different
// lockstep releases. A majority vote would then show only which release has more workers, not which machine is faulty.
// The job is still rolled back, and then fails.
func (srv *Server) clearBlameInMixedRing(j *cluster.Job, op *cluster.Mismatch) {
	releases := srv.releases(j, append([]string{op.Worker}, op.Suspects...))
	if len(releases) < 2 {
		return
	}

	srv.Log.Warn("workers computed different results, possibly because they run different lockstep releases. "+
		"Install the same release on all workers", zap.String("job", j.ID), zap.String("report", op.Error))
	op.Outvoted = false
	op.Error = convert.Truncate(fmt.Sprintf("workers that run the releases %s computed different results. That may be a bug in lockstep rather than a faulty machine. Install one release on all workers, then resume the job", strings.Join(releases, " and ")))
}

// releases returns the distinct lockstep releases that the members of j and the given extra workers run, in ascending
// order.
func (srv *Server) releases(j *cluster.Job, workers []string) []string {
	found := map[string]bool{}
	for _, m := range j.Members {
		// Include the release recorded in the job, because the worker may have restarted since, or may not have
		// connected to this leader yet.
		found[m.Release] = true
		workers = append(workers, m.Worker)
	}

	srv.mu.Lock()
	defer srv.mu.Unlock()
	for _, id := range workers {
		if s := srv.sessions[id]; s != nil {
			found[s.release] = true
		}
	}

	delete(found, "")
	return slices.SortedFunc(maps.Keys(found), buildinfo.CompareReleases)
}

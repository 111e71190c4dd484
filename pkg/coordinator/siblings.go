package coordinator

import (
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/siblings"
)

// Sibling is the data directory of another temporary cluster, whose jobs a coordinator may continue. See
// [Config.Siblings].
type Sibling struct {
	DataDir string
	// SameScript means that the sibling served an earlier run of the script that submits this cluster's jobs. Only then
	// are jobs with callbacks or with batches from a loader continued, because their settings and data do not fully
	// describe them.
	SameScript bool
}

// Compare tells whether a sibling is still needed, given the data directory of a stopped coordinator. It returns the
// number of the sibling's jobs that this coordinator has trained at least as far, and the number of jobs whose progress
// would be lost without the sibling. With onlyFinished, the coordinator's unfinished jobs are ignored.
func (s Sibling) Compare(dataDir string, onlyFinished bool) (repeated, missing int, err error) {
	return siblings.Sibling(s).Compare(dataDir, onlyFinished)
}

// DeletedJobs returns the number of jobs that have been deleted from the sibling.
func (s Sibling) DeletedJobs() int { return len(siblings.Deleted(s.DataDir)) }

// newPublisher returns the function that publishes this coordinator's jobs for its siblings. The function does nothing
// if the coordinator has no siblings.
func (c *Coordinator) newPublisher() func() error {
	if c.conf.Siblings == nil {
		return func() error { return nil }
	}
	return (&siblings.Publisher{DataDir: c.conf.DataDir, State: c.fsm.Clone}).Publish
}

// deleteWithSiblings deletes a job, and records that the siblings' copies of it are no longer needed either.
func (c *Coordinator) deleteWithSiblings(op *cluster.Delete) (string, error) {
	j, missing := c.fsm.Job(op.Job)
	id, err := c.proposeAsync(op)()
	if err == nil && missing == nil {
		_ = siblings.RecordDeletion(c.conf.DataDir, j) // Ignore the error: at worst, a sibling's folder is not deleted.
	}
	return id, err
}

// siblings returns the finder for the jobs of this coordinator's siblings, or nil if it has none.
func (c *Coordinator) siblings() *siblings.Finder {
	if c.conf.Siblings == nil {
		return nil
	}
	list := func() (all []siblings.Sibling) {
		for _, s := range c.conf.Siblings() {
			all = append(all, siblings.Sibling(s))
		}
		return all
	}
	return &siblings.Finder{List: list, Own: c.fsm.Recent, Import: c.files.Import, SameSettings: c.sameSettings}
}

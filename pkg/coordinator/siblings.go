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
	// WorkerCheckpoints lists the checkpoint folders that the sibling's workers have left on this machine. If they were
	// killed, these may hold newer checkpoints than DataDir does.
	WorkerCheckpoints []string
}

// Progress returns how many steps of each training the stopped coordinator with the given data directory has saved, for
// [Sibling.Compare]. A deleted job counts with the steps that it had saved. With onlyFinished, the unfinished jobs that
// still exist are left out.
func Progress(dataDir string, onlyFinished bool) (map[string]int64, error) {
	return siblings.Progress(dataDir, onlyFinished)
}

// Compare counts the sibling's checkpoints and models. reached counts those whose training has come at least as far in
// the given [Progress], and ahead counts all others.
func (s Sibling) Compare(progress map[string]int64) (reached, ahead int, err error) {
	return siblings.Sibling(s).Compare(progress)
}

// DataCopies returns the paths of the sibling's uploads and shards. No other coordinator uses these, because every
// submission brings its own data. The files of checkpoints and models are never among them.
func (s Sibling) DataCopies() []string { return siblings.Sibling(s).DataCopies() }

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

// deleteWithSiblings deletes a job, and records how far it had come, so that it still supersedes the siblings' copies.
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
	return &siblings.Finder{List: list, Own: c.fsm.Recent, Import: c.files.Import, ImportCheckpoint: c.files.ImportCheckpoint, Relate: c.intake.Relate}
}

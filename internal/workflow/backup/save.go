// Package backup saves the jobs and models of a cluster to a file, and restores them.
//
// A backup without models is just the coordinators' replicated state, in the format of package backupfile. A backup
// with models is a ZIP archive that contains that state and the model files. The cluster may store a fine-tuned model
// as a delta: only the tensors that differ from its base, the weights from which training started. The archive stores
// such a model in the same way, with the base files as separate entries.
//
// Each model file is downloaded from the cluster. If the cluster has lost a file, it is copied from the old archive
// that is being replaced.
//
// Overwriting a backup loses only the jobs that were deleted from the cluster. The old file is kept under another name
// if it has other jobs, models or certificate revocations that the new backup lacks, if it belongs to another cluster,
// or if it cannot be read as a backup.
package backup

import (
	"archive/zip"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/storage/backupfile"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/pkg/client"
)

const (
	stateName     = "state.json.gz"
	modelsDir     = "models/"
	basesDir      = "bases/" // Files in basesDir and optimizersDir are named after their hex SHA-256.
	optimizersDir = "optimizers/"
)

func modelName(j backupfile.Job) string { return modelsDir + j.ID + outfile.ModelSuffix }

func optimizerName(j backupfile.Job) string { return optimizersDir + j.Optimizer.SHA256 }

func indexOf(state []byte) (backupfile.Index, error) {
	saved, err := backupfile.Unpack(state)
	if err != nil {
		return backupfile.Index{}, err
	}
	return saved.Index()
}

// Save writes a backup of the cluster to path. If the cluster has lost some models, Save still writes the file, and
// then returns an error that lists them.
func Save(ctx context.Context, c *client.Client, out io.Writer, path string, models bool) error {
	if err := outfile.Check(path); err != nil {
		return err
	}
	state, jobs, err := c.Backup(ctx)
	if err != nil {
		return err
	}
	a := &archive{client: c, old: openPrevious(path), sizes: map[string]int64{}, complete: map[string]bool{}}
	defer a.old.close()
	if a.index, err = indexOf(state); err != nil {
		return err
	}
	err = outfile.ReplacePrivate(path, func(w io.Writer) (err error) {
		if models {
			err = a.write(ctx, w, state)
		} else {
			_, err = w.Write(state)
		}
		if err != nil {
			return err
		}
		// Move the old file aside, if necessary, only now that the new backup is complete.
		return a.old.closeAndPreserve(a, out)
	})
	if err != nil {
		return err
	}
	what := display.Plural(int(jobs), "job")
	if models {
		what += " and " + display.Plural(a.models, "model")
	}
	_, err = fmt.Fprintf(out, "saved %s to %s\n", what, path)
	noteDatasets(ctx, c, out, "keep their files")
	if len(a.withoutOptimizer) > 0 {
		fmt.Fprintf(out, "the backup lacks the optimizer's state of %s, which no running coordinator has; the models do not need it\n", suggest.Shortened(a.withoutOptimizer))
	}
	if lacking := a.index.Incomplete; len(lacking) > 0 {
		a.problems = append(a.problems, fmt.Errorf("the backup lacks the job files of %s, because no running coordinator has them. "+
			"Start the other coordinators, or restore an older backup. If neither is possible, download "+
			"the models of those jobs and delete the jobs", suggest.Shortened(lacking)))
	}
	return errors.Join(append(a.problems, err)...)
}

// noteDatasets prints the names of the cluster's datasets, to remind the user that a backup does not contain their
// files.
func noteDatasets(ctx context.Context, c *client.Client, out io.Writer, remedy string) {
	versions, _ := c.DataSets(ctx) // Ignore the error: this note is optional, and the command has already done its work.
	var names []string
	for _, v := range versions {
		names = append(names, v.Name)
	}
	names = slices.Compact(names)
	if len(names) > 0 {
		fmt.Fprintf(out, "the backup has only the names of the datasets (%s): %s\n", suggest.Shortened(names), remedy)
	}
}

// archive writes a ZIP backup that includes models. If the cluster has lost a model, the problem is recorded and the
// other models are still saved.
type archive struct {
	client *client.Client
	index  backupfile.Index
	old    *previous
	files  *zip.Writer

	sizes map[string]int64 // bytes written so far, by entry name
	// complete is the set of models for which the archive contains every file. Its keys are the hashes of the models'
	// weights.
	complete map[string]bool
	models   int
	problems []error
	failed   error // failed is the first error that makes the whole archive unusable.

	withoutOptimizer []string // withoutOptimizer lists the ids of the jobs whose optimizer state is lost.
}

func (a *archive) write(ctx context.Context, w io.Writer, state []byte) error {
	a.files = zip.NewWriter(w)
	_, a.failed = (&entry{archive: a, name: stateName}).Write(state)
	for _, j := range a.index.Jobs {
		if j.Phase == string(cluster.Succeeded) && a.failed == nil {
			a.addModel(ctx, j)
			a.addOptimizer(ctx, j)
		}
	}
	return cmp.Or(a.failed, a.files.Close())
}

// addModel writes a job's model to the archive in the form in which the coordinators store it, which may be a delta
// plus base files. If a base file is unavailable, addModel tries to save a self-contained copy of the model, and saves
// the bare delta only as a last resort.
func (a *archive) addModel(ctx context.Context, j backupfile.Job) {
	var lost error // lost is the first error with which the cluster reported that one of the model's files is missing.
	// add downloads one file into the archive, unless it is there already, and reports whether the archive has it. If
	// the cluster has lost the file, add copies it from the old backup.
	add := func(name, sum string, download func(io.Writer) error) bool {
		if a.sizes[name] > 0 || a.failed != nil {
			return true
		}
		to := &entry{archive: a, name: name}
		err := download(to)
		if a.sizes[name] == 0 && refusedWith(err, codes.FailedPrecondition, codes.NotFound) {
			lost, err = cmp.Or(lost, err), a.old.copy(to, name, sum)
		}
		a.failed = err
		return a.sizes[name] > 0
	}
	// A fine-tuned model may be stored as a delta against the weights from which training started. Save the files with
	// those base weights first, because the delta can be used only if all of them are present.
	hasBase := len(j.Base()) > 0
	for _, b := range j.Base() {
		hasBase = add(basesDir+b.SHA256, b.SHA256, func(w io.Writer) error { return a.client.DownloadBase(ctx, j.ID, b.SHA256, w) }) && hasBase
	}
	addDelta := func() bool {
		return len(j.Base()) > 0 && add(modelName(j), j.Parts[0].SHA256, func(w io.Writer) error { return a.client.DownloadWithoutBase(ctx, j.ID, w) })
	}
	problem := "the backup lacks the model of %s: %w"
	if hasBase && addDelta() || add(modelName(j), j.WeightsSHA, func(w io.Writer) error { return a.client.Download(ctx, j.ID, w) }) {
		a.models++
		a.complete[j.WeightsSHA], problem = true, "the cluster could not provide the model of %s, but the backup still has it, and `lockstep cluster restore` copies it back: %w"
	} else if !hasBase && addDelta() {
		problem = "the backup has the model of %s without its frozen base weights: %w"
	}
	if lost != nil {
		a.problems = append(a.problems, fmt.Errorf(problem, j.ID, lost))
	}
}

// addOptimizer writes the job's final optimizer state to the archive, if the job has one.
func (a *archive) addOptimizer(ctx context.Context, j backupfile.Job) {
	name := optimizerName(j)
	if j.Optimizer.Size == 0 || a.sizes[name] > 0 || a.failed != nil {
		return
	}

	to := &entry{archive: a, name: name}
	a.failed = a.client.DownloadOptimizer(ctx, j.ID, to)
	if a.sizes[name] == 0 && refusedWith(a.failed, codes.FailedPrecondition, codes.NotFound) {
		a.failed = a.old.copy(to, name, j.Optimizer.SHA256)
	}
	if a.sizes[name] == 0 {
		a.withoutOptimizer = append(a.withoutOptimizer, j.ID)
	}
}

// entry is a writer for one file in the archive. The ZIP entry is created lazily on the first write, so a download that
// fails before its first byte leaves no empty entry.
type entry struct {
	*archive
	name string
	to   io.Writer
}

func (e *entry) Write(p []byte) (n int, err error) {
	if len(p) == 0 {
		return 0, nil
	}
	if e.to == nil {
		if e.to, err = e.files.CreateHeader(&zip.FileHeader{Name: e.name, Modified: time.Now()}); err != nil {
			return 0, err
		}
	}
	e.sizes[e.name] += int64(len(p))
	return e.to.Write(p)
}

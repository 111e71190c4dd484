package resume

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/data/manifests"
	"github.com/lockstep-ml/lockstep/internal/history/provenance"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// Defaults change between releases, so after an upgrade the same command may resolve to a different job. A training
// that another release began therefore continues with the job as that release resolved it, which is stored in
// Training.Inherited.

func (t *Training) ofOtherRelease() bool { return t.BegunBy != buildinfo.Number }

// inherit applies to a training whose checkpoint was saved by a different lockstep release. It reconstructs the job as
// that release ran it, and stores it in t.Inherited.
//
// It checks that the job and its data match the checkpoint's digest. The workers make the same check, but on a mismatch
// they would start from scratch and overwrite the checkpoint.
func (n *Successor) inherit(ctx context.Context, t *Training) error {
	cause := errors.New("this release interprets the job or encodes its data differently")
	for _, text := range n.storedJobs(t) {
		j, err := n.resolveStored(ctx, t, text)
		if err != nil {
			cause = err
			continue
		}

		jobs := append(slices.Clone(t.Resolved), text)
		m := manifestsOf(j)
		data := manifests.Encode(m.Train, m.Test, m.Validation)
		if err := t.migrateRecommender(text, data); err != nil {
			return err
		}

		fits := func(spec string) bool { return manifests.Digest([]byte(spec), data[0], data[1], data[2]) == t.digest }
		if slices.ContainsFunc(jobs, fits) {
			t.Inherited, t.takenOver = j, true
			t.runsText(text)
			return nil
		}
	}

	return fmt.Errorf("it was started by another lockstep release (numerics edition %d): %w\n  finish it with that release, or add --fresh to start from the beginning", t.Job.Edition, cause)
}

// migrateRecommender updates the data digest in a recommender's checkpoint from release 0.4, so that the workers accept
// it. That release's data manifests lacked the field shard.Interactions.Extensible, which does not affect training. The
// checkpoint is updated only if that is the only difference.
func (t *Training) migrateRecommender(spec string, data [][]byte) error {
	old := func(i int) []byte { return bytes.ReplaceAll(data[i], []byte(`,"extensible":true`), nil) }
	digest := manifests.Digest([]byte(spec), data[0], data[1], data[2])
	if t.digest == digest || t.digest != manifests.Digest([]byte(spec), old(0), old(1), old(2)) {
		return nil
	}

	state, err := checkpoint.Load(t.Checkpoint())
	if err != nil {
		return err
	}
	state.Job, t.digest = digest, digest
	return atomicfile.Write(t.Checkpoint(), func(w io.Writer) error {
		_, _, err := checkpoint.Encode(w, state)
		return err
	})
}

// storedJobs returns the candidates for the text of a training's resolved job. Normally the training has recorded that
// text. Release 0.4 did not, so its job is in its run, unless the job needed no defaults.
func (n *Successor) storedJobs(t *Training) []string {
	if len(t.Resolved) > 0 {
		return t.Resolved[len(t.Resolved)-1:]
	}
	if text, err := n.Runs.Job(t.Run); err == nil {
		return []string{string(text), t.Job.Spec}
	}
	return []string{t.Job.Spec}
}

// resolveStored decodes the job that an interrupted training has stored, and prepares it with its data. The job's
// workers.min field was adjusted to the cluster that last ran the training, so it is replaced by the current job's
// value.
func (n *Successor) resolveStored(ctx context.Context, t *Training, text string) (*prepare.Job, error) {
	stored, err := n.Reader.DecodeResolved(t.path(jobFile), []byte(text))
	if err == nil {
		stored, err = stored.With(n.Spec.Copy("workers.min"))
	}
	if err != nil {
		return nil, err
	}
	spec, err := provenance.AsTrained(stored.Spec(), t.Job.Edition)
	if err != nil {
		return nil, err
	}
	return n.prepare(ctx, spec)
}

// inheritChanged lets an edited job take over a training that another release began. It applies the user's edits to that
// release's resolved job, and then makes the same checks as takeOver.
func (n *Successor) inheritChanged(ctx context.Context, t *Training) error {
	old, err := n.decode(t, t.Job.Spec)
	if err != nil {
		return err
	}
	if err := prepare.CheckEditedFields(resolve.ChangedFields(old, n.Spec)); err != nil {
		return err
	}

	if err := t.recover(ctx); err != nil {
		return err
	}
	if err := n.inherit(ctx, t); err != nil {
		return err
	}
	stored, err := t.Inherited.Spec.Resolved()
	if err != nil {
		return err
	}
	t.Runs(stored)

	var edits []job.Setting
	for _, path := range resolve.ChangedFields(old, n.Spec) {
		field, _, _ := strings.Cut(path, ".")
		edits = append(edits, n.Spec.Copy(field))
	}
	for _, path := range resolve.PlacementFields() {
		if old.Copy(path).Override() != n.Spec.Copy(path).Override() {
			edits = append(edits, n.Spec.Copy(path))
		}
	}
	edited, err := stored.With(edits...)
	if err != nil {
		return err
	}

	changed := *n
	if changed.resolved, err = n.prepare(ctx, edited.Spec()); err != nil {
		return err
	}
	t.Inherited = changed.resolved
	return changed.takeOver(ctx, t, func() error { return nil })
}

// continueInherited prepares to resume a training with its stored job, because [Successor.repeats] has found it. If that
// fails, it unlocks the training.
func (s Store) continueInherited(ctx context.Context, n *Successor, t *Training) (*Training, error) {
	if err := n.inherit(ctx, t); err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", t.dir, err), t.lock.Close())
	}

	if n.Job.Source == t.path(jobFile) || !t.ofOtherRelease() {
		s.noteDifferences(t)
		return t, nil // Keep the record, so that the original command can still continue the training too.
	}

	note := "the interrupted training was started by another lockstep release, and keeps its original settings"
	if old, err := n.decode(t, t.Job.Spec); err != nil || len(resolve.ChangedFields(old, n.Spec)) > 0 {
		note += "; compared with a new training, " + n.Job.changes(t.Job)
	}
	s.Say(note)
	s.noteDifferences(t)

	t.Job.Spec, t.Job.Command = n.Job.Spec, n.Job.Command
	t.Job.Files = n.Job.Files
	return t, nil
}

// noteDifferences warns the user if this release may compute the remaining steps differently from the release that
// began the training.
func (s Store) noteDifferences(t *Training) {
	if t.Inherited == nil {
		return
	}
	if reasons := edition.Reasons(t.Job.Edition, provenance.Traits(t.Inherited)); len(reasons) > 0 {
		s.Say("warning: the model may differ from that of an uninterrupted training, and then cannot be verified:\n  " + strings.Join(reasons, "\n  "))
	}
}

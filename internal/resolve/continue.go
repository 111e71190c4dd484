package resolve

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/task/finetune"
	"github.com/lockstep-ml/lockstep/internal/task/tasks"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	"github.com/lockstep-ml/lockstep/pkg/weights"
)

// ReadData returns the manifests of a pinned job, with the classes, words and scales that it keeps from its start model.
func ReadData(ctx context.Context, spec *job.Spec, root string) (dataset.Manifests, error) {
	read, err := readData(ctx, spec, root)
	return read.manifests, err
}

// reading is the result of reading the data of a job.
type reading struct {
	manifests dataset.Manifests
	summary   *dataset.Summary
	origin    *weights.Origin // of the start weights, or nil
	classes   int             // of the data alone
	newValues newValues
}

func readData(ctx context.Context, spec *job.Spec, root string) (read reading, err error) {
	if read.origin, err = weights.OriginOf(&spec.Start, root); err != nil {
		return read, spec.Explain(err)
	}

	data := Data(spec, root)
	if read.origin != nil && len(spec.Start.Skip) == 0 {
		data = data.WithColumnsOf(read.origin.Data)
	}
	read.manifests, read.summary, err = dataset.Inspect(ctx, data, root, func(m *shard.Manifest) error {
		read.classes = len(m.ClassNames())
		read.newValues = newValuesOf(spec, read.origin, m)
		return adapt(spec, read.origin, m)
	})
	return read, spec.Explain(err)
}

// adapt changes the fit of the training data to suit the model that the job starts from.
func adapt(spec *job.Spec, old *weights.Origin, m *shard.Manifest) error {
	return errors.Join(finetune.UsePublishedLabels(spec, m), continueFrom(spec, old, m))
}

// anySteps stands in for the steps of an epoch in a network whose schedule does not matter.
const anySteps = 1000

// continueFrom codes the data of m as those were that the start weights were trained on, as
// far as layers that read the input or make the output start from them: their numbers are
// for those words, classes and scales.
func continueFrom(spec *job.Spec, old *weights.Origin, m *shard.Manifest) error {
	if old == nil {
		return nil
	}
	if spec.Start.Vocabulary != "" {
		if len(m.Input.Features) > 0 {
			return &weights.Error{Path: "start.vocabulary", Msg: "does not support named inputs; remove it, or remove data.inputs"}
		}
		if len(m.Fit.Vocabulary) == 0 {
			return &weights.Error{Path: "start.vocabulary", Msg: "needs text, but the data has none; give a column the type text, or remove the field"}
		}
		old.Data.Input, old.Data.Fit.Tokenizer = m.Input, m.Fit.Tokenizer
		return spec.Data.Continue(m, old.Data, true, false)
	}
	both := *m
	bothErr := spec.Data.Continue(&both, old.Data, true, true)
	// The names of the layers are those of any network that fits: one for the classes of
	// both datasets, of the new one alone, or of the old one.
	for _, data := range []*shard.Manifest{&both, m, old.Data} {
		if data == &both && bothErr != nil {
			continue
		}
		if plan, err := withAnyTraining(spec, m).CheckInput(dataset.InputOf(data), anySteps); err == nil {
			inputs, outputs := old.Ends(plan)
			if n := len(m.Input.Features); n > 0 && n == len(m.Fit.Tokenizers) { // no weight depends on the columns
				inputs = false
			} else if inputs && spec.Start.Grow {
				return spec.Data.Grow(m, old.Data, outputs)
			} else if n > 0 && inputs && len(spec.Start.Skip) == 0 {
				dropCategories(m)
			}
			return spec.Data.Continue(m, old.Data, inputs, outputs)
		}
	}
	return nil // Fit says why
}

// withAnyTraining fills in the loss and the optimizer that a job with pretrained models may still lack,
// so that its network can be fitted.
func withAnyTraining(spec *job.Spec, m *shard.Manifest) *job.Spec {
	if len(spec.Pretrained) == 0 {
		return spec
	}
	settings := []job.Setting{{Path: "optimizer", Value: "sgd"}}
	if !spec.Has("loss") && !spec.Has("outputs") {
		settings = append(settings, job.Setting{Path: "loss", Value: tasks.Of(spec).Finetune(spec.Pretrained[0].Network.Kind).Objective(spec, m).Loss})
	}
	complete, _ := spec.With(settings...) // resolving reports a mistake
	return cmp.Or(complete, spec)
}

// dropCategories leaves the input columns only the categories of the start model, because the layers
// that read named inputs grow only with start.grow.
func dropCategories(m *shard.Manifest) {
	m.Fit.Columns = slices.Clone(m.Fit.Columns)
	for i := range m.Fit.Columns {
		m.Fit.Columns[i].Categories = nil
	}
}

// explainClasses adds to the error of a network that does not fit where its classes are
// from, if they are more than the data's own.
func (read reading) explainClasses(spec *job.Spec, err error) error {
	old, classes := read.origin, read.manifests.Train.ClassNames()
	var problems, more job.Problems
	if old == nil || read.classes == len(classes) || !errors.As(err, &problems) {
		return err
	}
	known := min(len(old.Data.ClassNames()), len(classes))
	msg := fmt.Sprintf("%s has %d classes, which stay", spec.Start.Weights, known)
	if added := strings.Join(classes[known:], ", "); len(added) > 200 {
		msg += fmt.Sprintf("; the data add %d", len(classes)-known)
	} else if added != "" {
		msg += "; the data add " + added
	}
	msg += fmt.Sprintf("; give the last layer %d outputs, or add its tensors to start.skip to learn the classes of the data alone", len(classes))
	errors.As(spec.Explain(&weights.Error{Path: "start.weights", Msg: msg}), &more)
	return append(problems, more...)
}

package resolve

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobinput/weights"
	"github.com/lockstep-ml/lockstep/internal/task/finetune"
	"github.com/lockstep-ml/lockstep/internal/task/tasks"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// ReadData reads the data of a job and returns the manifest of each split. The job's pretrained models must already be
// pinned to exact versions (see [Pin]). If the job continues a model, the manifests keep that model's classes,
// vocabulary and scales.
func ReadData(ctx context.Context, spec *job.Spec, root string) (dataset.Manifests, error) {
	read, err := readData(ctx, spec, root)
	return read.manifests, err
}

// reading is the result of reading the data of a job.
type reading struct {
	manifests dataset.Manifests
	summary   *dataset.Summary
	origin    *weights.Origin // describes the start weights; nil if the job has none
	classes   int             // number of classes in the data, before those of the start model are added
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

// adapt changes the preprocessing in the training manifest to match the pretrained or trained model that the job starts
// from.
func adapt(spec *job.Spec, old *weights.Origin, m *shard.Manifest) error {
	return errors.Join(finetune.UsePublishedLabels(spec, m), continueFrom(spec, old, m))
}

// placeholderSteps is a placeholder for the steps per epoch. It is used when a network is built only to look at its
// layers, so that its schedule does not matter.
const placeholderSteps = 1000

// continueFrom changes the training manifest m so that the new data are encoded like the data on which the start
// weights were trained. This is needed because those weights are valid only for the old vocabulary, classes and scales.
// Inputs keep the old encoding only if the input layers are loaded from the start weights, and targets only if the
// output layers are.
func continueFrom(spec *job.Spec, old *weights.Origin, m *shard.Manifest) error {
	if old == nil {
		return nil
	}
	if spec.Start.Vocabulary != "" {
		if len(m.Input.Features) > 0 {
			return &weights.Error{Path: "start.vocabulary", Msg: "cannot be combined with data.inputs; remove one of the two"}
		}
		if len(m.Fit.Vocabulary) == 0 {
			return &weights.Error{Path: "start.vocabulary", Msg: "applies only to text, but the data have no text column; give a column the type text, " +
				"or remove start.vocabulary"}
		}
		old.Data.Input, old.Data.Fit.Tokenizer = m.Input, m.Fit.Tokenizer
		return spec.Data.Continue(m, old.Data, true, false)
	}
	both := *m
	bothErr := spec.Data.Continue(&both, old.Data, true, true)
	// The names of the layers show which layers are loaded from the start weights, and any network that can be built
	// provides those names. Try to build it for the classes of both datasets, then for those of the new dataset alone,
	// and then for those of the old one.
	for _, data := range []*shard.Manifest{&both, m, old.Data} {
		if data == &both && bothErr != nil {
			continue
		}
		if plan, err := withAnyTraining(spec, m).CheckInput(dataset.InputOf(data), placeholderSteps); err == nil {
			inputs, outputs := old.Ends(plan)
			// All inputs go through pretrained tokenizers, so no weight depends on the columns.
			if n := len(m.Input.Features); n > 0 && n == len(m.Fit.Tokenizers) {
				inputs = false
			} else if inputs && spec.Start.Grow {
				return spec.Data.Grow(m, old.Data, outputs)
			} else if n > 0 && inputs && len(spec.Start.Skip) == 0 {
				dropCategories(m)
			}
			return spec.Data.Continue(m, old.Data, inputs, outputs)
		}
	}
	return nil // No network could be built. Building the real one reports the reason later.
}

// withAnyTraining adds a placeholder optimizer, and the default loss if needed, to a job with pretrained models. Its
// network can then be built before those settings are resolved.
func withAnyTraining(spec *job.Spec, m *shard.Manifest) *job.Spec {
	if len(spec.Pretrained) == 0 {
		return spec
	}
	settings := []job.Setting{{Path: "optimizer", Value: "sgd"}}
	if !spec.Has("loss") && !spec.Has("outputs") {
		settings = append(settings, job.Setting{Path: "loss", Value: tasks.Of(spec).Finetune(spec.Pretrained[0].Network.Kind).Objective(spec, m).Loss})
	}
	// Ignore the error. It occurs again, and is reported, when the job's real settings are filled in.
	complete, _ := spec.With(settings...)
	return cmp.Or(complete, spec)
}

// dropCategories clears the categories that the new data have in their input columns, so that only those of the
// continued model remain. Layers that read named inputs can take new categories only with start.grow.
func dropCategories(m *shard.Manifest) {
	m.Fit.Columns = slices.Clone(m.Fit.Columns)
	for i := range m.Fit.Columns {
		m.Fit.Columns[i].Categories = nil
	}
}

// explainClasses extends the error of a network that does not match its data. If the start model has contributed
// classes that the new data lack, it adds a problem that explains where the classes come from and what to do.
func (read reading) explainClasses(spec *job.Spec, err error) error {
	old, classes := read.origin, read.manifests.Train.ClassNames()
	var problems, more job.Problems
	if old == nil || read.classes == len(classes) || !errors.As(err, &problems) {
		return err
	}
	known := min(len(old.Data.ClassNames()), len(classes))
	msg := fmt.Sprintf("%s has %d classes, which the new model keeps", spec.Start.Weights, known)
	if added := strings.Join(classes[known:], ", "); len(added) > 200 {
		msg += fmt.Sprintf("; the data add %d more", len(classes)-known)
	} else if added != "" {
		msg += "; the data add " + added
	}
	msg += fmt.Sprintf("; give the last layer %d outputs, or add its tensors to start.skip to learn only the classes of the new data", len(classes))
	errors.As(spec.Explain(&weights.Error{Path: "start.weights", Msg: msg}), &more)
	return append(problems, more...)
}

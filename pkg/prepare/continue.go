package prepare

import (
	"errors"
	"fmt"
	"strings"

	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	"github.com/lockstep-ml/lockstep/pkg/weights"
)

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
		const steps = 1000 // of an epoch; schedules do not matter here
		if plan, err := spec.CheckInput(dataset.InputOf(data), steps); err == nil {
			inputs, outputs := old.Ends(plan)
			return spec.Data.Continue(m, old.Data, inputs, outputs)
		}
	}
	return nil // Fit says why
}

// explainClasses adds to the error of a network that does not fit where its classes are
// from, if they are more than the data's own.
func explainClasses(spec *job.Spec, old *weights.Origin, own int, classes []string, err error) error {
	var problems, more job.Problems
	if old == nil || own == len(classes) || !errors.As(err, &problems) {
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

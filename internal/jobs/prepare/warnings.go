package prepare

import (
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/task/tasks"
)

// A batch_norm layer causes a warning if it computes its mean and variance from too few records. For a layer that
// normalizes each lane (a slice of the global batch), that means at most fewInLane records. For a layer that normalizes
// the whole batch, it means at most fewInBatch.
//
// The threshold for lanes is higher because the problem is easy to avoid there. Lanes of 16 records lose several points
// of accuracy, and larger lanes cost nothing. A whole batch, in contrast, may have to be small to fit into memory.
const (
	fewInLane  = 16
	fewInBatch = 7
)

// Warnings returns warnings about suspicious data, and about settings or layers that do not suit the data.
func (j *Job) Warnings() []dataset.Warning {
	warnings := []dataset.Warning{}
	var ofData []dataset.Warning
	// If a client sends the batches, the data here is only a sample, which is too small to warn about.
	if j.Data != nil && j.Spec.FeedSteps == 0 {
		ofData = slices.Clone(j.Data.Warnings)
	}
	if j.Table != nil {
		for _, w := range TableWarnings(j.Table) {
			repeats := func(d dataset.Warning) bool { return resolve.SameWarning(w, d) }
			// Profiling the table produced one warning about all similarly spelled classes. Drop the dataset's warnings
			// about individual pairs of such classes, which repeat it.
			if w.Kind == finding.Spellings {
				ofData = slices.DeleteFunc(ofData, repeats)
			}
			if !slices.ContainsFunc(ofData, repeats) {
				warnings = append(warnings, dataset.Warning{Field: "data.columns." + w.Column, Message: w.Message, Kind: w.Kind})
			}
		}
	}
	warnings = append(warnings, ofData...)
	if j.folders != nil {
		warnings = append(warnings, j.folders.warnings...)
	}
	warnings = append(warnings, slices.Concat(tasks.Of(j.Spec).Warnings(j.Spec, &j.Train.Manifest.Fit), j.calibrationWarnings(), j.answerWarnings(), resolve.LoRAWarnings(j.Spec), j.planned.Warnings())...)
	if msg := j.Start.Warning(); msg != "" {
		warnings = append(warnings, dataset.Warning{Field: "start.weights", Kind: finding.StartModel, Message: msg})
	}
	for _, w := range j.Plan.Warnings() {
		warnings = append(warnings, dataset.Warning{Field: w.Path, Message: w.Msg})
	}
	return append(warnings, slices.Concat(j.orderWarnings(), j.batchNormWarnings())...)
}

// orderWarnings returns a warning if the training records are sorted and are too many to be shuffled together. An epoch
// shuffles records only within fixed-size windows, so such data would be trained on in a partly sorted order.
func (j *Job) orderWarnings() []dataset.Warning {
	s, m := j.Spec, j.Train.Manifest
	together := int64(s.Lanes) * m.Window
	if j.Data == nil || !j.Data.Train.Sorted || m.Records <= together || s.InOrder || s.Draws > 1 || s.FeedSteps > 0 {
		return nil
	}
	return []dataset.Warning{{Field: "preshuffle", File: j.Data.Train.File, Message: fmt.Sprintf(
		"the training records are sorted, and only %d of the %d are shuffled at a time, so the model may forget what it saw first; "+
			"to shuffle all of them, which changes the trained model and its hash, use %s", together, m.Records, remedy.SetInEdition("preshuffle", true, 11))}}
}

// batchNormWarnings returns a warning for the first batch_norm layer that computes its statistics from too few records.
func (j *Job) batchNormWarnings() []dataset.Warning {
	values, layers := j.Plan.Graph()
	for _, l := range layers {
		// A frozen batch_norm uses its running statistics, so the batch size does not matter.
		if l.Kind != "batch_norm" || l.Args.Float("lr_factor") == 0 {
			continue
		}
		over, records, few := "batch", j.Spec.GlobalBatch, fewInBatch
		w := dataset.Warning{Field: "global_batch", Message: "raise global_batch"}
		if l.Args.Text("over") == "lane" || l.Args.Text("over") == "" && j.Spec.Workers.Records > 0 {
			over, records, few = "lane", j.Spec.GlobalBatch/j.Spec.Lanes, fewInLane
			w = dataset.Warning{Field: "lanes", Message: "lower lanes, or set batch_norm: {over: batch}"}
		}
		if records <= few {
			w.Message = fmt.Sprintf("the batch_norm layer %s computes its statistics from only %s per %s, which is too few to learn well; %s", l.Name, count(records), over, w.Message)
			return []dataset.Warning{w}
		}
		if len(values[l.Out].Shape) == 1 && j.Train.Dealer.StepRecords(j.StepsPerEpoch()-1) == 1 {
			return []dataset.Warning{{Field: "drop_last", Message: fmt.Sprintf("the last batch of an epoch has one record, "+
				"which the batch_norm layer %s normalizes to a constant, so that step harms the weights; use %s", l.Name, remedy.Set("drop_last", true))}}
		}
	}
	return nil
}

// TableWarnings returns the warnings from profiling the table of a job with "model: auto". Such a job already treats
// invalid values as missing. A warning about invalid values therefore says that they count as missing, and suggests no
// fix.
func TableWarnings(t *profile.Table) (warnings []profile.Warning) {
	for _, w := range t.Warnings {
		if w.Kind == finding.Invalid {
			w.Message = w.Problem + "; they count as missing"
		}
		warnings = append(warnings, w)
	}
	return warnings
}

// Notes returns the warnings and other messages to show to a user who starts the job, one per line.
func (j *Job) Notes() []string {
	var notes []string
	for _, w := range j.Warnings() {
		notes = append(notes, "warning: "+w.String())
	}
	if j.Start != nil {
		notes = append(notes, j.Start.Lines()...)
	}
	for _, note := range defaults.Of(j.Spec).Notes {
		notes = append(notes, "warning: "+note)
	}
	for _, note := range []string{j.SplitNote(), j.PrecisionNote(), j.PrefixNote(), j.ScaleNote(), j.MemoryNote()} {
		if note != "" {
			notes = append(notes, note)
		}
	}
	return notes
}

func count(records int) string {
	if records == 1 {
		return "one record"
	}
	return fmt.Sprintf("%d records", records)
}

// answerWarnings returns a warning if the job sets score_answers, but has no language data or no held-out records to
// answer.
func (j *Job) answerWarnings() []dataset.Warning {
	if _, language := j.Spec.Data.Options.(*dataset.Language); j.Spec.ScoreAnswers == 0 || language && (j.Test != nil || j.Validation != nil) {
		return nil
	}
	return []dataset.Warning{{Field: "score_answers", Message: "has no effect, because it needs a pretrained language model, " +
		"and test or validation data; add those, or remove score_answers"}}
}

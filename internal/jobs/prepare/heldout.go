package prepare

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
	"github.com/lockstep-ml/lockstep/internal/jobinput/startmodel"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Isolated reports whether a split is known to be free of data leakage from the training of the start model, which is
// the model in start.weights. A validation or test split is isolated if the start model was not trained on it. The
// training split is isolated if the start model was trained on no other records.
func (j *Job) Isolated(name shard.Split) bool {
	return name != "" && slices.Contains(j.isolated[:], name)
}

// isolate determines which splits are free of data leakage from an earlier training run, and sets FairStart. That run
// produced the model in start.weights, which is the argument. If that model comes from another program or was trained
// on a data format other than this job's, it is assumed to have seen none of this job's records.
func (j *Job) isolate(old *startmodel.Model) {
	if j.Spec.Start.Weights == "" {
		return
	}
	unrelated := old.Data == nil || old.Job != nil && old.Job.Data.Format != j.Spec.Data.Format
	isolated := j.isolated[:0]
	for name, s := range j.Splits() {
		isUnseen := j.filesOf(name).Fraction > 0 && old.IsolatesUnseen(&j.Spec.Data, j.Train.Manifest.Fit.Unseen)
		if unrelated || isUnseen || old.Isolates(name, s.Manifest, j.Train.Manifest) || old.IsolatesAppended(name, &j.Spec.Data) {
			isolated = append(isolated, name)
		}
	}
	judged, files := shard.Test, j.Spec.Data.Test
	if j.Validation != nil {
		judged, files = shard.Validation, j.Spec.Data.Validation
	}
	j.FairStart = !resolve.InTrainingFile(files) || j.Isolated(judged)
}

// filesOf returns the job's settings for the test set or the validation set.
func (j *Job) filesOf(name shard.Split) dataset.Files {
	return map[shard.Split]dataset.Files{shard.Test: j.Spec.Data.Test, shard.Validation: j.Spec.Data.Validation}[name]
}

// SplitNote tells the user which rule decides the splits, if the records are not simply drawn at random.
// Otherwise it returns "".
func (j *Job) SplitNote() string {
	test, validation := j.Spec.Data.Test, j.Spec.Data.Validation
	var rules []string
	if column := cmp.Or(test.Column, validation.Column); column != "" {
		rules = append(rules, fmt.Sprintf("the rows that column %q marks are held out", column))
	}
	if at := j.Spec.Data.AppendedAt(); len(at) > 0 && at[len(at)-1] > 0 {
		rules = append(rules, fmt.Sprintf("the first %d rows stay in the splits that they had before more were appended", at[len(at)-1]))
	}
	if below := j.Spec.Data.Unseen.Below; below > 0 && below < 1 && (j.Isolated(shard.Test) || j.Isolated(shard.Validation)) {
		rule := "no record that the start model was trained on is held out, unless its inputs have changed since"
		if id := cmp.Or(j.Spec.Data.RowID(), j.Spec.Data.Group()); id != "" {
			rule = fmt.Sprintf("rows are recognized by their %q, and none that the start model was trained on is held out", id)
		}
		rules = append(rules, rule)
	}

	_, isTable := j.Spec.Data.Options.(*dataset.CSV)
	if group := cmp.Or(test.Group, validation.Group); group != "" && isTable {
		rules = append(rules, fmt.Sprintf("rows with the same %q stay in one split", group))
	} else if copies := cmp.Or(test.Copies, validation.Copies); copies != "" && copies != dataset.CopiesApart {
		rules = append(rules, "copies of a row stay in one split")
	}

	if rules == nil {
		return ""
	}
	return "split: " + strings.Join(rules, "; ")
}

// leaks returns warnings about validation and test splits on which the given model may have been trained. That model is
// the one in start.weights. Splits that need the same fix are combined into one warning.
func (j *Job) leaks(old *startmodel.Model) (all []dataset.Warning) {
	var drawn, ownFiles []string
	for name := range j.Splits() {
		if name == shard.Train || j.Spec.Start.Weights == "" || j.Isolated(name) {
			continue
		}
		if resolve.InTrainingFile(j.filesOf(name)) {
			drawn = append(drawn, string(name))
		} else {
			ownFiles = append(ownFiles, string(name))
		}
	}

	for _, names := range [][]string{drawn, ownFiles} {
		if len(names) == 0 {
			continue
		}
		cause, advice := "it was trained on different data or splits than this job", "name a file of records that the model has never seen in data."+strings.Join(names, " and data.")
		switch {
		case old.Splits == nil:
			cause, advice = "its file does not record which data it was trained on", "keep the model's data and splits unchanged, or "+advice
		case old.Training.Data.Refit:
			cause = "it was refitted on all of its data"
		case old.Splits[shard.Train].SHA256 == startmodel.Digest(j.Train.Manifest):
			cause = "it continued another model, whose data may have differed"
		}
		if slices.Equal(names, ownFiles) {
			advice = "make sure that the model has not seen these records"
		} else if _, isTable := j.Spec.Data.Options.(*dataset.CSV); isTable && len(j.Spec.Data.AppendedAt()) == 0 {
			advice += ", or use " + remedy.Set("data.appended_at", 0) + " if it has seen none of the table's rows"
		}
		all = append(all, dataset.Warning{Field: "data." + names[0], Kind: finding.StartModel, Message: fmt.Sprintf(
			"%s may have been trained on some of the %s records, because %s. The metrics would then look too good; %s", j.Spec.Start.Weights, strings.Join(names, " and "), cause, advice)})
	}
	return all
}

// shrunkTestSet returns a warning if the restriction to unseen records has left less than a third of the test set that
// the job asks for. About half is normal for data with many small classes. Only the user knows whether the restriction
// is needed.
func (j *Job) shrunkTestSet() []dataset.Warning {
	data := &j.Spec.Data
	if below := data.Unseen.Below; below == 0 || below == 1 || j.Test == nil {
		return nil
	}

	var drawnFrom int64
	for name, s := range j.Splits() {
		if name == shard.Train || resolve.InTrainingFile(j.filesOf(name)) {
			drawnFrom += s.Manifest.Records
		}
	}
	wanted := int64(data.Test.Fraction * float64(drawnFrom))
	if 3*j.Test.Manifest.Records >= wanted {
		return nil
	}
	return []dataset.Warning{{Field: "data.test", Kind: finding.StartModel, Message: fmt.Sprintf(
		"the test set has only %d records instead of about %d, because %s may have been trained on the others. "+
			"If that model has seen none of these records, use %s. Otherwise name a file of new records in data.test",
		j.Test.Manifest.Records, wanted, j.Spec.Start.Weights, remedy.Set("data.unseen.below", 1))}}
}

package provenance

import (
	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// AsTrained adds to a recorded job the settings that were implicit when it was trained, which are the rules for reading its
// data. The trainedIn argument is the edition (the version of the numerics) of that training.
func AsTrained(spec *job.Spec, trainedIn int) (*job.Spec, error) {
	var settings []job.Setting
	if then := spec.Data.TrainedBy(trainedIn).Rules(); then != spec.Data.Rules() {
		settings = append(settings, job.Setting{Path: "data.rules", Value: then})
	}
	return spec.With(settings...)
}

// EarliestEdition returns the oldest edition (version of the numerics) in which a model's training may have begun.
//
// If release 0.6 or older began a training and a later release resumed it, the model records edition 9. Its job,
// however, keeps the rules for reading data of the release that began it, and those rules reveal the earlier edition.
// They prove nothing for a job that starts from another model's weights, because it may have inherited its rules from
// that model.
func EarliestEdition(spec *job.Spec, recorded int) int {
	if recorded != edition.First || spec.Start.Weights != "" {
		return recorded
	}

	for earlier := 1; earlier < recorded; earlier++ {
		if int(rules.Stored(0, earlier)) == spec.Data.Rules() {
			return earlier
		}
	}
	return recorded
}

// Traits summarizes the features that a job uses. Package edition uses the summary to decide which changes to the
// numerics between releases affect the job.
func Traits(j *prepare.Job) edition.Job {
	s := j.Spec
	kinds := map[string]bool{s.Net.Optimizer.Kind: true}
	_, layers := j.Plan.Graph()
	for _, layer := range layers {
		kinds[layer.Kind] = true
	}
	// These sections may compose further operations, so count every word in them as a possible operation name.
	for _, field := range []string{"model", "recipe", "loss", "outputs"} {
		addWords(kinds, s.Value(field))
	}

	endsWithOne := func(split *prepare.Split) bool {
		return split != nil && (split.Dealer.EpochRecords()-1)%int64(s.GlobalBatch) == 0
	}
	return edition.Job{
		Kinds:              kinds,
		Format:             s.Data.Format,
		Lanes:              s.Lanes,
		Mixed:              s.Net.Mixed,
		QuantizedStart:     (s.Net.Int8 || s.Net.Mixed) && (len(s.Pretrained) > 0 || s.Start.Weights != ""),
		QuantizedGradients: s.Net.GradientBits != 0,
		LocalSteps:         s.Net.LocalSteps != nil,
		SingleRecordBatch:  endsWithOne(j.Train) || endsWithOne(j.Refit),
	}
}

// addWords recursively adds all map keys and strings in a job field's value to the set.
func addWords(words map[string]bool, value any) {
	switch value := value.(type) {
	case string:
		words[value] = true
	case []any:
		for _, item := range value {
			addWords(words, item)
		}
	case map[string]any:
		for key, item := range value {
			words[key] = true
			addWords(words, item)
		}
	}
}

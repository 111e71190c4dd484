package resolve

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// The normal form gives all jobs with equal settings the same text, and therefore the same hash. From version 0.9 on, a
// job is normalized twice. The first time is before the stages, so that the job's spelling does not affect their
// choices. The second time is after the stages, for the model file.
//
// The result is a valid resolved job for release 0.8 too, whose coordinators and workers give it the same hash, unless
// it uses a field of a later edition.

func (r *resolver) normalizes() bool {
	return r.defaults().NormalForm && !defaults.Of(r.spec).EndsDefaults()
}

// respell rewrites the job in the canonical spelling. Fields that the user set to their default value are kept, because
// resolving might otherwise choose a different value.
//
// The default recipe and the default options of cross_entropy are removed nonetheless. If they stayed, the job would
// look customized, and would miss Muon's tuned settings and calibration.
func (r *resolver) respell() error {
	if !r.normalizes() {
		return nil
	}
	spec, err := r.spec.Normalized(func(path string) bool {
		return !strings.HasPrefix(path, "loss.cross_entropy.") && (path != "recipe" || r.spec.Start.Weights != "")
	})
	if err != nil {
		return err
	}

	record := defaults.Of(spec)
	record.Chosen = maps.Clone(record.Chosen)
	chosen := map[string]bool{}
	for _, s := range Settings(r.spec) {
		chosen[s.Path] = s == record.Chosen[s.Path]
	}
	for _, field := range fieldsOf(spec) { // A setting keeps its recorded origin even if its spelling has changed.
		if s := record.Chosen[field.Path]; chosen[field.Path] {
			s.Value = field.Value
			record.Chosen[field.Path] = s
		}
	}
	r.spec = draft.WithRecord(spec, record)
	return nil
}

// normalize converts a fully configured job to its normal form, in which equal settings have the same text. That form
// omits every field that has its default value, unless filling in the defaults again would then set the field, for
// example from the model that the job continues.
func (r *resolver) normalize(ctx context.Context, training []stage, seen *dataset.Summary) error {
	if !r.normalizes() {
		return nil
	}
	if err := r.respell(); err != nil {
		return err
	}
	full, isStated, err := stateEssentials(r.spec)
	if err != nil {
		return err
	}

	// Find the fields that must stay. Remove the default values from a copy of the job, and see which fields the stages
	// fill in again.
	trial := resolver{root: r.root, fit: r.fit, data: r.data, train: r.train}
	if trial.spec, err = full.Normalized(isStated); err != nil {
		return err
	}
	if trial.spec, err = without(trial.spec, "edition"); err != nil {
		return err
	}
	if trial.spec, err = withBitDepth(trial.spec, seen); err != nil {
		return err
	}
	inheriting := []stage{{run: (*resolver).inherit}, {run: (*resolver).splitter}, {run: (*resolver).labels},
		{run: (*resolver).masks}, {run: (*resolver).wholeImages}, {run: (*resolver).splitByContent}}
	if err := trial.run(ctx, slices.Concat(inheriting, training)); err != nil {
		return err
	}

	if full, err = withNeededEdition(full, trial.spec, r.defaults().Edition); err != nil {
		return err
	}
	normal, err := full.Normalized(func(path string) bool { return isStated(path) || trial.spec.Has(path) })
	if err != nil {
		return err
	}

	record := defaults.Of(normal)
	record.Settings = Settings(r.spec)
	// If the job has not changed, it was fully configured already and lacks no default. Drop the notes that this run
	// has added.
	if bytes.Equal(File(normal), File(r.given)) {
		record.Notes = defaults.Of(r.given).Notes
	}
	r.spec = draft.WithRecord(normal, record)
	return nil
}

// withNeededEdition keeps or sets the job field "edition" (the version of the numerics) if it has an effect, and
// removes it otherwise. The second argument is the same job with its defaults filled in after that field was removed.
// The third is the newest edition that the job's version chooses.
func withNeededEdition(spec, trial *job.Spec, ofVersion int) (*job.Spec, error) {
	switch numerics := edition.Numerics(spec.Edition); {
	// The job opts out of a newer edition that it would otherwise get.
	case spec.Edition == edition.First && trial.Edition > edition.First:
		return spec, nil
	// Editions 10 to 13 compute the same results, so all of them opt out by one spelling. That cannot be 10, which
	// jobtext.File takes for a default.
	case numerics < edition.Numerics(trial.Edition):
		return spec.With(job.Setting{Path: "edition", Value: max(spec.Edition, 13)})
	// The job asks for newer numerics than its version has.
	case numerics > ofVersion:
		return spec, nil
	case trial.Has("edition"):
		return spec.With(trial.Copy("edition"))
	}
	return without(spec, "edition")
}

// stateEssentials adds the fields that a resolved job always states, even if they have their default value. People who
// read a job look for these fields, and their absence would trigger several other defaults. The returned function
// reports whether a path is one of them.
func stateEssentials(spec *job.Spec) (full *job.Spec, isStated func(path string) bool, err error) {
	optimizer := spec.Net.Optimizer
	values := object{"lanes": spec.Lanes, "optimizer." + optimizer.Kind + ".lr": learningRate(optimizer)}
	for _, p := range spec.Pretrained {
		values["precision"] = "float32"
		if p.Mode == pretrained.LoRA {
			values[p.Path+".rank"], values[p.Path+".alpha"] = p.Rank, p.Alpha
		}
	}

	if len(spec.Pretrained) > 0 {
		maps.Copy(values, preprocessing(spec))
	}

	d := &draft.Draft{Spec: spec}
	for path, value := range values {
		d.Set(path, value)
	}
	full, err = d.Apply()
	return full, func(path string) bool { return values[path] != nil }, err
}

// preprocessing returns the data fields that a pretrained model would fill in if the job omitted them. Each is mapped
// to its default value in the job schema. A job must state these fields explicitly, because a later job that continues
// its model inherits only stated fields.
func preprocessing(spec *job.Spec) object {
	values := object{}
	for _, section := range []string{"data.", "data.image."} {
		if !spec.Has(section + "size") {
			continue
		}
		for name, value := range (object{"size": 64, "scale": "unit", "grey": false, "stretch": false, "interpolation": "bilinear", "crop_rounding": "even"}) {
			values[section+name] = value
		}
	}
	if spec.Has("data.length") {
		values["data.length"] = spec.Value("data.length")
	}
	return values
}

// without returns the job with the field at the given path removed.
func without(spec *job.Spec, path string) (*job.Spec, error) {
	d := &draft.Draft{Spec: spec}
	if d.Has(path) {
		d.Replace(path, nil)
	}
	return d.Apply()
}

// sameSetting reports whether the first job sets the field at the given path, and to the same value as the second job.
// If the first job is of version 0.9 or later, different spellings of a value count as equal.
func sameSetting(spec, other *job.Spec, path string) bool {
	value := func(s *job.Spec) any {
		if defaults.Of(spec).Version.Table().NormalForm {
			s = Comparable(s)
		}
		return s.Value(path)
	}
	return spec.Has(path) && reflect.DeepEqual(value(spec), value(other))
}

// Comparable returns the job in normal form and without default values, so that its fields can be compared with another
// job's. The result must not be used for training.
func Comparable(spec *job.Spec) *job.Spec {
	normal, _ := spec.Normalized(nil) // Ignore the error: at worst, two spellings of a value compare as different.
	return cmp.Or(normal, spec)
}

// Respelled is like [Comparable], but keeps the fields that the job explicitly sets to their default value.
func Respelled(spec *job.Spec) *job.Spec {
	normal, _ := spec.Normalized(func(string) bool { return true })
	return cmp.Or(normal, spec)
}

// OnAnyWorkers returns a resolved job without its bounds on the number of workers. Those bounds do not affect the
// trained model, so this is useful for comparing jobs.
func OnAnyWorkers(spec *job.Spec) (*job.Spec, error) {
	return spec.With(
		// State the number of batch slices, whose default depends on the worker limits.
		job.Setting{Path: "lanes", Value: spec.Lanes},
		job.Setting{Path: "workers.min", Value: 1},
		job.Setting{Path: "workers.max", Value: spec.Lanes},
		job.Setting{Path: "workers.prefer", Value: 1},
	)
}

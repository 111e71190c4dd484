package resolve

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// The normal form gives all jobs with equal settings the same text, and therefore the same hash. A job is normalized
// twice. The first time is before the stages, so that the job's spelling does not affect their choices. The second time
// is after the stages, for the model file.

// respell rewrites the job in the canonical spelling. Fields that the user set to their default value are kept, because
// resolving might otherwise choose a different value.
//
// The default recipe and the default options of cross_entropy are removed nonetheless. If they stayed, the job would
// look customized, and would miss Muon's tuned settings and calibration.
func (r *resolver) respell() error {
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

// normalize converts a job whose stages have run to its normal form, in which equal settings have the same text. That
// form omits the fields that have their default value, apart from a few.
func (r *resolver) normalize() error {
	if err := r.respell(); err != nil {
		return err
	}
	full, isStated, err := stateEssentials(r.spec)
	if err != nil {
		return err
	}
	declined := r.declinedDefaults()
	normal, err := full.Normalized(func(path string) bool { return isStated(path) || slices.Contains(declined, path) })
	if err != nil {
		return err
	}

	record := defaults.Of(normal)
	record.Settings = Settings(r.spec)
	r.spec = draft.WithRecord(normal.WithoutImpliedEdition(), record)
	return nil
}

// declinedDefaults returns the fields that have the default of the schema only if the user has declined the value that a
// stage would choose. They must stay in the job, or that value would come back. A job that continues the model inherits
// only stated fields, and a coordinator of release 0.12 runs some of its stages even on a resolved job.
func (r *resolver) declinedDefaults() (paths []string) {
	d := r.draft()
	if d.Data.MayDrawByContent() {
		paths = append(paths, "data.splitter")
	}

	if len(d.Pretrained) > 0 {
		paths = append(paths, "groups", "schedule", "workers.features")
		if kind := d.Net.Optimizer.Kind; hasAdamsRates(kind) {
			paths = append(paths, "optimizer."+kind+".clip_norm")
		}
		if r.cachesFeatures() {
			paths = append(paths, "shuffle")
		}
	}

	if h := (&heir{*d, r.start}); h.sameFormat() {
		for _, f := range h.encodingFields() {
			if r.start.Job.Has(f.Name) {
				paths = append(paths, f.Name)
			}
		}
	}
	if old := r.start.Training; old != nil && old.Draws > 1 {
		paths = append(paths, "draws", "shuffle")
	}
	return paths
}

// stateEssentials adds the fields that a resolved job always states, even if they have their default value. People who
// read a job look for these fields. The returned function reports whether a path is one of them.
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
// Different spellings of a value count as equal.
func sameSetting(spec, other *job.Spec, path string) bool {
	return spec.Has(path) && reflect.DeepEqual(Comparable(spec).Value(path), Comparable(other).Value(path))
}

// Comparable returns the job in normal form and without default values, so that its fields can be compared with another
// job's. The result must not be used for training.
func Comparable(spec *job.Spec) *job.Spec {
	// State the edition, which one job may state and another imply. Ignore the errors: at worst, two spellings of a value
	// compare as different.
	stated, _ := spec.With(job.Setting{Path: "edition", Value: spec.Edition}, job.Setting{Path: "version"})
	normal, _ := cmp.Or(stated, spec).Normalized(nil)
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

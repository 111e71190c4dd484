package resolve

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobinput/startmodel"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// A job inherits settings from its start model before its own data are read. Some inherited settings are valid only for
// the start model's set of classes. If the job turns out not to match its data, it is resolved again without those
// settings.

// resolveGrowing fills in a job's defaults by calling the given function, and allows for data with more classes than
// the model that the job continues. If the call fails, it retries without the inherited settings that depend on the
// number of classes. A successful retry counts only if the data really have more classes than that model.
func resolveGrowing(spec *job.Spec, start *startmodel.Model, resolve func(*job.Spec) (*Result, error)) (*Result, error) {
	j, err := resolve(spec)
	if err == nil || start.Job == nil {
		return j, err
	}
	settings := forMoreClasses(spec, start)
	open, openErr := spec.With(settings...)
	if len(settings) == 0 || openErr != nil {
		return nil, err
	}
	if j, openErr = resolve(open); openErr == nil && countClasses(j.Data.Train) <= countClasses(start.Data) {
		return nil, err
	}
	return j, openErr
}

// countClasses returns the number of classes, labels and tags of all targets.
func countClasses(m *shard.Manifest) (n int) {
	for _, t := range dataset.InputOf(m).AllTargets() {
		n += t.Classes
	}
	for _, c := range m.Fit.Target {
		n += len(c.Categories)
	}
	return n
}

// forMoreClasses prepares a job for data with more classes than the model that it continues. It returns changes that
// remove or replace every inherited setting that depends on the number of classes.
func forMoreClasses(spec *job.Spec, start *startmodel.Model) (settings []job.Setting) {
	if _, output := start.Keeps(&spec.Start); !output {
		return nil
	}
	now, then := Comparable(spec), Comparable(start.Job)
	inherited := func(path string) bool {
		return spec.Has(path) && reflect.DeepEqual(now.Value(path), then.Value(path))
	}
	for _, path := range []string{"data.positive", "data.tags", "data.classes"} {
		if inherited(path) {
			settings = append(settings, job.Setting{Path: path})
		}
	}
	for _, p := range spec.Pretrained {
		// Switch to a new head, which has the same layers as the published classifier but no fixed list of labels.
		if p.Output == pretrained.Labels && inherited(p.Path+".output") {
			settings = append(settings, job.Setting{Path: p.Path + ".output", Value: string(pretrained.Head)})
		}
	}
	paths := []string{"metrics"}
	for i := range spec.Net.Outputs {
		paths = append(paths, fmt.Sprintf("outputs[%d].metrics", i))
	}
	for _, path := range paths {
		if metrics, ok := withoutAUC(spec.Value(path)); ok && inherited(path) {
			settings = append(settings, job.Setting{Path: path, Value: metrics})
		}
	}
	if metric, _ := spec.Value("early_stop.metric").(string); len(settings) > 0 && (strings.HasSuffix(metric, "roc_auc") || strings.HasSuffix(metric, "average_precision")) {
		settings = append(settings, job.Setting{Path: "early_stop.metric", Value: "loss"})
	}
	return settings
}

// withoutAUC replaces roc_auc and average_precision with f1 in a list of metrics, because they depend on there being two
// classes. It reports whether the list contained one of them.
func withoutAUC(value any) (metrics []any, found bool) {
	is := func(kind string) func(any) bool {
		return func(metric any) bool {
			fields, _ := metric.(map[string]any)
			_, has := fields[kind]
			return has || metric == kind
		}
	}
	metrics, _ = value.([]any)
	ofTwoClasses := func(metric any) bool { return is("roc_auc")(metric) || is("average_precision")(metric) }
	found = slices.ContainsFunc(metrics, ofTwoClasses)
	if found && !slices.ContainsFunc(metrics, is("f1")) {
		metrics = append(metrics, "f1")
	}
	return slices.DeleteFunc(metrics, ofTwoClasses), found
}

// openLastLayers returns the changes that remove the fixed size from each of a model's output layers that has one unit
// per class, label or tag. The size is then derived from the new data.
func openLastLayers(old *startmodel.Model) (settings []job.Setting) {
	layers := old.Job.Net.Model
	for _, o := range old.Plan.Outputs() {
		i := len(layers) - 1
		if o.Name != "" {
			i = slices.IndexFunc(layers, func(n nn.Node) bool { return n.Name == o.Name })
		}
		if i > 0 && slices.Contains([]string{"softmax", "log_softmax", "sigmoid"}, layers[i].Kind) && layers[i].From == nil {
			i--
		}
		ofClasses := o.BaseLoss == "cross_entropy" || o.BaseLoss == "hinge" || o.BaseLoss == "binary_cross_entropy" && o.Target.Kind == nn.TargetValue
		if i < 0 || !ofClasses || len(o.Shape) == 0 || old.Plan.OwnTarget() || old.Plan.Drawn() {
			continue
		}
		switch path, units := layers[i].Path, int64(o.Shape[len(o.Shape)-1]); {
		case layers[i].Kind != "dense" && layers[i].Kind != "ensemble_head":
		case old.Job.Value(path) == units:
			settings = append(settings, job.Setting{Path: path, Value: map[string]any{}})
		case old.Job.Value(path+".units") == units:
			settings = append(settings, job.Setting{Path: path + ".units"})
		}
	}
	return settings
}

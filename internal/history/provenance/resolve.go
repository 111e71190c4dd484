package provenance

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// Resolve combines a model's recorded job with the user's job file that the model was trained from. The result has the
// recorded settings, but the file paths and evaluation settings of the job file.
//
// Resolve returns false if the job file is for a different job. That is the case if it reads other columns, continues
// training from the model, or lacks one of the recorded files.
func Resolve(r job.Reader, p *model.Provenance, given *job.Spec) (*job.Spec, bool) {
	recorded, err := r.DecodeResolved("the model's job", []byte(p.Job))
	if err != nil || isOtherJob(given, recorded.Spec()) {
		return nil, false
	}
	spec, err := recorded.Spec().With(settingsOf(given, recorded.Spec())...)
	if err != nil {
		return nil, false
	}
	var paths []job.Setting
	for _, field := range unnamed(spec) {
		path := pathFor(field, given, spec)
		if path == "" {
			return nil, false
		}
		paths = append(paths, job.Setting{Path: field, Value: path})
	}
	spec, err = spec.With(paths...)
	return spec, err == nil
}

// isOtherJob reports whether the user's job differs from the recorded job in a way that filling in defaults cannot
// explain.
func isOtherJob(given, recorded *job.Spec) bool {
	return given.Has("data.target") && !slices.Equal(targets(given), targets(recorded)) ||
		given.Start.Weights != "" && recorded.Start.Weights == "" ||
		recorded.Has("data.columns") && !includes(recorded.Value("data.columns"), given.Value("data.columns")) ||
		given.Has("data.horizon") && !sameHorizon(resolve.Respelled(given), resolve.Respelled(recorded))
}

// sameHorizon reports whether the forecast horizon in the user's job is consistent with the resolved horizon in the
// recorded job.
func sameHorizon(given, recorded *job.Spec) bool {
	stated := given.Value("data.horizon")
	steps, isList := recorded.Value("data.horizon").([]any)
	if !isList {
		steps = []any{cmp.Or(recorded.Value("data.horizon"), any(int64(1)))}
	}
	// A single number is short for all steps up to that number.
	return reflect.DeepEqual(stated, steps) || len(steps) > 0 && reflect.DeepEqual(stated, steps[len(steps)-1])
}

// includes reports whether a value in the resolved job matches the value that the user wrote. Fields that were added as
// defaults do not count as differences.
func includes(resolved, stated any) bool {
	fields, ok := resolved.(map[string]any)
	if !ok {
		return stated == nil || reflect.DeepEqual(resolved, stated)
	}
	switch stated := stated.(type) {
	case string: // The user wrote only the name of a kind, without any fields.
		_, ok = fields[stated]
		return ok
	case map[string]any:
		return !slices.ContainsFunc(slices.Collect(maps.Keys(stated)), func(key string) bool { return !includes(fields[key], stated[key]) })
	}
	return stated == nil
}

// targets returns the target columns in alphabetical order.
func targets(spec *job.Spec) (names []string) {
	list, ok := spec.Value("data.target").([]any)
	if !ok {
		list = []any{spec.Value("data.target")}
	}
	for _, v := range list {
		name, _ := v.(string)
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

// settingsOf returns the settings from the user's job file that should override the job stored in the model file.
func settingsOf(given, recorded *job.Spec) []job.Setting {
	settings, respelled := dataSettings(given, recorded), resolve.Respelled(given)
	for _, field := range []string{"name", "metrics", "global_batch", "lanes", "loss", "outputs", "precision"} {
		if !includes(recorded.Value(field), given.Value(field)) && !includes(recorded.Value(field), respelled.Value(field)) {
			settings = append(settings, given.Copy(field))
		}
	}
	for _, p := range given.Pretrained {
		for _, key := range given.Keys(p.Path) {
			// Skip the paths of the pretrained model, which pathFor supplies.
			if recorded.Has(p.Path) && key != "model" && key != "base" {
				settings = append(settings, given.Copy(p.Path+"."+key))
			}
		}
	}
	// Override the recorded checksum of the initial weights. Any file will do, as long as it encodes the records in the
	// same way as the model.
	if recorded.Start.Weights != "" {
		settings = append(settings, given.Copy("start.sha256"))
	}
	return settings
}

// dataSettings returns the settings from the data section of the user's job file that should override the job stored in
// the model file.
func dataSettings(given, recorded *job.Spec) (settings []job.Setting) {
	// Resolving a job rewrites these fields, so keep their recorded values.
	rewritten := []string{"format", "target", "inputs", "columns", "coerce", "horizon", "negatives", "tokenizers", "hf_features"}
	for _, key := range given.Keys("data") {
		path := "data." + key
		then, _ := recorded.Value(path).(map[string]any)
		now, _ := given.Value(path).(map[string]any)
		switch {
		case slices.Contains(rewritten, key):
		case then != nil && now != nil && (then["path"] == nil) == (now["path"] == nil):
			// Merge the user's map into the map from the model's stored job, which may have gained entries when the
			// job's defaults were filled in.
			maps.Copy(then, now)
			settings = append(settings, job.Setting{Path: path, Value: then})
		default:
			settings = append(settings, given.Copy(path))
		}
	}
	return settings
}

// pathFor takes a field of the model's stored job that refers to a file. It returns the path that the user's job file
// gives for that file, or "" if it gives none.
func pathFor(field string, given, recorded *job.Spec) string {
	paths := maps.Collect(model.Paths(given))
	if paths[field] != "" || !strings.HasSuffix(field, ".model") {
		return paths[field]
	}
	var textModels []string
	for _, p := range recorded.Pretrained {
		switch readsText := p.Network != nil && p.Network.Vocabulary > 0; {
		case readsText:
			textModels = append(textModels, paths[p.Path+".model"], paths[p.Path+".base"])
		case given.Auto != nil && field == p.Path+".model":
			return cmp.Or(given.Auto.ImageEncoder, given.Auto.Finetune)
		}
	}
	if given.Auto != nil {
		return cmp.Or(given.Auto.TextEncoder, given.Auto.Finetune)
	}
	textModels = slices.Compact(slices.DeleteFunc(textModels, func(path string) bool { return path == "" }))
	if len(textModels) != 1 {
		// The field refers to a tokenizer. With several text models, it is unclear which of them the tokenizer came from.
		return ""
	}
	return textModels[0]
}

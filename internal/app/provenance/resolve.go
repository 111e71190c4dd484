package provenance

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/resolve"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// Resolve returns the recorded job with the files of the job file that it came from, and with what that says about
// evaluating. It reports false if given is another job: it reads other columns, continues the model, or lacks a file.
func Resolve(r job.Reader, p *model.Provenance, given *job.Spec) (*job.Spec, bool) {
	spec, err := r.Decode("the model's job", []byte(p.Job), nil)
	if err != nil || isOtherJob(given, spec) {
		return nil, false
	}
	if spec, err = spec.With(settingsOf(given, spec)...); err != nil {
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

// isOtherJob reports whether given cannot have been resolved to the recorded job.
func isOtherJob(given, recorded *job.Spec) bool {
	return given.Has("data.target") && !slices.Equal(targets(given), targets(recorded)) ||
		given.Start.Weights != "" && recorded.Start.Weights == "" ||
		recorded.Has("data.columns") && !includes(recorded.Value("data.columns"), given.Value("data.columns")) ||
		given.Has("data.horizon") && !sameHorizon(resolve.Respelled(given), resolve.Respelled(recorded))
}

// sameHorizon reports whether the horizon that a job states may have been resolved to the recorded one.
func sameHorizon(given, recorded *job.Spec) bool {
	stated := given.Value("data.horizon")
	steps, isList := recorded.Value("data.horizon").([]any)
	if !isList {
		steps = []any{cmp.Or(recorded.Value("data.horizon"), any(int64(1)))}
	}
	return reflect.DeepEqual(stated, steps) || len(steps) > 0 && reflect.DeepEqual(stated, steps[len(steps)-1]) // it stands for all steps up to that one
}

// includes reports whether a resolved value is a stated one, to which resolving may have added fields.
func includes(resolved, stated any) bool {
	fields, ok := resolved.(map[string]any)
	if !ok {
		return stated == nil || reflect.DeepEqual(resolved, stated)
	}
	switch stated := stated.(type) {
	case string: // a kind without fields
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

// settingsOf returns the fields of given that replace those of the recorded job.
func settingsOf(given, recorded *job.Spec) []job.Setting {
	settings, respelled := dataSettings(given, recorded), resolve.Respelled(given)
	for _, field := range []string{"name", "metrics", "global_batch", "lanes", "loss", "outputs", "precision"} {
		if !includes(recorded.Value(field), given.Value(field)) && !includes(recorded.Value(field), respelled.Value(field)) {
			settings = append(settings, given.Copy(field))
		}
	}
	for _, p := range given.Pretrained {
		for _, key := range given.Keys(p.Path) {
			if recorded.Has(p.Path) && key != "model" && key != "base" { // pathFor has those
				settings = append(settings, given.Copy(p.Path+"."+key))
			}
		}
	}
	if recorded.Start.Weights != "" { // any file will do that encodes the records as the model does
		settings = append(settings, given.Copy("start.sha256"))
	}
	return settings
}

// dataSettings is settingsOf for the section data.
func dataSettings(given, recorded *job.Spec) (settings []job.Setting) {
	rewritten := []string{"format", "target", "inputs", "columns", "coerce", "horizon", "negatives", "tokenizers", "hf_features"} // by resolving
	for _, key := range given.Keys("data") {
		path := "data." + key
		then, _ := recorded.Value(path).(map[string]any)
		now, _ := given.Value(path).(map[string]any)
		switch {
		case slices.Contains(rewritten, key):
		case then != nil && now != nil && (then["path"] == nil) == (now["path"] == nil): // resolving may have added entries
			maps.Copy(then, now)
			settings = append(settings, job.Setting{Path: path, Value: then})
		default:
			settings = append(settings, given.Copy(path))
		}
	}
	return settings
}

// pathFor returns the file or folder that given has for a field of the recorded job, or "".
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
	if len(textModels) != 1 { // the field is that of a tokenizer, which any of them may have
		return ""
	}
	return textModels[0]
}

package resolve_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// hashed returns all that a model file has of a job, whose text also decides its tensors.
func hashed(t *testing.T, j *prepare.Job) map[string]string {
	t.Helper()
	p, err := model.ProvenanceOf(j)
	noError(t, err)
	metadata, err := p.Metadata(j.Spec, j.Train.Manifest)
	noError(t, err)
	return metadata
}

// scramble writes the value at a path with its keys in a random order, and its numbers in a random spelling.
func scramble(random *rand.Rand, spec *job.Spec, path string, value any) string {
	var parts []string
	switch v := value.(type) {
	case map[string]any:
		keys := slices.Sorted(maps.Keys(v))
		random.Shuffle(len(keys), reflect.Swapper(keys))
		if path == ".data.columns" && !spec.Pinned() { // they may be a pair of texts
			keys = spec.Keys(path)
		}
		for _, key := range keys {
			parts = append(parts, fmt.Sprintf("%q: %s", key, scramble(random, spec, path+"."+key, v[key])))
		}
		return "{" + strings.Join(parts, ", ") + "}"
	case []any:
		for _, item := range v {
			parts = append(parts, scramble(random, spec, path+"[]", item))
		}
		return "[" + strings.Join(parts, ", ") + "]"
	case int64:
		return scramble(random, spec, path, float64(v))
	case float64:
		return strconv.FormatFloat(v, "feE"[random.IntN(3)], -1, 64)
	}
	text, _ := json.Marshal(value)
	return string(text)
}

// scrambled returns a job in another spelling, with some of its fields as flags.
func scrambled(random *rand.Rand, spec *job.Spec) (text string, flags []string) {
	keys := spec.Keys("")
	random.Shuffle(len(keys), reflect.Swapper(keys))
	for _, key := range keys {
		value := scramble(random, spec, "."+key, spec.Value(key))
		if random.IntN(2) == 0 {
			flags = append(flags, key+"="+value)
		} else {
			text += key + ": " + value + "\n"
		}
	}
	return text, flags
}

// unstatedDefaults returns an override for each default of the schema that a resolved job has without stating it.
func unstatedDefaults(spec *job.Spec) (overrides []string) {
	var add func(path string, fields []nn.Field)
	add = func(path string, fields []nn.Field) {
		for _, f := range fields {
			at := strings.TrimPrefix(path+"."+f.Name, ".")
			_, long := spec.Value(path).(map[string]any)
			switch {
			case spec.Has(at) && f.Type == nn.TypeMapping:
				add(at, f.Fields)
			case spec.Has(at), f.Default == nil, f.Short && spec.Has(path) && !long:
			case at == "data.normalise_target", at == "data.length" && len(spec.Pretrained) > 0: // the loss and the model have their own
			case f.Name == "rank", f.Name == "anchor", f.Name == "positive": // they ask for LoRA, and for columns
			default:
				overrides = append(overrides, job.Setting{Path: at, Value: f.Default}.Override())
			}
		}
	}

	add("", job.Schema())
	layers, _ := spec.Value("model").([]any)
	for _, e := range (job.Reader{}).Catalogue() {
		paths := []string{e.Class}
		for i := range layers {
			paths = append(paths, fmt.Sprintf("model[%d]", i))
		}
		for _, path := range paths {
			if spec.Value(path) == e.Name || spec.Has(path+"."+e.Name) {
				add(path+"."+e.Name, e.Fields)
			}
		}
		if e.Class == nn.TypeFormat && spec.Value("data.format") == e.Name {
			add("data", e.Fields)
		}
	}
	for _, s := range []job.Setting{{Path: "schedule", Value: "constant"}, {Path: "recipe", Value: "supervised"}, {Path: "draws", Value: 1},
		{Path: "augment", Value: []any{}}, {Path: "data.rules", Value: spec.Data.Rules()}} {
		if !spec.Has(s.Path) && s.Value != 0 {
			overrides = append(overrides, s.Override())
		}
	}
	return overrides
}

func TestEqualSettingsGiveOneHash(t *testing.T) {
	t.Parallel()
	root := newRoot(t)
	for name, text := range tier.SampleKeys(t, tier.CI, 12, allJobs(t)) {
		t.Run(name, func(t *testing.T) {
			once := resolved(t, root, text)
			want, file := hashed(t, once), string(once.Spec.File())
			check := func(what, text string, flags ...string) *prepare.Job {
				t.Helper()
				j := resolved(t, root, text, flags...)
				if diff := cmp.Diff(want, hashed(t, j)); diff != "" {
					t.Errorf("%s, with %q:\n%s%s", what, flags, text, diff)
				}
				return j
			}

			if again := check("the resolved job", file).Spec; string(again.File()) != file || defaults.Of(again).Notes != nil {
				t.Errorf("%s\nbecomes\n%s\nwith the notes %q", file, again.File(), defaults.Of(again).Notes)
			}
			check("the text of a request", string(once.Spec.Text()))

			restated := unstatedDefaults(once.Spec)
			random := rand.New(rand.NewPCG(1, uint64(len(text))))
			random.Shuffle(len(restated), reflect.Swapper(restated))
			other, flags := scrambled(random, decode(t, text))
			check("another spelling", other, flags...)
			other, flags = scrambled(random, decode(t, file))
			for _, flag := range flags {
				other += strings.Replace(flag, "=", ": ", 1) + "\n"
			}
			check("another spelling of the resolved job", fmt.Sprintf("resolved: true\nversion: %q\n%s", buildinfo.Number, other))
			check("the resolved job with restated defaults", file, restated...)

			// These sections replace their default as a whole, which TestRestatingASettingChangesNothingInSilence covers.
			whole := regexp.MustCompile(`^(data\.(test|validation)|early_stop|schedule|checkpoint|loss\.(quantile|multinomial))\b`)
			if once.Spec.Scale != nil {
				whole = regexp.MustCompile(whole.String() + "|^optimizer")
			}
			check("restated defaults", text, slices.DeleteFunc(restated, whole.MatchString)...)
		})
	}
}

// The normal form drops a field that has the default of the schema. It must not do so if a stage would then choose another
// value, as the stages of a coordinator of release 0.12 would. They leave the last three fields alone.
func TestNormalFormKeepsDeclinedDefaults(t *testing.T) {
	t.Parallel()
	root, jobs := newRoot(t), allJobs(t)
	for _, c := range []struct {
		job, override string
		kept          bool
	}{
		{"texts", "schedule=constant", true},
		{"texts", "groups=[]", true},
		{"texts", "optimizer.adamw.clip_norm=0", true},
		{"wide", "precision=float32", true},
		{"encoder", "shuffle=global", true},
		{"muon", "optimizer.muon.lr=0.004", true},
		{"restarted", "data.unknown=error", true},
		{"table", "data.splitter=2", true},
		{"texts", "calibrate=false", false},
		{"table", "shuffle=global", false},
		{"table", "seed=0", false},
	} {
		path, _, _ := strings.Cut(c.override, "=")
		if spec := resolved(t, root, jobs[c.job], c.override).Spec; spec.Has(path) != c.kept {
			t.Errorf("%s with %s becomes\n%s", c.job, c.override, spec.Canonical())
		}
	}
}

func TestResolvedJobListsAPairOfTexts(t *testing.T) {
	t.Parallel()
	root := newRoot(t)
	hubtest.Write(t, root, "two.csv", "a,b,y\n"+strings.Repeat("the cat,a dog,p\nthe dog,a cat,q\n", 20))
	for _, pair := range [][]any{{"a", "b"}, {"b", "a"}} {
		text := fmt.Sprintf("data: {train: two.csv, target: y, columns: {%s: text, %s: text, y: category}}\nmodel: bert\n", pair...)
		file := resolved(t, root, text).Spec.File()
		if got := resolved(t, root, string(file)).Spec.Value("data.inputs.tokens"); !reflect.DeepEqual(got, pair) {
			t.Errorf("want %v in\n%s", pair, file)
		}
	}
}

func TestFirstEditionKeepsItsRules(t *testing.T) {
	root := t.TempDir()
	hubtest.Write(t, root, "t.jsonl", strings.Repeat(`{"a": 1, "b": 2, "y": 1.5}`+"\n"+`{"a": 2, "y": 2.5}`+"\n", 30))
	for set, want := range map[string]int{"seed=0": 6, "edition=9": 5} {
		file := resolved(t, root, "data: {train: t.jsonl, target: y}", set).Spec.File()
		if got := resolved(t, root, string(file)).Spec.Data.Rules(); got != want {
			t.Errorf("with %s, the resolved job has rules %d:\n%s", set, got, file)
		}
	}
}

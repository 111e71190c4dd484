package resolve_test

import (
	"bytes"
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

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

const newest = "version=0.12"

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
		{Path: "augment", Value: []any{}}, {Path: "edition", Value: edition.Newest}, {Path: "data.rules", Value: spec.Data.Rules()}} {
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
			once := resolved(t, root, text, newest)
			want, file := hashed(t, once), string(resolve.File(once.Spec))
			check := func(what, text string, flags ...string) *prepare.Job {
				t.Helper()
				j := resolved(t, root, text, flags...)
				if diff := cmp.Diff(want, hashed(t, j)); diff != "" {
					t.Errorf("%s, with %q:\n%s%s", what, flags, text, diff)
				}
				return j
			}

			if again := check("the resolved job", file).Spec; string(resolve.File(again)) != file || defaults.Of(again).Notes != nil {
				t.Errorf("%s\nbecomes\n%s\nwith the notes %q", file, resolve.File(again), defaults.Of(again).Notes)
			}
			check("as release 0.8 reads it", string(defaults.Mark{Version: defaults.Release08, Resolved: true}.AddTo(once.Spec.Canonical())))

			restated := unstatedDefaults(once.Spec)
			random := rand.New(rand.NewPCG(1, uint64(len(text))))
			random.Shuffle(len(restated), reflect.Swapper(restated))
			for _, spec := range []*job.Spec{decode(t, text, newest), decode(t, file, restated...)} {
				other, flags := scrambled(random, spec)
				check("another spelling", other, flags...)
			}

			// These sections replace their default as a whole, which TestRestatingASettingChangesNothingInSilence covers.
			whole := regexp.MustCompile(`^(data\.(test|validation)|early_stop|schedule|checkpoint|loss\.(quantile|multinomial))\b`)
			if once.Spec.Scale != nil {
				whole = regexp.MustCompile(whole.String() + "|^optimizer")
			}
			check("restated defaults", text, append(slices.DeleteFunc(restated, whole.MatchString), newest)...)
		})
	}
}

// The normal form must change the text of a job, and nothing that it computes.
func TestNormalFormKeepsTheMeaning(t *testing.T) {
	t.Parallel()
	root, jobs := newRoot(t), allJobs(t)
	for name, c := range map[string]struct{ job, fields string }{
		"not calibrated":   {"texts", "calibrate: false\nschedule: constant\ngroups: []\noptimizer: {adamw: {clip_norm: 0}}\nlanes: 8\n"},
		"not mixed":        {"wide", "precision: float32\n"},
		"first edition":    {"wide", "precision: mixed\nedition: 9\n"},
		"shuffled":         {"encoder", "shuffle: global\n"},
		"usual rate":       {"muon", "optimizer.muon.lr: 0.004\n"},
		"not as its start": {"restarted", "data.unknown: error\n"},
	} {
		jobs[name] = jobs[c.job] + c.fields
	}

	for name, text := range tier.SampleKeys(t, tier.CI, 12, jobs) {
		t.Run(name, func(t *testing.T) {
			old := resolved(t, root, text, "version=0.8")
			// The defaults of later versions are meant to change the data and the model.
			now := resolved(t, root, string(resolve.File(resolved(t, root, text, "version=0.11").Spec)))
			if now.Spec.Has("shared_prefix") { // That default of version 0.11 is meant to change the computation.
				now = resolved(t, root, string(resolve.File(now.Spec)), "shared_prefix=false")
			}
			meaning := func(j *prepare.Job) any {
				s, _ := j.Spec.With(job.Setting{Path: "edition"}, job.Setting{Path: "data.tokenizers"})
				return []any{string(resolve.Comparable(s).Canonical()), j.Spec.Edition, model.DigestOf(j.Train.Manifest), j.Plan.Table(), j.Spec.Net.MetricNames()}
			}
			if diff := cmp.Diff(meaning(old), meaning(now)); diff != "" {
				t.Error(diff)
			}
		})
	}
}

func TestResolvedJobListsAPairOfTexts(t *testing.T) {
	t.Parallel()
	root := newRoot(t)
	hubtest.Write(t, root, "two.csv", "a,b,y\n"+strings.Repeat("the cat,a dog,p\nthe dog,a cat,q\n", 20))
	for _, pair := range [][]any{{"a", "b"}, {"b", "a"}} {
		text := fmt.Sprintf("data: {train: two.csv, target: y, columns: {%s: text, %s: text, y: category}}\nmodel: bert\n", pair...)
		file := resolve.File(resolved(t, root, text).Spec)
		if got := resolved(t, root, string(file)).Spec.Value("data.inputs.tokens"); !reflect.DeepEqual(got, pair) {
			t.Errorf("want %v in\n%s", pair, file)
		}
	}
}

func TestPrecisionOfAResolvedJobDecidesItsEdition(t *testing.T) {
	tier.From(t, tier.CI)
	t.Parallel()
	root := llamaRoot(t, 384, false)
	for _, c := range [][2]string{{"precision=float32", "precision=mixed"}, {"precision=mixed", "precision=float32"}} {
		file := resolve.File(resolved(t, root, tunedLlama, c[0]).Spec)
		changed, direct := resolved(t, root, string(file), c[1]), resolved(t, root, tunedLlama, c[1])
		if bytes.Contains(file, []byte("edition")) || digest(changed.Spec) != digest(direct.Spec) {
			t.Errorf("%s\nwith %s becomes\n%s", file, c[1], changed.Spec.Canonical())
		}
	}

	old := string(resolve.File(resolved(t, root, tunedLlama, "version=0.8", "precision=float32").Spec))
	if j := resolved(t, root, old, "precision=mixed"); j.Spec.Edition != 9 || !strings.Contains(fmt.Sprint(j.Notes()), "outlier channels") {
		t.Errorf("a resolved job of 0.8 has edition %d, and the notes %q", j.Spec.Edition, j.Notes())
	}
	if j := resolved(t, root, old, "precision=mixed", newest); !j.Plan.HasOutlierChannels() {
		t.Error("the remedy gives no outlier channels")
	}
}

func TestCompleteJobsKeepTheirText(t *testing.T) {
	t.Parallel()
	root, text := newRoot(t), allJobs(t)["examples/housing"]
	for _, flags := range [][]string{{"seed=0", "drop_last=false"}, {"edition=10"}} {
		want := decode(t, text, flags...)
		file := resolve.File(resolved(t, root, text, flags...).Spec)
		if got := resolved(t, root, string(file)).Spec; digest(got) != digest(want) {
			t.Errorf("%s\nbecomes\n%s", want.Canonical(), got.Canonical())
		}
	}
}

func TestFirstEditionKeepsItsRules(t *testing.T) {
	root := t.TempDir()
	hubtest.Write(t, root, "t.jsonl", strings.Repeat(`{"a": 1, "b": 2, "y": 1.5}`+"\n"+`{"a": 2, "y": 2.5}`+"\n", 30))
	for set, want := range map[string]int{"seed=0": 6, "edition=9": 5} {
		file := resolve.File(resolved(t, root, "data: {train: t.jsonl, target: y}", set).Spec)
		if got := resolved(t, root, string(file)).Spec.Data.Rules(); got != want {
			t.Errorf("with %s, the resolved job has rules %d:\n%s", set, got, file)
		}
	}
}

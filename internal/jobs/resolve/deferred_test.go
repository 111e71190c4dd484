package resolve_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// firstElements returns the paths of the scalars in the first element of each list below a path.
func firstElements(spec *job.Spec, path string) (paths []string) {
	switch spec.Value(path).(type) {
	case nil:
	case []any:
		return firstElements(spec, path+"[0]")
	case map[string]any:
		for _, key := range spec.Keys(path) {
			paths = append(paths, firstElements(spec, strings.TrimPrefix(path+"."+key, "."))...)
		}
	default:
		if strings.Contains(path, "[") {
			return []string{path}
		}
	}
	return paths
}

func TestOverridesReachIntoDefaultLists(t *testing.T) {
	t.Parallel()
	root, jobs := newRoot(t), ownJobs()
	for _, name := range tier.Sample(t, tier.CI, 4, slices.Sorted(maps.Keys(jobs))) {
		t.Run(name, func(t *testing.T) {
			given, usual := decode(t, jobs[name]), resolved(t, root, jobs[name]).Spec
			var overrides []string
			for _, path := range firstElements(usual, "") {
				list, _, _ := strings.Cut(path, "[")
				// Pinning adds options to a pretrained model, in the order in which they are missing.
				if !given.Has(list) && !strings.Contains(path, ".pretrained.") {
					overrides = append(overrides, usual.Copy(path).Override())
				}
			}

			if got := resolved(t, root, jobs[name], overrides...).Spec; digest(got) != digest(usual) {
				t.Errorf("%q changes\n%s\nto\n%s", overrides, usual.Canonical(), got.Canonical())
			}
		})
	}
}

// The default model of a table is built twice if a column turns out to be noise, and has fewer layers then.
func TestOverridesCountTheLayersOfTheFinalModel(t *testing.T) {
	t.Parallel()
	root, random := t.TempDir(), rand.New(rand.NewPCG(1, 2))
	table := []byte("x,street,y\n")
	for i := range 400 {
		table = fmt.Appendf(table, "%f,p%d,%c\n", random.Float64(), i%40, "ab"[random.IntN(2)])
	}
	noError(t, os.WriteFile(filepath.Join(root, "t.csv"), table, 0o600))

	j := resolved(t, root, "data: {train: t.csv, target: y}\n", "model[2].dense.units=4")
	if j.Spec.Value("model[2].dense") != int64(4) || !strings.Contains(fmt.Sprint(j.Warnings()), "its rare values") {
		t.Errorf("got the warnings %v, and\n%s", j.Warnings(), j.Spec.Canonical())
	}
}

func TestOverridesReachIntoTheLayersOfAStartModel(t *testing.T) {
	t.Parallel()
	root, text := newRoot(t), ownJobs()["continued"]
	layers := resolved(t, root, text).Spec.Net.Model
	path := layers[slices.IndexFunc(layers, func(n nn.Node) bool { return n.Kind == "dropout" })].Path

	if got := resolved(t, root, text, path+"=0.35").Spec.Value(path); got != 0.35 {
		t.Errorf("%s is %v", path, got)
	}
}

func TestOverridesChangePartsOfDefaults(t *testing.T) {
	t.Parallel()
	root, jobs := newRoot(t), ownJobs()
	for _, c := range []struct{ job, set, field, want string }{
		{"regression", "data.validation.stratify=true", "data.validation", "map[fraction:0.1 stratify:true]"},
		{"table", "data.test.seed=3", "data.test", "map[fraction:0.2 seed:3 stratify:true]"},
		{"table", "data.test.time=median_house_value", "data.test", "map[fraction:0.2 time:median_house_value]"},
		{"table", "data.test.seed=null", "data.test", "map[fraction:0.2 stratify:true]"},
		{"continued", "data.test.seed=3 data.appended_at=0", "data.test.seed", "3"},
		{"photos", "augment[0].crop.padding=1", "augment", "[map[crop:1]]"},
		{"encoder", "model.mode=lora lr=0.0001", "model[0].pretrained.mode", "lora"},
		{"texts", "groups[0].lr_factor=7", "groups[0].lr_factor", "7"},
	} {
		if got := fmt.Sprint(resolved(t, root, jobs[c.job], strings.Fields(c.set)...).Spec.Value(c.field)); got != c.want {
			t.Errorf("%s with %s: %s is %s, want %s", c.job, c.set, c.field, got, c.want)
		}
	}

	for _, c := range []struct{ job, set, want string }{
		{"texts", "data.test.seed=3", "add `--set data.test.fraction=0.1`"},
		{"encoder", "model.mode=full", "add `--set lr=0.0001`"},
		{"texts", "augment[0]=flip", "the job has no augment"},
		{"table", "groups[0].lr_factor=7", "the job has no groups"},
		{"table", "model[99].dropout=0.1", "there is no model[99]"},
		{"photos", "augment[0].rotate=5", "augment[0] is crop, not rotate"},
		{"table", "data.test.seed=x", "expected an integer"},
	} {
		_, err := prepare.Resolve(t.Context(), decode(t, jobs[c.job], c.set), root)
		if err == nil || !strings.HasPrefix(err.Error(), "--set "+c.set) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s with %s: got %v, want %q", c.job, c.set, err, c.want)
		}
	}
}

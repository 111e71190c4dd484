package resolve_test

import (
	"bytes"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// changedPaths returns the settings in which two jobs differ, with both values.
func changedPaths(a, b *job.Spec) map[string][2]string {
	values := map[string][2]string{}
	for i, spec := range []*job.Spec{a, b} {
		for _, s := range resolve.Settings(spec) {
			if s.Path == "model" { // Settings only counts the layers
				s.Value = fmt.Sprint(spec.Value("model"))
			}
			if s.Path == "data.tokenizers" { // each names its input, so their order means nothing
				s.Value = fmt.Sprint(slices.Sorted(strings.SplitSeq(strings.Trim(s.Value, "[{}]"), "}, {")))
			}
			both := values[s.Path]
			both[i] = s.Value
			values[s.Path] = both
		}
	}
	maps.DeleteFunc(values, func(_ string, both [2]string) bool { return both[0] == both[1] })
	return values
}

// newNotes returns the lines that only the second job shows.
func newNotes(a, b *prepare.Job) []string {
	return slices.DeleteFunc(b.Notes(), func(note string) bool {
		text, warns := strings.CutPrefix(note, "warning: ")
		return !warns || slices.Contains(a.Notes(), note) || !slices.Contains(defaults.Of(b.Spec).Notes, text)
	})
}

func TestRestatingASettingChangesNothingInSilence(t *testing.T) {
	t.Parallel()
	root := newRoot(t)
	jobs := allJobs(t)
	jobs["scaled"] = jobs["wide"] + "scale: {machines: 8, cores: 1, network: 10Gbit}\n"
	// These are not settings: they record that a job is pinned or planned.
	pins := regexp.MustCompile(`^(data\.tokenizers|scale\.planned)$|\.pretrained\.(config|model)$`)

	for name, text := range tier.SampleKeys(t, tier.CI, 14, jobs) {
		base := resolved(t, root, text)
		for _, s := range resolve.Settings(base.Spec) {
			if s.Origin == defaults.User || s.Path == "model" || pins.MatchString(s.Path) {
				continue
			}
			t.Run(name+"/"+s.Path, func(t *testing.T) {
				if s.Reason == "" {
					t.Error("no reason")
				}
				overrides := []string{s.Path + "=" + s.Value}
				if s.Path == "loss.quantile.mean" { // it is refused without the levels
					overrides = append(overrides, base.Spec.Copy("loss.quantile.quantiles").Override())
				}
				restated := resolved(t, root, text, overrides...)
				changed, notes := changedPaths(base.Spec, restated.Spec), newNotes(base, restated)
				if len(changed) == 0 && digest(restated.Spec) != digest(base.Spec) {
					t.Errorf("%s\nbecomes\n%s", base.Spec.Canonical(), restated.Spec.Canonical())
				}
				for path := range changed {
					if !slices.ContainsFunc(notes, func(note string) bool { return names(note, path) }) {
						t.Fatalf("changes %.24v; the notes are %q", changed, notes)
					}
				}
			})
		}
	}
}

// names reports whether a note names a changed setting, or the schedule that it is a part of.
func names(note, path string) bool {
	_, effect, _ := strings.Cut(note, ", so ")
	effect, _, _ = strings.Cut(effect, ";")
	return strings.Contains(effect, path[strings.LastIndex(path, ".")+1:]) || strings.HasPrefix(path, "schedule.") && strings.Contains(effect, "schedule")
}

// A resolved job is read again from a request and from a file. A cluster may also get a job half resolved.
func TestResolvingTwiceChangesNothing(t *testing.T) {
	t.Parallel()
	root, jobs := newRoot(t), allJobs(t)
	for _, c := range tier.Sample(t, tier.CI, 25, variants(t)) {
		t.Run(c.name, func(t *testing.T) {
			once := resolved(t, root, jobs[c.job], c.overrides...).Spec
			half, _, err := resolve.Complete(t.Context(), decode(t, jobs[c.job], c.overrides...), root)
			noError(t, err)
			half, err = resolve.Pin(t.Context(), half, root, resolve.Downloads{})
			noError(t, err)

			for _, text := range [][]byte{once.Text(), once.File(), half.Text()} {
				if twice := resolved(t, root, string(text)).Spec; !bytes.Equal(twice.File(), once.File()) {
					t.Errorf("%s\nbecomes\n%s", text, twice.Canonical())
				}
			}
		})
	}
}

func TestExamplesHaveNoNotes(t *testing.T) {
	t.Parallel()
	root := newRoot(t)
	for name, text := range allJobs(t) {
		if notes := defaults.Of(resolved(t, root, text).Spec).Notes; notes != nil {
			t.Errorf("%s: %q", name, notes)
		}
	}
}

func TestOneMoreSettingSurprisesNobody(t *testing.T) {
	tier.From(t, tier.CI)
	t.Parallel()
	root := newRoot(t)
	for _, c := range []struct{ job, base, added, changes, note string }{
		{"muon", "", "optimizer.muon.lr=0.02", "optimizer schedule", "lr is set, so the job does not get the tuned Muon defaults for momentum, beta1, beta2, schedule;"},
		{"wide", "optimizer=adamw global_batch=32 lanes=4", "groups=[]", "groups", "new layers do not get the default lr_factor of 10;"},
		{"texts", "", "groups[0].lr_factor=7", "groups", ""},
		{"texts", "", "groups=[{match: 'classifier.*', lr_factor: 7}]", "groups", ""},
		{"table", "", "optimizer.adam.lr=0.005", "optimizer", "the default adamw and its ema, lr, weight_decay;"},
		{"chats", "", "global_batch=16", "", ""},
		{"chats", "lanes=64", "global_batch=64", "", ""},
		{"chats", "epochs=300", "global_batch=127", "global_batch lanes schedule", ""},
		{"wide", "", "workers.records=4", "lanes workers", "workers.records raises lanes from 4 to 8, which"},
		{"chats", "", "workers.min=32", "epochs global_batch lanes optimizer schedule workers", "global_batch from 16 to 32, which also changes the defaults of lr and epochs"},
		{"table", "workers.records=2", "lanes=16", "", ""},
		{"table", "", "checkpoint.keep=2", "checkpoint", ""},
		{"planned", "", "lanes=4", "", "--set 'scale.adjust=[lanes]'"},
		{"table", "", "data.test.fraction=0.2", "data", "--set data.test.stratify=true"},
		{"table", "", "data.test={fraction: 0.2, stratify: false}", "data", ""},
	} {
		before := resolved(t, root, ownJobs()[c.job], strings.Fields(c.base)...)
		after := resolved(t, root, ownJobs()[c.job], append(strings.Fields(c.base), c.added)...)
		if c.job == "wide" && !(after.Spec.Net.Mixed && after.Spec.Calibrate) {
			t.Errorf("%s: no mixed precision or no calibration", c.added)
		}

		sections := map[string]bool{}
		for path := range changedPaths(before.Spec, after.Spec) {
			sections[strings.Split(path, ".")[0]] = true
		}
		if got := strings.Join(slices.Sorted(maps.Keys(sections)), " "); got != c.changes {
			t.Errorf("%s changes %q, want %q", c.added, got, c.changes)
		}
		if got := strings.Join(newNotes(before, after), "\n"); !strings.Contains(got, c.note) || c.note == "" && got != "" {
			t.Errorf("%s has the notes %q, want %q", c.added, got, c.note)
		}
	}
}

func TestOrigins(t *testing.T) {
	t.Parallel()
	root := newRoot(t)
	for _, c := range []struct {
		job, set, path string
		origin         defaults.Origin
		reason         string
	}{
		{"texts", "optimizer={adam: 0.01}", "optimizer.adam.lr", defaults.User, ""},
		{"texts", "optimizer={adam: 0.01}", "optimizer.adam.clip_norm", defaults.Default, "usual"},
		{"chats", "seed=1", "optimizer.adamw.lr", defaults.Default, "times 1.4 for the batch of 16"},
		{"table", "workers.min=8", "lanes", defaults.Default, "workers.min"},
		{"continued", "seed=1", "epochs", defaults.StartModel, "the job that trained it"},
		{"encoder", "seed=1", "model[0].pretrained.model", defaults.User, ""},
		{"encoder", "model.pooling=first", "model[0].pretrained.pooling", defaults.User, ""},
		{"texts", "start.weights=texts.safetensors", "model[0].pretrained.output", defaults.StartModel, "the job that trained it"},
		{"texts", "seed=1", "groups", defaults.Default, "10 times"},
		{"forecast", "seed=1", "data.horizon", defaults.User, ""},
		{"forecast", "data.horizon=null", "data.horizon", defaults.Default, "shortest cycle"},
		{"table", "workers.min=64", "epochs", defaults.Default, "64 lanes widen"},
		{"wide", "scale={machines: 8, cores: 1, network: 10Gbit}", "lanes", defaults.Plan, "instead of 4"},
		{"planned", "seed=1", "scale.planned", defaults.Plan, "soonest"},
	} {
		all := resolve.Settings(resolved(t, root, ownJobs()[c.job], c.set).Spec)
		if !slices.ContainsFunc(all, func(s defaults.Setting) bool {
			return s.Path == c.path && s.Origin == c.origin && strings.Contains(s.Reason, c.reason)
		}) {
			t.Errorf("want %+v in %v", c, all)
		}
	}
}

func TestRemedyRestoresMuonsSettings(t *testing.T) {
	t.Parallel()
	root, text := newRoot(t), ownJobs()["muon"]
	usual := resolved(t, root, text).Spec

	overrides := []string{usual.Copy("optimizer.muon.lr").Override()}
	notes := defaults.Of(resolved(t, root, text, overrides...).Spec).Notes
	for _, found := range regexp.MustCompile("`--set '(.*?)'`").FindAllStringSubmatch(fmt.Sprint(notes), -1) {
		overrides = append(overrides, found[1])
	}
	if changed := changedPaths(usual, resolved(t, root, text, overrides...).Spec); len(changed) > 0 {
		t.Errorf("%q changes %v", overrides, changed)
	}
}

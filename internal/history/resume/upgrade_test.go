package resume

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/data/manifests"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// ofEdition8 returns a training as release 0.6 left it after two steps, and the folder of its data.
func ofEdition8(t *testing.T, s Store, settings string) (*Training, string) {
	root := t.TempDir()
	must(t, os.Mkdir(filepath.Join(root, "folder"), 0o755))
	for _, name := range []string{"rows.csv", "folder/train.csv", "folder/test.csv"} {
		must(t, os.WriteFile(filepath.Join(root, name), []byte("a,y\n5,0.5\n"+strings.Repeat("1,2.5\n3,4.5\n", 20)), 0o644))
	}

	n := successor(t, root, settings)
	stored, err := n.Reader.DecodeResolved("job", []byte(n.Job.Spec))
	must(t, err)
	j, err := n.prepare(t.Context(), stored.Spec())
	must(t, err)

	k, err := s.Create("toy", n.Job)
	must(t, err)
	k.BegunBy, k.Job.Edition = "", 8
	k.Resolved = []string{n.Job.Spec}

	data := manifests.Encode(j.Train.Manifest, j.Validation.Manifest)
	state := &checkpoint.State{Cursor: checkpoint.Cursor{Step: 2}, Job: manifests.Digest([]byte(n.Job.Spec), data[0], nil, data[1])}
	_, err = checkpoint.Save(filepath.Join(k.Workers(), "w1"), "toy-1.abc", state)
	must(t, errors.Join(err, k.Save(), k.Close()))
	return k, root
}

func TestAnOlderEditionContinuesAgainAndAgain(t *testing.T) {
	const model = "model=[{dense: 3}, batch_norm, {dense: 1}]"
	s, said := newStore(t)
	_, root := ofEdition8(t, s, model)
	for _, change := range []string{"", "", "epochs=9", "epochs=9"} {
		said.Reset()
		n := successor(t, root, model+"; "+change)
		got, err := s.Continue(t.Context(), n)
		if err != nil || got == nil {
			t.Fatalf("after %q: %v, %v", change, err, n.refused)
		}

		spec := got.Inherited.Spec
		if spec.Data.Rules() != 4 || spec.Epochs != n.Spec.Epochs || !strings.Contains(said.String(), "a batch of one record") {
			t.Errorf("after %q it said %q, and goes on with\n%s", change, said, spec.Canonical())
		}
		got.runsText(string(spec.Text()))
		must(t, errors.Join(got.Begin(), got.Close()))
	}
}

func TestAFolderThatWasReadAsAWholeContinues(t *testing.T) {
	s, _ := newStore(t)
	k, root := ofEdition8(t, s, "data.train=folder")
	t.Chdir(root)
	command := func(settings string) *Successor {
		n := successor(t, root, settings)
		files, err := prepare.Digests(t.Context(), n.Spec, root)
		must(t, err)
		n.Job.Source, n.Job.Files = filepath.Join(root, "folder"), files
		return n
	}
	k.Job = command("data.train=folder").Job
	k.Job.Edition = 8
	must(t, k.Save())

	const splits = "data.train=folder/train.csv; data.test=folder/test.csv"
	for _, change := range []string{"data.test=rows.csv", "seed=1"} {
		if command(splits+"; "+change).repeats(t.Context(), k) {
			t.Errorf("%s counts as the same command", change)
		}
	}

	for range 2 {
		got, err := s.Continue(t.Context(), command(splits))
		if err != nil || got == nil || got.Inherited.Spec.Data.Train.Path != "folder" {
			t.Fatalf("got %+v, %v", got, err)
		}
		must(t, errors.Join(got.Begin(), got.Close()))
	}

	must(t, os.WriteFile("folder/test.csv", []byte("a,y\n1,2\n"), 0o644))
	if command(splits).repeats(t.Context(), k) {
		t.Error("a changed folder counts as the same")
	}
}

func TestACheckpointThatCannotContinueIsLeftAlone(t *testing.T) {
	for added, want := range map[string]string{"seed: 1\n": "--fresh", "edition: 99\n": "install a newer release"} {
		s, _ := newStore(t)
		k, root := ofEdition8(t, s, "")
		k.Resolved[0] += added
		must(t, k.Save())

		_, err := s.Continue(t.Context(), successor(t, root, ""))
		if err == nil || !strings.Contains(err.Error(), want) || !k.has(checkpointFile) {
			t.Errorf("with %q: %v", added, err)
		}
	}
}

func TestAChangedTrainingIsMentionedOnceAndKept(t *testing.T) {
	s, said := newStore(t)
	k, root := ofEdition8(t, s, "")

	for _, n := range []*Successor{{Job: Job{Source: "other.yaml"}}, successor(t, root, "seed=1"), successor(t, root, "seed=1")} {
		s.MentionChanged(n, func(string) string { return "" })
	}
	if !k.has(checkpointFile) || strings.Count(said.String(), "its checkpoint stays in") != 1 {
		t.Errorf("said %q", said)
	}
}

func TestOnlyDefaultsMayDifferFromTheOldJob(t *testing.T) {
	const auto = "name: toy\ndata: {format: csv, train: rows.csv, target: y}\nmodel: auto\n"
	for _, c := range []struct {
		written, old, now string
		want              bool
	}{
		{auto, "epochs=3; model=[{dense: 1}]", "", true},
		{auto + "epochs: 6", "epochs=3", "", false},
		{auto, "data.target=a", "", false},
		{auto + "optimizer: {adam: 0.1}", "optimizer={adam: {lr: 0.1}}", "optimizer={adam: {lr: 0.1, beta1: 0.8}}", true},
		{auto + "optimizer: {adam: 0.1}", "optimizer={adam: {lr: 0.2}}", "optimizer={adam: {lr: 0.1}}", false},
		{auto + "optimizer: adam", "optimizer={adam: {lr: 0.2}}", "optimizer={adam: {lr: 0.1}}", true},
		{auto + "optimizer: adam", "optimizer={sgd: {lr: 0.1}}", "optimizer={adam: {lr: 0.1}}", false},
		{auto, "seed=1", "", false},
		{tenSteps, "schedule=cosine", "", false},
	} {
		written, err := job.Decode("job.yaml", []byte(c.written), nil)
		must(t, err)
		if got := resolve.DiffersByDefaults(written, successor(t, "", c.old).Spec, successor(t, "", c.now).Spec); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}

func TestAModuleOfRelease06MayGainASeed(t *testing.T) {
	const start = "start.weights=start.safetensors; "
	old := &Training{Record: Record{Job: successor(t, "", start+"data={format: arrays, train: train, target: y, inputs: [x]}").Job}}
	old.Job.Source, old.Job.Edition = "gone/job.yaml", 8

	for change, want := range map[string]bool{"seed=7": true, "seed=7; optimizer=sgd": false} {
		n := successor(t, "", start+"data={format: arrays, train: train, inputs: [x], target: y}; "+change)
		if got := n.repeats(t.Context(), old); got != want {
			t.Errorf("with %s: got %t", change, got)
		}
	}
}

// If a changed command cannot continue a training, the user gets the training's resolved job, which can.
func TestTheAdvisedFileContinuesATrainingOfAnEarlierRelease(t *testing.T) {
	s, said := newStore(t)
	k, root := ofEdition8(t, s, "")
	changed := successor(t, root, "seed=9")
	if got, err := s.Continue(t.Context(), changed); got != nil || err != nil {
		t.Fatalf("another seed continues the training: %v", err)
	}
	s.MentionChanged(changed, func(file string) string { return "train " + file })
	if !strings.Contains(said.String(), "train "+k.path(jobFile)) {
		t.Fatalf("it said %q", said)
	}

	text, err := os.ReadFile(k.path(jobFile))
	must(t, err)
	n := successor(t, root, "")
	n.Spec, err = n.Reader.Decode(k.path(jobFile), text, nil)
	must(t, err)
	n.Written, n.Job.Source, n.Job.Spec = n.Spec, k.path(jobFile), string(n.Spec.Canonical())

	got, err := s.Continue(t.Context(), n)
	if err != nil || got == nil {
		t.Fatalf("the file does not continue the training: %v\n%s", err, text)
	}
	defer got.Close()
	if got.at.Step != 2 || got.Inherited == nil {
		t.Errorf("it goes on from step %d, with the stored job %v", got.at.Step, got.Inherited)
	}
}

package lockstep_test

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/lockstep-ml/lockstep/internal/node/localcluster"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/lockstep"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	withoutModel = `name: sides
data: {format: csv, train: t.csv, validation: {fraction: 0.2}, test: {fraction: 0.1}, target: side, columns: {side: category}}
optimizer: {adam: {lr: 0.05}}
epochs: 4
global_batch: 20
lanes: 4
metrics: [accuracy]
`
	sides = withoutModel + "model: [dense: 8, relu, dense: 2]\nloss: cross_entropy\n"
)

var endless = []string{"epochs=100000"}

// TestMain checks that no call leaves a goroutine or a temporary file behind.
func TestMain(m *testing.M) {
	tier.RelaxGC()
	tmp, err := os.MkdirTemp("", "calls-")
	if err != nil {
		panic(err)
	}
	for _, name := range []string{"TMPDIR", "TMP", "HOME", "XDG_CACHE_HOME", "XDG_DATA_HOME", "XDG_STATE_HOME"} {
		if err := os.Setenv(name, tmp); err != nil {
			panic(err)
		}
	}
	code := m.Run()
	left, err := os.ReadDir(tmp)
	if err := errors.Join(err, os.RemoveAll(tmp), goleak.Find()); err != nil || len(left) > 0 {
		fmt.Println("left behind:", left, err)
		code = 1
	}
	os.Exit(code)
}

// table writes t.csv into a new directory: points on either side of a diagonal.
func table(t *testing.T) (dir string) {
	t.Helper()
	rows := "x,y,side\n"
	for i := range 200 {
		rows += fmt.Sprintf("%d,%d,%v\n", i%20, i/20, i%20 > i/20)
	}
	dir = t.TempDir()
	write(t, filepath.Join(dir, "t.csv"), rows)
	return dir
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func train(t *testing.T, j lockstep.Job, o lockstep.Options) (r *lockstep.Result, file string) {
	t.Helper()
	file = filepath.Join(t.TempDir(), "m.safetensors")
	r, err := lockstep.Train(t.Context(), j, file, o)
	if err != nil {
		t.Fatal(err)
	}
	return r, file
}

// cluster starts a cluster that outlives single calls.
func cluster(t *testing.T) (lockstep.Options, *client.Client) {
	t.Helper()
	running, err := localcluster.Start(t.Context(), localcluster.Config{InProcess: true, Coordinators: 1, Workers: 2, Ready: runner.Ready})
	if err != nil {
		t.Fatal(err)
	}
	o := lockstep.Options{Cluster: client.Config{Coordinators: running.Coordinators(), Security: running.Security()}}
	c, err := client.New(o.Cluster)
	t.Cleanup(func() {
		if err := errors.Join(c.Close(), running.Stop()); err != nil {
			t.Error(err)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	return o, c
}

func TestTrainReportsAndPredicts(t *testing.T) {
	t.Parallel()
	var seen []lockstep.Progress
	r, file := train(t, lockstep.Job{Text: sides, DataRoot: table(t)}, lockstep.Options{Progress: func(p lockstep.Progress) { seen = append(seen, p) }})
	written, err := os.ReadFile(file)
	if err != nil || r.SHA256 != fmt.Sprintf("%x", sha256.Sum256(written)) || r.Epochs != 4 || r.Split != "test" || r.Metrics["accuracy"] < 0.8 {
		t.Fatalf("%+v, %v", r, err)
	}
	var epochs []int
	for _, p := range seen {
		if p.Split == "validation" {
			epochs = append(epochs, p.Epoch)
		}
		if p.Job != r.Job || p.Steps != r.Steps || int64(p.Epoch) != (p.Step-1)/(r.Steps/4)+1 {
			t.Errorf("%+v of %+v", p, r)
		}
	}
	if !slices.Equal(epochs, []int{1, 2, 3, 4}) || !slices.ContainsFunc(seen, func(p lockstep.Progress) bool { return p.Split == "" }) {
		t.Errorf("epochs or steps are missing: %+v", seen)
	}
	m, err := lockstep.Open(file, lockstep.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	answers, err := m.Predict(map[string]any{"x": 15, "y": 2}, map[string]any{"x": 1, "y": 8})
	if err != nil || answers[0].Class != "true" || answers[1].Class != "false" {
		t.Errorf("%+v, %v", answers, err)
	}
}

// Concurrent calls with each form of one job, on different numbers of workers, give one file.
func TestFormsOfAJobAgree(t *testing.T) {
	t.Parallel()
	dir, cache := table(t), t.TempDir()
	write(t, filepath.Join(dir, "job.yaml"), sides)
	dense := func(units int) nn.Node { return nn.Node{Kind: "dense", Fields: map[string]any{"units": units}} }
	layers := []nn.Node{dense(8), {Kind: "relu"}, dense(2)}
	forms := []lockstep.Job{
		{File: filepath.Join(dir, "job.yaml"), Set: []string{"model=[dense: {units: 8}, relu, dense: {units: 2}]"}},
		{Text: withoutModel + string(job.Model(layers)), Set: []string{"loss=cross_entropy"}, DataRoot: dir},
		{Text: withoutModel, Model: layers, Loss: nn.Node{Kind: "cross_entropy"}, DataRoot: dir},
	}
	hashes := make([]string, len(forms))
	var calls sync.WaitGroup
	for i, j := range forms {
		calls.Go(func() {
			r, err := lockstep.Train(t.Context(), j, filepath.Join(dir, fmt.Sprint(i)), lockstep.Options{Workers: i + 1, Cache: cache})
			if err != nil {
				t.Errorf("form %d: %v", i, err)
				return
			}
			hashes[i] = r.SHA256
		})
	}
	if calls.Wait(); len(slices.Compact(hashes)) != 1 {
		t.Errorf("the hashes differ: %q", hashes)
	}
}

func TestTrainATable(t *testing.T) {
	t.Parallel()
	r, _ := train(t, lockstep.Job{File: filepath.Join(table(t), "t.csv"), Target: "side", Set: []string{"epochs=2"}}, lockstep.Options{})
	if _, ok := r.Metrics["accuracy"]; !ok || r.Epochs != 2 {
		t.Errorf("%+v", r)
	}
}

func TestMistakes(t *testing.T) {
	t.Parallel()
	dir := table(t)
	for want, c := range map[string]struct {
		job     lockstep.Job
		options lockstep.Options
	}{
		"Job.Text":                {},
		"absent.yaml":             {job: lockstep.Job{File: filepath.Join(dir, "absent.yaml")}},
		"epocs":                   {job: lockstep.Job{Text: sides + "epocs: 1\n", DataRoot: dir}},
		"t.csv":                   {job: lockstep.Job{Text: sides, DataRoot: t.TempDir()}},
		"dens":                    {job: lockstep.Job{Text: sides, Model: []nn.Node{{Kind: "dens"}}, DataRoot: dir}},
		"so Job.Target must name": {job: lockstep.Job{File: filepath.Join(dir, "t.csv")}},
		"Options.Workers -1":      {lockstep.Job{Text: sides, DataRoot: dir}, lockstep.Options{Workers: -1}},
	} {
		if _, err := lockstep.Train(t.Context(), c.job, filepath.Join(dir, "m"), c.options); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), " --") {
			t.Errorf("%v; want an error with %q", err, want)
		}
	}
	if _, err := lockstep.Submit(t.Context(), lockstep.Job{Text: sides}, lockstep.Options{}); err == nil {
		t.Error("a job was submitted without a cluster")
	}
	var log strings.Builder
	_, err := lockstep.CrossValidate(t.Context(), lockstep.Job{Text: sides, DataRoot: dir}, 1, lockstep.Options{})
	if err == nil || !strings.HasPrefix(err.Error(), "folds 1:") {
		t.Errorf("one fold: %v", err)
	}
	_, _ = lockstep.Train(t.Context(), lockstep.Job{Text: "?", Target: "side"}, filepath.Join(dir, "m"), lockstep.Options{Log: &log})
	if want := "Job.Target is ignored for a job file; set its fields instead, as in `Set: []string{\"data.target=NAME\"}`"; !strings.Contains(log.String(), want) {
		t.Errorf("log %q, want %q", log.String(), want)
	}
}

// cancelled trains a job without end, until its first measurement.
func cancelled(t *testing.T, o lockstep.Options) (id string) {
	t.Helper()
	dir := table(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	o.Progress = func(p lockstep.Progress) { id = p.Job; cancel() }
	r, err := lockstep.Train(ctx, lockstep.Job{Text: sides, Set: endless, DataRoot: dir}, filepath.Join(dir, "m"), o)
	if files, _ := os.ReadDir(dir); r != nil || !errors.Is(err, context.Canceled) || len(files) != 1 {
		t.Errorf("%+v, %v, files %v", r, err, files)
	}
	return id
}

func TestCancel(t *testing.T) {
	t.Parallel()
	cancelled(t, lockstep.Options{Workers: 2})
	ctx, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	if _, err := lockstep.CrossValidate(ctx, lockstep.Job{Text: sides, DataRoot: table(t)}, 2, lockstep.Options{}); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("after the deadline: %v", err)
	}
}

func TestRunningCluster(t *testing.T) {
	t.Parallel()
	o, c := cluster(t)
	j := lockstep.Job{Text: sides, DataRoot: table(t)}
	here, _ := train(t, j, lockstep.Options{Workers: 1})
	if there, _ := train(t, j, o); there.SHA256 != here.SHA256 {
		t.Errorf("%s on the cluster, %s in this process", there.SHA256, here.SHA256)
	}
	if state, err := c.Job(t.Context(), cancelled(t, o)); state.GetState() != pb.JobState_JOB_STATE_CANCELLED {
		t.Errorf("the job of a cancelled call is %s, %v", state.GetState(), err)
	}
	id, err := lockstep.Submit(t.Context(), j, o)
	if err != nil {
		t.Fatal(err)
	}
	if ended, err := runner.Follow(t.Context(), c, id); ended.GetWeightsSha256() != here.SHA256 {
		t.Errorf("the submitted job: %v, %v", ended, err)
	}
}

func TestCrossValidate(t *testing.T) {
	t.Parallel()
	v, err := lockstep.CrossValidate(t.Context(), lockstep.Job{Text: sides, DataRoot: table(t)}, 2, lockstep.Options{})
	if err != nil || len(v.Folds) != 2 {
		t.Fatalf("%+v, %v", v, err)
	}
	a, b := v.Folds[0], v.Folds[1]
	if a.SHA256 == b.SHA256 || v.Mean["loss"] != (a.Loss+b.Loss)/2 || math.Abs(v.Std["loss"]-math.Abs(a.Loss-b.Loss)/math.Sqrt2) > 1e-12 || v.Mean["accuracy"] < 0.7 {
		t.Errorf("%+v", v)
	}
}

const search = "search: {method: grid, halving: false, metric: loss, fields: {optimizer.adam.lr: [0.00001, 0.1]}}\n"

func TestTune(t *testing.T) {
	t.Parallel()
	j := lockstep.Job{Text: sides + search, Set: []string{"optimizer.adam.lr=0.001"}, DataRoot: table(t)}
	remote, _ := cluster(t)
	for _, o := range []lockstep.Options{{}, remote} {
		s, err := lockstep.Tune(t.Context(), j, o)
		if err != nil || len(s.Trials) != 3 || !slices.Equal(s.Best.Set, []string{"optimizer.adam.lr=0.1"}) || s.Split != "validation" {
			t.Fatalf("%+v, %v", s, err)
		}
		var loss float64
		o.Progress = func(p lockstep.Progress) {
			if p.Split == "validation" {
				loss = p.Loss
			}
		}
		if train(t, s.Job, o); loss != s.Best.Result {
			t.Errorf("the best job ends with %v, its trial with %v", loss, s.Best.Result)
		}
	}
}

func TestCancelASearchOnACluster(t *testing.T) {
	t.Parallel()
	o, c := cluster(t)
	ctx, cancel := context.WithCancel(t.Context())
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	watching.Go(func() {
		defer cancel()
		for ctx.Err() == nil {
			if jobs, _ := c.Jobs(ctx); len(jobs) > 0 && jobs[0].GetCursor().GetEpoch() > 0 {
				return
			}
			time.Sleep(20 * time.Millisecond)
		}
	})
	if _, err := lockstep.Tune(ctx, lockstep.Job{Text: sides + search, Set: endless, DataRoot: table(t)}, o); !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	if all, err := c.Searches(t.Context()); len(all) != 1 || all[0].GetState() != pb.JobState_JOB_STATE_CANCELLED {
		t.Errorf("%v, %v", all, err)
	}
}

func TestVerify(t *testing.T) {
	t.Parallel()
	dir := table(t)
	_, file := train(t, lockstep.Job{Text: sides, DataRoot: dir}, lockstep.Options{})
	if err := lockstep.Verify(t.Context(), file, dir, lockstep.Options{}); err != nil {
		t.Error(err)
	}
	rows, err := os.ReadFile(filepath.Join(dir, "t.csv"))
	if err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(dir, "t.csv"), strings.Replace(string(rows), "\n3,0,", "\n4,0,", 1))
	if err := lockstep.Verify(t.Context(), file, dir, lockstep.Options{}); !errors.Is(err, lockstep.ErrNotVerified) {
		t.Errorf("with a changed record: %v", err)
	}
}

func TestVerifyWithoutAnIgnoredColumn(t *testing.T) {
	t.Parallel()
	dir, withNotes := table(t), t.TempDir()
	rows, err := os.ReadFile(filepath.Join(dir, "t.csv"))
	if err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(withNotes, "t.csv"), strings.ReplaceAll(string(rows), "\n", ",note\n"))
	text := strings.Replace(sides, "columns: {", "columns: {note: ignore, ", 1)
	_, file := train(t, lockstep.Job{Text: text, DataRoot: withNotes}, lockstep.Options{})
	if err := lockstep.Verify(t.Context(), file, dir, lockstep.Options{}); err != nil {
		t.Error(err)
	}

	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	content[len(content)-4] ^= 1
	write(t, file, string(content))
	if err := lockstep.Verify(t.Context(), file, dir, lockstep.Options{}); err == nil {
		t.Error("a model with a changed weight is verified")
	}
}

// A training that release 0.5 began has version 3 of the rules. Mixed precision changed with 0.6, which has version 4.
func TestVerifyAcrossAKnownDifference(t *testing.T) {
	t.Parallel()
	dir := table(t)
	for rules, undecided := range map[string]bool{"data.rules=3": true, "data.rules=4": false} {
		_, file := train(t, lockstep.Job{Text: sides, Set: []string{rules, "precision=mixed", "edition=9"}, DataRoot: dir}, lockstep.Options{})
		changed, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		changed[len(changed)-4] ^= 1
		write(t, file, string(changed))

		err = lockstep.Verify(t.Context(), file, dir, lockstep.Options{})
		if errors.Is(err, lockstep.ErrUndecided) != undecided || errors.Is(err, lockstep.ErrNotVerified) == undecided {
			t.Errorf("%s: %v", rules, err)
		}
	}
}

func TestTrainKeepsItsData(t *testing.T) {
	dir := table(t)
	_, err := lockstep.Train(t.Context(), lockstep.Job{Text: sides, DataRoot: dir}, filepath.Join(dir, "t.csv"), lockstep.Options{})
	if err == nil || !strings.Contains(err.Error(), "is an input") || strings.Contains(err.Error(), "--out") {
		t.Errorf("error %v", err)
	}
}

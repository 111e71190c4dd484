package siblings

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
)

type change func(*cluster.Job)

func supervised(j *cluster.Job) { j.Supervised = true }
func fed(j *cluster.Job)        { j.Fed = true }
func archived(j *cluster.Job)   { j.Archived = true }
func followed(j *cluster.Job)   { j.Followed = true }
func follows(j *cluster.Job)    { j.Follows.Job = "net-1" }
func collected(j *cluster.Job)  { j.Call.Collected = true }
func failed(j *cluster.Job)     { j.Phase, j.Error = cluster.Failed, "a file is missing" }
func otherData(j *cluster.Job)  { j.TrainManifest = []byte("other") }

// jobAt returns a job of 100 steps with a checkpoint at the given step. At step 100, the job has succeeded.
// A later step belongs to the refit of an unfinished job.
func jobAt(spec string, step int64, changes ...change) *cluster.Job {
	j := &cluster.Job{Name: "net", Spec: []byte(spec), Phase: cluster.Running, Epochs: 1, StepsPerEpoch: 100}
	if step == 100 {
		j.Phase, j.Model = cluster.Succeeded, cluster.Blob{SHA256: "model", Size: 1}
	} else if step > 0 {
		j.Checkpoints = []cluster.Checkpoint{{Cursor: cluster.Cursor{Step: step}, SHA256: fmt.Sprint("step ", step), Stored: true}}
	}
	for _, change := range changes {
		change(j)
	}
	return j
}

func stateOf(t *testing.T, jobs ...*cluster.Job) *cluster.State {
	t.Helper()
	for i, j := range jobs {
		j.ID, j.Number, j.SubmittedAt = fmt.Sprint("net-", i+1), uint64(i+1), time.Unix(int64(i), 0)
	}
	text, _ := json.Marshal(map[string]any{"v": 1, "log_version": 8, "jobs": jobs})
	state, err := cluster.Restore(bytes.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	return state
}

func published(t *testing.T, sameScript bool, jobs ...*cluster.Job) Sibling {
	t.Helper()
	p := Publisher{DataDir: t.TempDir(), State: func() *cluster.State { return stateOf(t, jobs...) }}
	if err := p.Publish(); err != nil {
		t.Fatal(err)
	}
	return Sibling{DataDir: p.DataDir, SameScript: sameScript}
}

// finderOf returns a Finder for which copying a file fails with the error that the map has for the file's hash.
func finderOf(failures map[string]error, own []*cluster.Job, siblings ...Sibling) *Finder {
	return &Finder{
		List:   func() []Sibling { return siblings },
		Own:    func() []*cluster.Job { return own },
		Import: func(_ context.Context, _ string, files []cluster.Blob) error { return failures[files[0].SHA256] },
		ImportCheckpoint: func(_ context.Context, path string, _ int64, _ string) (cluster.Blob, error) {
			return cluster.Blob{SHA256: "relabeled " + filepath.Base(path)}, failures[path]
		},
		Relate: relateByText,
	}
}

// relateByText ignores the case of job files. The job "shorter" may be continued by any job, and "cosine" by none.
func relateByText(_ context.Context, op *cluster.Submit, earlier []intake.Earlier) (all []intake.Relation, _ error) {
	for _, e := range earlier {
		r := intake.Relation{Same: bytes.EqualFold(op.Spec, e.Spec)}
		if text := string(e.Spec); e.At != nil && (text == "shorter" || text == "cosine") {
			r.Edited = true
			r.Refusal = map[string]string{"cosine": "other rates"}[text]
		}
		all = append(all, r)
	}
	return all, nil
}

func TestWhichJobIsAdopted(t *testing.T) {
	const none, finished = 0, math.MaxInt64
	type jobs = []*cluster.Job
	for name, c := range map[string]struct {
		theirs, own        jobs
		op                 cluster.Submit
		sameScript, paused bool
		want               int64
	}{
		"the most advanced":                       {theirs: jobs{jobAt("a", 10), jobAt("a", 30), jobAt("a", 20), jobAt("b", 90)}, want: 30},
		"other settings":                          {theirs: jobs{jobAt("b", 10)}, want: none},
		"another spelling":                        {theirs: jobs{jobAt("A", 10)}, want: 10},
		"a failed job":                            {theirs: jobs{jobAt("a", 10, failed)}, want: 10},
		"fewer epochs":                            {theirs: jobs{jobAt("a", 10), jobAt("shorter", 20), jobAt("cosine", 30)}, want: 20},
		"the model of fewer epochs":               {theirs: jobs{jobAt("shorter", 100)}, want: none},
		"fewer epochs, but no training is wanted": {theirs: jobs{jobAt("shorter", 10)}, paused: true, want: none},
		"other data":                              {theirs: jobs{jobAt("a", 10, otherData)}, want: none},
		"no checkpoint":                           {theirs: jobs{jobAt("a", 0)}, want: none},
		"a model, and a checkpoint in the refit":  {theirs: jobs{jobAt("a", 150), jobAt("a", 100)}, want: finished},
		"an archived model":                       {theirs: jobs{jobAt("a", 100, archived)}, want: none},
		"a model that was received":               {theirs: jobs{jobAt("a", 99), jobAt("a", 100, collected)}, want: finished},
		"a model, but a checkpoint is wanted":     {theirs: jobs{jobAt("a", 100)}, paused: true, want: none},
		"a model without its optimizer":           {theirs: jobs{jobAt("a", 100)}, op: cluster.Submit{WithOptimizer: true}, want: none},
		"callbacks of the same script":            {theirs: jobs{jobAt("a", 10, supervised)}, op: cluster.Submit{Supervised: true}, sameScript: true, want: 10},
		"callbacks after starting over":           {theirs: jobs{jobAt("a", 30, supervised), jobAt("a", 10, supervised)}, op: cluster.Submit{Supervised: true}, sameScript: true, want: 10},
		"callbacks of another script":             {theirs: jobs{jobAt("a", 10, supervised)}, op: cluster.Submit{Supervised: true}, want: none},
		"callbacks that were removed":             {theirs: jobs{jobAt("a", 10, supervised)}, sameScript: true, want: none},
		"callbacks that must run again":           {theirs: jobs{jobAt("a", 100, supervised, collected)}, op: cluster.Submit{Supervised: true}, sameScript: true, want: none},
		"the loader of the same script":           {theirs: jobs{jobAt("a", 100, fed)}, sameScript: true, want: finished},
		"the loader of another script":            {theirs: jobs{jobAt("a", 100, fed)}, want: none},
		"a second loader for the same job too":    {theirs: jobs{jobAt("a", 100, fed)}, own: jobs{jobAt("a", 100, fed)}, sameScript: true, want: none},
	} {
		op := c.op
		op.Name, op.Spec = "net", []byte("a")
		if err := finderOf(nil, c.own, published(t, c.sameScript, c.theirs...)).Adopt(t.Context(), &op, c.paused); err != nil {
			t.Fatal(err)
		}
		var got int64
		if op.Adopts != nil {
			got = op.Adopts.Job.SavedSteps()
		}
		if got != c.want {
			t.Errorf("%s: %d steps are adopted, want %d", name, got, c.want)
		}
	}
}

func TestDamagedSiblingIsReportedAndSkipped(t *testing.T) {
	unreadable := Sibling{DataDir: t.TempDir()}
	if err := os.WriteFile(filepath.Join(unreadable.DataDir, jobsFile), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	deleted := Sibling{DataDir: filepath.Join(t.TempDir(), "deleted")}
	all := []Sibling{unreadable, deleted, published(t, false, jobAt("a", 20)), published(t, false, jobAt("a", 10))}

	op := &cluster.Submit{Name: "net", Spec: []byte("a")}
	if err := finderOf(map[string]error{"step 20": blobstore.ErrDiffers}, nil, all...).Adopt(t.Context(), op, false); err != nil {
		t.Fatal(err)
	}
	if notes := strings.Join(op.Notes, "\n"); strings.Count(notes, "warning") != 2 || !strings.Contains(notes, "continues from step 10") {
		t.Errorf("want two warnings and the older checkpoint, got\n%s", notes)
	}

	// A full disk says nothing against the checkpoint, so the job must not start without it.
	op = &cluster.Submit{Name: "net", Spec: []byte("a")}
	if err := finderOf(map[string]error{"step 20": blobstore.ErrFull}, nil, all...).Adopt(t.Context(), op, false); !errors.Is(err, blobstore.ErrFull) {
		t.Errorf("with a full disk: %v", err)
	}
}

func TestRunningSiblingReplacesItsCheckpointDuringTheCopy(t *testing.T) {
	running := published(t, false, jobAt("a", 10))
	f := finderOf(nil, nil, running)
	f.Import = func(_ context.Context, _ string, files []cluster.Blob) error {
		if files[0].SHA256 != "step 10" {
			return nil
		}
		p := Publisher{DataDir: running.DataDir, State: func() *cluster.State { return stateOf(t, jobAt("a", 20)) }}
		return errors.Join(p.Publish(), os.ErrNotExist)
	}

	op := &cluster.Submit{Name: "net", Spec: []byte("a")}
	if err := f.Adopt(t.Context(), op, false); err != nil {
		t.Fatal(err)
	}
	if len(op.Notes) != 1 || !strings.Contains(op.Notes[0], "continues from step 20") {
		t.Errorf("want only the newer checkpoint, got %q", op.Notes)
	}

	// A checkpoint that stays missing is given up.
	op = &cluster.Submit{Name: "net", Spec: []byte("a")}
	if err := finderOf(map[string]error{"step 20": os.ErrNotExist}, nil, running).Adopt(t.Context(), op, false); err != nil {
		t.Fatal(err)
	}
	if len(op.Notes) != 1 || !strings.Contains(op.Notes[0], "cannot continue from it") {
		t.Errorf("want one warning, got %q", op.Notes)
	}
}

func TestEditedJobContinuesOrSaysWhyNot(t *testing.T) {
	adopt := func(op *cluster.Submit, theirs *cluster.Job) string {
		t.Helper()
		op.Name, op.Spec, op.Epochs = "net", []byte("a"), 3
		if err := finderOf(nil, nil, published(t, false, theirs)).Adopt(t.Context(), op, false); err != nil {
			t.Fatal(err)
		}
		return strings.Join(op.Notes, "\n")
	}

	op := &cluster.Submit{}
	adopt(op, jobAt("shorter", 10, failed))
	j := op.Adopts.Job
	if got, want := fmt.Sprintf("%s, %d, %s, %q", op.Spec, j.Epochs, j.Floor().SHA256, j.Error), `a, 3, relabeled step 10, ""`; got != want {
		t.Errorf("the job file, epochs, checkpoint and error are %s, want %s", got, want)
	}

	for reason, theirs := range map[string]*cluster.Job{"other rates": jobAt("cosine", 10), "its callbacks": jobAt("shorter", 10, supervised)} {
		op := &cluster.Submit{Supervised: theirs.Supervised}
		notes := adopt(op, theirs)
		if op.Adopts != nil {
			t.Errorf("the job continues despite %s", reason)
		}
		if want := "from the beginning, and not from step 10 of the interrupted training net-1: " + reason; !strings.Contains(notes, want) {
			t.Errorf("the notes are %q, want %q", notes, want)
		}
	}
}

func TestManySiblingsNeedOneChildProcess(t *testing.T) {
	var all []Sibling
	for seed := range 10 {
		all = append(all, published(t, false, jobAt(fmt.Sprint("seed ", seed), 10)))
	}
	f, calls := finderOf(nil, nil, all...), 0
	f.Relate = func(ctx context.Context, op *cluster.Submit, earlier []intake.Earlier) ([]intake.Relation, error) {
		calls++
		return relateByText(ctx, op, earlier)
	}
	if err := f.Adopt(t.Context(), &cluster.Submit{Name: "net", Spec: []byte("a")}, false); err != nil || calls != 1 {
		t.Errorf("%d child processes, %v; want 1", calls, err)
	}
}

func TestOnlyTheUploadedBaseIsShared(t *testing.T) {
	withBase := func(base string) change {
		return func(j *cluster.Job) { j.ModelParts = []cluster.Blob{{SHA256: "delta"}, {SHA256: base}} }
	}
	f := finderOf(nil, nil, published(t, false, jobAt("a", 100, withBase("wanted")), jobAt("b", 100, withBase("other")), jobAt("c", 100)))
	var imported []cluster.Blob
	f.Import = func(_ context.Context, _ string, files []cluster.Blob) error {
		imported = append(imported, files...)
		return nil
	}
	f.ShareBases(t.Context(), []blobstore.File{{SHA256: "table"}, {SHA256: "wanted"}})
	if len(imported) != 1 || imported[0].SHA256 != "wanted" {
		t.Errorf("imported %v, want only the base in the upload", imported)
	}
}

func progressOf(t *testing.T, own Sibling, onlyFinished bool) map[string]int64 {
	t.Helper()
	progress, err := Progress(own.DataDir, onlyFinished)
	if err != nil {
		t.Fatal(err)
	}
	return progress
}

func TestWhatASiblingStillHolds(t *testing.T) {
	type jobs = []*cluster.Job
	for name, c := range map[string]struct {
		theirs, own       jobs
		repeated, missing int
	}{
		"continued":                   {jobs{jobAt("a", 10)}, jobs{jobAt("a", 10)}, 1, 0},
		"finished":                    {jobs{jobAt("a", 10)}, jobs{jobAt("a", 100)}, 1, 0},
		"the sibling is ahead":        {jobs{jobAt("a", 20)}, jobs{jobAt("a", 10)}, 0, 1},
		"another job":                 {jobs{jobAt("b", 10)}, jobs{jobAt("a", 100)}, 0, 1},
		"a skipped model":             {jobs{jobAt("a", 100, collected), jobAt("b", 10)}, jobs{jobAt("b", 100)}, 1, 1},
		"a failed job":                {jobs{jobAt("a", 10, failed)}, jobs{jobAt("a", 0)}, 0, 1},
		"callbacks that were added":   {jobs{jobAt("a", 10)}, jobs{jobAt("a", 100, supervised)}, 0, 1},
		"a model that was not saved":  {jobs{jobAt("a", 100), jobAt("b", 10)}, jobs{jobAt("b", 100)}, 1, 1},
		"only a common first stage":   {jobs{jobAt("a", 100, collected), jobAt("b", 100, collected)}, jobs{jobAt("a", 100)}, 1, 1},
		"callbacks of another script": {jobs{jobAt("a", 10, supervised)}, jobs{jobAt("a", 100, supervised)}, 0, 1},
		"a model against a refit":     {jobs{jobAt("a", 100)}, jobs{jobAt("a", 150)}, 0, 1},
		"a refit against a model":     {jobs{jobAt("a", 150)}, jobs{jobAt("a", 100)}, 1, 0},
		"an archived model":           {jobs{jobAt("a", 100, archived), jobAt("b", 100)}, jobs{jobAt("a", 100, archived), jobAt("b", 100)}, 1, 1},
		"a successor without a save":  {jobs{jobAt("a", 10, followed), jobAt("b", 0, follows)}, jobs{jobAt("a", 0)}, 0, 1},
		"a successor that has saved":  {jobs{jobAt("a", 10, followed), jobAt("b", 10, follows)}, jobs{jobAt("b", 10)}, 1, 0},
		"nothing saved":               {jobs{jobAt("b", 0)}, jobs{jobAt("a", 100)}, 0, 0},
	} {
		repeated, missing, err := published(t, false, c.theirs...).Compare(progressOf(t, published(t, false, c.own...), false))
		if err != nil || repeated != c.repeated || missing != c.missing {
			t.Errorf("%s: %d repeated, %d missing, %v; want %d and %d", name, repeated, missing, err, c.repeated, c.missing)
		}
	}
}

func TestOnlyLastingResultsReplaceASibling(t *testing.T) {
	theirs, own := published(t, false, jobAt("a", 10)), published(t, false, jobAt("a", 20))
	if _, missing, err := theirs.Compare(progressOf(t, own, true)); missing != 1 || err != nil {
		t.Errorf("with a checkpoint that is about to be deleted, %d jobs are missing, %v; want 1", missing, err)
	}
	if err := RecordDeletion(own.DataDir, jobAt("a", 20)); err != nil {
		t.Fatal(err)
	}
	if repeated, _, err := theirs.Compare(progressOf(t, own, true)); repeated != 1 || err != nil {
		t.Errorf("after the job was deleted, %d jobs are repeated, %v; want 1", repeated, err)
	}

	// A search deletes a trial that it has stopped early, but another launch may have trained the same job to its end.
	if _, missing, err := published(t, false, jobAt("a", 100)).Compare(progressOf(t, own, true)); missing != 1 || err != nil {
		t.Errorf("after a less advanced job was deleted, %d jobs are missing, %v; want 1", missing, err)
	}
}

func TestEveryCheckpointIsPublished(t *testing.T) {
	p := Publisher{DataDir: t.TempDir()}
	for _, step := range []int64{0, 10, 20} {
		p.State = func() *cluster.State { return stateOf(t, jobAt("a", step)) }
		if err := p.Publish(); err != nil {
			t.Fatal(err)
		}
		if jobs, err := Read(p.DataDir); err != nil || len(jobs) != 1 || jobs[0].SavedSteps() != step {
			t.Errorf("after step %d: %v, %v", step, jobs, err)
		}
	}
}

func TestCheckpointOfAKilledWorker(t *testing.T) {
	killed := published(t, false, jobAt("a", 10))
	killed.WorkerCheckpoints = []string{t.TempDir(), t.TempDir()}
	saved, err := checkpoint.Save(killed.WorkerCheckpoints[1], "net-1", &checkpoint.State{Cursor: checkpoint.Cursor{Step: 30}})
	if err != nil {
		t.Fatal(err)
	}

	// If the worker's checkpoint is damaged, the coordinator's is used.
	for want, failure := range map[int64]error{30: nil, 10: checkpoint.ErrCorrupt} {
		op := &cluster.Submit{Name: "net", Spec: []byte("a")}
		if err := finderOf(map[string]error{saved.Path: failure}, nil, killed).Adopt(t.Context(), op, false); err != nil || op.Adopts == nil {
			t.Fatalf("nothing was adopted: %v", err)
		}
		if got := op.Adopts.Job.SavedSteps(); got != want {
			t.Errorf("the job continues from step %d, want %d", got, want)
		}
	}

	for step, want := range map[int64]int{20: 1, 30: 0} {
		if _, ahead, err := killed.Compare(progressOf(t, published(t, false, jobAt("a", step)), false)); ahead != want || err != nil {
			t.Errorf("at step %d, %d jobs are ahead, %v; want %d", step, ahead, err, want)
		}
	}
}

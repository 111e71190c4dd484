package runs

import (
	"errors"
	"os"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// continued records a job and some of its steps in the run of that name.
func continued(t *testing.T, s Store, id string, job *pb.Job, steps ...int64) {
	t.Helper()
	r, err := s.Continue(id)
	if err != nil {
		t.Fatal(err)
	}
	if r.ID() != id {
		t.Fatalf("%s goes on as %s", id, r.ID())
	}
	for _, step := range steps {
		if err := r.Update(job, []*pb.StepPoint{point(step)}); err != nil {
			t.Fatal(err)
		}
	}
	if err := r.Close(nil, ""); err != nil {
		t.Fatal(err)
	}
}

// A run that was interrupted, or damaged, goes on until its job has ended.
func TestContinue(t *testing.T) {
	s := Store{Dir: t.TempDir()}
	running := &pb.Job{Id: "digits-10", State: pb.JobState_JOB_STATE_RUNNING}
	ended := &pb.Job{Id: "digits-10", State: pb.JobState_JOB_STATE_SUCCEEDED, EndedAt: timestamppb.New(time.Unix(1e9, 0))}
	continued(t, s, "digits-10", running, 1, 2)
	if s.Has("digits-10") {
		t.Error("an interrupted run counts as recorded")
	}
	continued(t, s, "digits-1", running, 1) // the beginning of another name
	continued(t, s, "digits-10", ended, 3)
	if steps, err := s.Steps("digits-10"); err != nil || len(steps) != 3 || !s.Has("digits-10") {
		t.Errorf("continued to the end: %d steps, %v", len(steps), err)
	}
	if err := os.WriteFile(s.file("digits-1", stepsFile), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	continued(t, s, "digits-1", ended, 1, 2)
	if steps, err := s.Steps("digits-1"); err != nil || len(steps) != 2 {
		t.Errorf("after damage: %d steps, %v", len(steps), err)
	}
}

// A failure to read a file says nothing about the file's content, so the run must not be discarded.
func TestContinueKeepsAnUnreadableRun(t *testing.T) {
	s := Store{Dir: t.TempDir()}
	running := &pb.Job{Id: "digits", State: pb.JobState_JOB_STATE_RUNNING}
	continued(t, s, "digits", running, 1, 2)

	// Reading a directory fails for every user, including root.
	epochs := s.file("digits", epochsFile)
	if err := errors.Join(os.Remove(epochs), os.Mkdir(epochs, 0o700)); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Continue("digits"); err == nil {
		t.Error("the failure to read the run is not reported")
	}
	if steps, err := s.Steps("digits"); err != nil || len(steps) != 2 {
		t.Errorf("%d of the 2 steps are left, %v", len(steps), err)
	}
}

// A training that never began leaves no folder.
func TestNeverBegan(t *testing.T) {
	s := Store{Dir: t.TempDir()}
	continued(t, s, "digits", nil)
	if entries, err := os.ReadDir(s.Dir); err != nil || len(entries) != 0 {
		t.Errorf("%v is left, %v", entries, err)
	}
}

// A run whose recorder was killed counts as interrupted, and one that is recorded does not.
func TestKilled(t *testing.T) {
	s := Store{Dir: t.TempDir()}
	index := NewIndex(s)
	r, err := s.Continue("digits")
	if err != nil {
		t.Fatal(err)
	}
	if err := r.Update(&pb.Job{Id: "digits", State: pb.JobState_JOB_STATE_RUNNING}, nil); err != nil {
		t.Fatal(err)
	}
	var seen Listing
	last := ""
	check := func(want string) {
		t.Helper()
		one, err := s.Open("digits")
		if err != nil {
			t.Fatal(err)
		}
		all, err := index.List()
		if err != nil || len(all.Rows) != 1 {
			t.Fatalf("%d runs, %v", len(all.Rows), err)
		}
		for _, r := range []Summary{one.Summary(), all.Rows[0].Summary()} {
			if r.State != want || (r.EndedAt != nil) != (want == interrupted) {
				t.Errorf("the run is %s, ended at %v; want %s", r.State, r.EndedAt, want)
			}
		}
		if news, err := index.Since(seen.At); err != nil || (len(news.Rows) == 1) != (want != last) {
			t.Errorf("%d runs have changed since the last look, %v", len(news.Rows), err)
		}
		seen, last = all, want
	}
	check("running")
	if err := r.lock.Close(); err != nil { // as the system does when a process dies
		t.Fatal(err)
	}
	check(interrupted)
	if r, err = s.Continue("digits"); err != nil {
		t.Fatal(err)
	}
	check("running")
	if err := r.Close(nil, ""); err != nil {
		t.Fatal(err)
	}
	check(interrupted)
}

// A store whose owner knows what is being recorded needs no lock files to find an abandoned run.
func TestStoreWithoutLockFiles(t *testing.T) {
	recording := true
	s := Store{Dir: t.TempDir(), Recording: func(string) bool { return recording }}
	r, err := s.Continue("digits")
	if err == nil {
		err = r.Update(&pb.Job{Id: "digits", State: pb.JobState_JOB_STATE_QUEUED}, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"queued", interrupted} {
		if run, err := s.Open("digits"); err != nil || run.Job.State != want {
			t.Errorf("got %+v and %v, want a run that is %s", run, err, want)
		}
		recording = false
	}
}

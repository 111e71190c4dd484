package runs

import (
	"bytes"
	"os"
	"testing"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// A copy of a run that is still being recorded is complete, and does not look abandoned.
func TestCopyOfARunningRun(t *testing.T) {
	from, to := Store{Dir: t.TempDir()}, Store{Dir: t.TempDir()}
	rec, err := from.Begin(Run{ID: "a-1"})
	if err != nil {
		t.Fatal(err)
	}
	defer rec.Close(nil, "")
	long := append(bytes.Repeat([]byte("# a comment\n"), transferPart/4), "epochs: 1\n"...)
	if err := rec.Update(&pb.Job{State: pb.JobState_JOB_STATE_RUNNING}, nil); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(from.file("a-1", jobFile), long, 0o600); err != nil {
		t.Fatal(err)
	}

	if err := from.Send([]string{"a-1", "deleted", "a-1"}, &pb.RunsRequest{Details: true}, func(string) bool { return true }, to.Receive); err != nil {
		t.Fatal(err)
	}
	if r, err := to.Open("a-1"); err != nil || r.Job.State != "running" {
		t.Errorf("the copy is %+v, %v", r, err)
	}
	if got, err := to.Job("a-1"); !bytes.Equal(got, long) {
		t.Errorf("the job file has %d of %d bytes: %v", len(got), len(long), err)
	}

	board := Store{Dir: t.TempDir()}
	for range 2 {
		if err := from.ExportTensorBoard("a-1", board.Dir); err != nil {
			t.Fatal(err)
		}
	}
	if err := from.ExportTensorBoard("a-1", from.Dir); err == nil {
		t.Error("a run was exported onto itself")
	}
	name := from.eventFiles("a-1")[0]
	want, _ := os.ReadFile(from.file("a-1", name))
	if got, err := os.ReadFile(board.file("a-1", name)); err != nil || !bytes.Equal(got, want) {
		t.Errorf("after two exports the event file has %d bytes, want %d: %v", len(got), len(want), err)
	}
}

func TestReceiveStaysInItsFolder(t *testing.T) {
	s := Store{Dir: t.TempDir()}
	for _, m := range []*pb.RunsResponse{{RunId: "..", Name: runFile}, {RunId: "a/b", Name: runFile}, {RunId: "a", Name: "../x"}, {RunId: "a", Name: ".."}, {RunId: "a"}} {
		if err := s.Receive(m); err == nil {
			t.Errorf("%v was accepted", m)
		}
	}
}

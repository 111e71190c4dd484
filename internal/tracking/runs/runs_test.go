package runs

import (
	"bytes"
	"flag"
	"math"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

var update = flag.Bool("update", false, "rewrite testdata")

func point(step int64) *pb.StepPoint {
	return &pb.StepPoint{GlobalStep: step, Cursor: &pb.Cursor{Epoch: int32(step / 100), Step: step % 100}, Loss: 1 / float64(step),
		Metrics: map[string]float64{"accuracy": 0.5}, RecordsPerSecond: 100, LearningRate: 0.1}
}

// A run can be read as it was recorded, also if its loss is not a number.
func TestRecord(t *testing.T) {
	s := Store{Dir: t.TempDir()}
	loss := 0.5
	job := &pb.Job{Id: "digits-1", Name: "digits", SpecYaml: []byte("name: digits\n"), SubmittedAt: timestamppb.New(time.Unix(1e9, 0)), History: []*pb.EpochResult{
		{TrainLoss: 2, TestLoss: &loss, GlobalStep: 100, Kept: true}, {Epoch: 1, TrainLoss: math.NaN(), GlobalStep: 200}}}
	for range 2 {
		r, err := s.Begin(Run{ID: "digits", Machine: ThisMachine(), Settings: []string{"epochs=2"}})
		if err != nil {
			t.Fatal(err)
		}
		if err := r.Update(job, []*pb.StepPoint{point(1), point(2)}); err != nil {
			t.Fatal(err)
		}
		if err := r.Update(job, []*pb.StepPoint{point(2), point(3)}); err != nil {
			t.Fatal(err)
		}
		if err := r.Close([]*pb.Event{{Message: "done"}}, "m.safetensors"); err != nil {
			t.Fatal(err)
		}
	}
	list := s.Read([]string{"digits-2", "gone", "digits"})
	if len(list) != 2 || list[0].ID != "digits-2" || list[1].ID != "digits" || len(list[0].Job.History) != 0 || list[0].Result.TrainLoss != 2 {
		t.Fatalf("%+v", list)
	}
	run, err := s.Open("digits-2")
	if err != nil || len(run.Job.History) != 2 || *run.Job.History[0].TestLoss != 0.5 || !math.IsNaN(float64(run.Job.History[1].TrainLoss)) || run.Model != "m.safetensors" || run.Events[0].Message != "done" || run.Job.State != "interrupted" {
		t.Errorf("%+v, %v", run, err)
	}
	steps, err := s.Steps("digits")
	want := []jobjson.Point{jobjson.PointOf(point(1)), jobjson.PointOf(point(2)), jobjson.PointOf(point(3))}
	if diff := cmp.Diff(want, steps); diff != "" || err != nil {
		t.Errorf("%v (-want +got):\n%s", err, diff)
	}
	if text, err := s.Job("digits"); err != nil || string(text) != "name: digits\n" {
		t.Errorf("job file %q, %v", text, err)
	}
	if err := s.Delete("digits"); err != nil {
		t.Error(err)
	}
	if run, err := s.Open("dig"); err != nil || run.ID != "digits-2" {
		t.Errorf("the beginning of a name finds %v, %v", run, err)
	}
}

// A run is written every second, but a file only if its text has changed.
func TestUnchangedFilesStay(t *testing.T) {
	s := Store{Dir: t.TempDir()}
	r, err := s.Begin(Run{ID: "digits"})
	if err != nil {
		t.Fatal(err)
	}
	var before []os.FileInfo
	for i, names := 0, []string{jobFile, epochsFile}; i < 2; i++ {
		if err := r.Update(&pb.Job{SpecYaml: []byte("name: digits\n"), Reason: names[i]}, nil); err != nil {
			t.Fatal(err)
		}
		for k, name := range names {
			info, err := os.Stat(s.file("digits", name))
			if err != nil {
				t.Fatal(err)
			}
			if before = append(before, info); i > 0 && !os.SameFile(info, before[k]) {
				t.Errorf("%s was written again", name)
			}
		}
	}
	if err := r.Close(nil, ""); err != nil {
		t.Error(err)
	}
}

// What is no run of the store is not found, read or removed.
func TestNoRun(t *testing.T) {
	dir := t.TempDir()
	s := Store{Dir: filepath.Join(dir, "runs")}
	if list, err := NewIndex(s).List(); err != nil || list.Total != 0 {
		t.Errorf("no folder: %v, %v", list, err)
	}
	if err := os.MkdirAll(filepath.Join(s.Dir, "other"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, runFile), []byte("{}"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, id := range []string{"", "..", ".", "other", "../runs/..", "nothing"} {
		if err := s.Delete(id); err == nil {
			t.Errorf("%q was removed", id)
		}
		if run, err := s.Open(id); err == nil {
			t.Errorf("%q was opened: %+v", id, run)
		}
	}
	if _, err := os.Stat(filepath.Join(dir, runFile)); err != nil {
		t.Error(err)
	}
}

func TestSeries(t *testing.T) {
	var s Series
	for step := range int64(5 * MaxSteps) {
		s.Add(point(step + 1))
	}
	s.Add(point(7)) // old
	all := s.After(0)
	if len(all) > MaxSteps+1 || len(all) < MaxSteps/2 || all[len(all)-1].GlobalStep != 5*MaxSteps {
		t.Errorf("%d steps are kept, the last is %d", len(all), all[len(all)-1].GlobalStep)
	}
	for i := 1; i < len(all)-1; i++ {
		if all[i].GlobalStep-all[i-1].GlobalStep != s.stride {
			t.Fatalf("uneven at %d: %d, %d", i, all[i-1].GlobalStep, all[i].GlobalStep)
		}
	}
	if rest := s.After(5*MaxSteps - 1); len(rest) != 1 {
		t.Errorf("after all but one: %d steps", len(rest))
	}
	if rest := s.After(5 * MaxSteps); len(rest) != 0 {
		t.Errorf("after the last: %d steps", len(rest))
	}
}

// The committed file is what TensorBoard reads: see testdata/events.py.
func TestTensorBoard(t *testing.T) {
	var out bytes.Buffer
	var s scalars
	at := time.Unix(1_700_000_000, 0)
	s.begin(at)
	for step := range int64(3) {
		s.add(at.Add(time.Duration(step)*time.Second), step*1000, "train/loss", 1/float64(step+1))
	}
	s.add(at, 2000, "test/accuracy", 0.96875)
	out.Write(s.take())
	const file = "testdata/events.out.tfevents.1700000000"
	if *update {
		if err := os.WriteFile(file, out.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil || s.err != nil || !bytes.Equal(want, out.Bytes()) {
		t.Errorf("%v %v: wrote\n%x\nwant\n%x", err, s.err, out.Bytes(), want)
	}
}

func BenchmarkList(b *testing.B) {
	s := Store{Dir: b.TempDir()}
	many(b, s, 10_000)
	x := NewIndex(s)
	for b.Loop() {
		if all, err := x.List(); err != nil || all.Total != 10_000 {
			b.Fatal(all.Total, err)
		}
	}
}

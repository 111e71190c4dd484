package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func submitting(request string, phase Phase) *PutSubmission {
	return &PutSubmission{Submission: Submission{Name: "a", Owner: "anna", RequestID: request, Phase: phase}}
}

func queueing(request string) *Submit {
	return &Submit{Name: "a", Owner: "anna", RequestID: request, Lanes: 1, MinWorkers: 1, MaxWorkers: 1}
}

func TestSubmissionsBecomeJobs(t *testing.T) {
	s := NewState()
	must(t, s, &Upgrade{LogVersion: submissionsVersion})
	must(t, s, &Restrict{Limit: Limit{Jobs: new(3), Priority: new(0)}})
	urgent := submitting("urgent", Uploading)
	urgent.Submission.Priority = 1

	for i, step := range []struct {
		op  Op
		id  string
		err error
	}{
		{urgent, "", ErrLimit},
		{submitting("slow", Uploading), "a-1", nil},
		{submitting("refused", Preparing), "a-2", nil},
		{&EndSubmission{Owner: "anna", RequestID: "refused", From: Preparing}, "a-2", nil},
		{queueing("quick"), "a-3", nil},
		{submitting("quick", Uploading), "", nil},
		{submitting("cancelled", Preparing), "a-4", nil},
		{submitting("fourth", Uploading), "", ErrLimit},
		{submitting("slow", Preparing), "a-1", nil},
		{&EndSubmission{Owner: "anna", RequestID: "slow", From: Uploading}, "", nil},
		{queueing("slow"), "a-1", nil},
		{&EndSubmission{Owner: "anna", RequestID: "cancelled", From: Preparing, To: Cancelled}, "a-4", nil},
		{queueing("cancelled"), "", ErrPhase},
		{submitting("cancelled", Preparing), "", ErrPhase},
		{submitting("fourth", Uploading), "a-5", nil},
	} {
		if id, err := s.Apply(Command{Op: step.op}); id != step.id || !errors.Is(err, step.err) {
			t.Fatalf("step %d: got %q, %v; want %q, %v", i, id, err, step.id, step.err)
		}
	}

	text, err := s.Clone().Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	restored, err := Restore(bytes.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(s.Submissions(), restored.Submissions()); diff != "" || len(s.Submissions()) != 2 {
		t.Errorf("%d submissions; after a snapshot (-want +got):\n%s", len(s.Submissions()), diff)
	}
}

func TestEndedSubmissionsAreBounded(t *testing.T) {
	s := NewState()
	must(t, s, submitting("waits", Preparing))
	for i := range 2 * maxEndedSubmissions {
		op := submitting(fmt.Sprint(i), Preparing)
		must(t, s, op)
		must(t, s, &EndSubmission{Owner: "anna", RequestID: fmt.Sprint(i), From: Preparing, To: Failed})
	}
	if all := s.Submissions(); len(all) != 1+maxEndedSubmissions || all[0].RequestID != "waits" {
		t.Errorf("%d are kept, first %v", len(all), all[0])
	}
}

func TestSubmissionKeepsItsDatasetAndItsTime(t *testing.T) {
	s, start := NewState(), time.Unix(1000, 0)
	must(t, s, &Upgrade{LogVersion: submissionsVersion})
	ref := must(t, s, &AddData{Name: "pics", Root: "root"})
	op := submitting("slow", Preparing)
	op.Submission.Data = ref
	if _, err := s.Apply(Command{At: start, Op: op}); err != nil {
		t.Fatal(err)
	}

	if _, err := s.Apply(Command{Op: &RemoveData{Name: "pics"}}); !errors.Is(err, ErrPhase) {
		t.Errorf("removing its dataset: %v", err)
	}
	id, _ := s.Apply(Command{At: start.Add(time.Minute), Op: queueing("slow")})
	if j, err := s.Job(id); err != nil || !j.SubmittedAt.Equal(start) || j.queuedAt().Sub(start) != time.Minute || j.Events[0].Message != "submitted, and preparing" {
		t.Errorf("the job is %+v, %v", j, err)
	}
}

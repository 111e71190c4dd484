package clustercmd

import (
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestJobsThatResumeLeavesWaiting(t *testing.T) {
	for _, suspended := range []bool{false, true} {
		j := &pb.Job{Reason: "reworded", Wait: &pb.Wait{Kind: pb.Wait_KIND_CALLBACK, ClientLost: true, Suspended: suspended}}
		if keepsCallback(j) == suspended {
			t.Errorf("%v: %t", j.Wait, suspended)
		}
	}

	const ( // as release 0.8 says them
		busy = "waiting for its client: the callback after epoch 1 has not returned"
		gone = "waiting for its client, which is not connected, after epoch 1: repeat the call that started the job to attach to it, or cancel the job"
	)
	for reason, want := range map[string]bool{
		busy:                 true,
		gone:                 true,
		"suspended, " + busy: true,
		"suspended, " + gone: false,
		"waiting for its client: the loader has not sent the batch of step 3": false,
		"queued: resumed": false,
	} {
		if got := keepsCallback(&pb.Job{Reason: reason}); got != want {
			t.Errorf("%s: %t", reason, got)
		}
	}
}

func TestJobsThatStartOver(t *testing.T) {
	const queued = pb.JobState_JOB_STATE_QUEUED
	for j, want := range map[*pb.Job]bool{
		{State: queued, StartedAt: timestamppb.Now()}:                                    true,
		{State: queued, StartedAt: timestamppb.Now(), Checkpoints: []*pb.Checkpoint{{}}}: false,
		{State: queued}: false,
		{State: pb.JobState_JOB_STATE_CANCELLED, StartedAt: timestamppb.Now()}: false,
	} {
		if startsOver(j) != want {
			t.Errorf("%v: want %t", j, want)
		}
	}
}

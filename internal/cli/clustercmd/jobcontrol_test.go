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

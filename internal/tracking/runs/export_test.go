package runs

import (
	"errors"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Two clusters each have a job digits-1. Exporting both of them twice must leave one copy of each.
func TestExportsKeepTheRunsOfOtherClusters(t *testing.T) {
	board, flow := t.TempDir(), t.TempDir()
	for cluster := range int64(2) {
		s := Store{Dir: t.TempDir()}
		job := &pb.Job{Id: "digits-1", Name: "digits", SpecYaml: []byte("name: digits\n"), SubmittedAt: timestamppb.New(time.Unix(1e9+cluster, 0))}
		continued(t, s, job.Id, job, 1, 2)
		run, err := s.Open(job.Id)
		if err != nil {
			t.Fatal(err)
		}

		for range 2 {
			if err := errors.Join(s.ExportTensorBoard(run.ID, board), MLflow{Dir: flow}.Add(s, run)); err != nil {
				t.Fatal(err)
			}
		}
	}

	for _, pattern := range []string{filepath.Join(board, "*", "events.*"), filepath.Join(flow, "*", "*", "meta.yaml")} {
		if files, _ := filepath.Glob(pattern); len(files) != 2 {
			t.Errorf("%s matches %v, want two files", pattern, files)
		}
	}
}

package e2e

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// The jobs of a sweep may begin with the same training, such as a pretraining that each of them then fine-tunes.
func TestRequeuedJobKeepsTheCheckpointThatAnotherHasUsed(t *testing.T) {
	tier.From(t, tier.All)
	s, mocks := newSite(t), t.TempDir()
	noError(t, os.WriteFile(mocks+"/squeue", []byte("#!/bin/sh\necho 1; echo 2\n"), 0o700))
	job := func(id int) command {
		env := []string{"PATH=" + mocks + ":" + bin + ":" + os.Getenv("PATH"), "SLURM_CLUSTER_NAME=test", fmt.Sprint("SLURM_JOB_ID=", id)}
		return s.startRank(env, slices.Concat([]string{"run", "lockstep", "train", "--out", fmt.Sprint("model", id)}, launchJob)...)
	}

	job(1).prints(trains).signal(syscall.SIGTERM).ends(130, "keeps the state")
	job(2).ends(0, continues)
	job(1).ends(0, continues)
	s.same("model1", "model2")
	s.awaitClean()
}

func TestSearchReportsItsFinishedTrialsAsProgress(t *testing.T) {
	tier.From(t, tier.All)
	s := newSite(t)
	s.write("search.yaml", "search: {trials: 1, method: random, fields: {optimizer.adam.lr: [0.003, 0.01]}}\n")
	s.write("progress", "")
	s.startRank([]string{"LOCKSTEP_PROGRESS_FILE=" + s.path("progress")}, "run", "lockstep", "tune", "job.yaml", "--set", "epochs=1", "--search", "search.yaml").ends(0)

	if got := strings.TrimSpace(readFile(t, s.path("progress"))); got != "none 0 2" {
		t.Errorf("the progress is %q, want no model, no steps, and the baseline and one trial", got)
	}
}

//go:build unix

package launch

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/connection/launchenv"
)

// mockSqueue imitates a Slurm job in which squeue runs the given script. As in Slurm, a default partition hides all jobs.
func mockSqueue(t *testing.T, script string) {
	dir := t.TempDir()
	t.Setenv("PATH", dir)
	t.Setenv("SLURM_CLUSTER_NAME", "test")
	t.Setenv("SQUEUE_PARTITION", "other")
	if err := os.WriteFile(filepath.Join(dir, "squeue"), []byte("#!/bin/sh\n[ -z \"$SQUEUE_PARTITION\" ] || exit 0\n"+script+"\n"), 0o700); err != nil {
		t.Fatal(err)
	}
}

func slurmJob(dir, id string) Config {
	return Config{Dir: dir, Command: []string{"train"}, Task: launchenv.Task{Job: id}}
}

// leaveState returns the folder of a launch that has ended without a checkpoint.
func leaveState(t *testing.T, c Config) string {
	t.Helper()
	state := mustCreateState(t, c)
	publishNoJobs(t, state.path)
	if err := state.lease.Close(); err != nil {
		t.Fatal(err)
	}
	return state.path
}

func publishNoJobs(t *testing.T, state string) {
	t.Helper()
	dir := filepath.Join(state, coordinatorDir)
	if err := errors.Join(os.Mkdir(dir, 0o700), os.WriteFile(filepath.Join(dir, "jobs.json"), []byte(`{"v": 1}`), 0o600)); err != nil {
		t.Fatal(err)
	}
}

// The jobs of a sweep may differ only in a variable that a callback reads, so none may continue another that will return.
func TestRequeuedJobIsNoEarlierRunOfAnotherJob(t *testing.T) {
	mockSqueue(t, "echo 1; echo 3")
	dir := t.TempDir()
	requeued, cancelled := leaveState(t, slurmJob(dir, "1")), leaveState(t, slurmJob(dir, "2"))

	for job, want := range map[string]string{"1": requeued, "3": cancelled} {
		if got := slurmJob(dir, job).earlierRuns(); !slices.Equal(got, []string{want}) {
			t.Errorf("job %s repeats %q, want %s", job, got, want)
		}
	}
}

func TestJobOfReleasedProgramReturnsToItsOwnFolder(t *testing.T) {
	dir := t.TempDir()
	folderOf := func(job string) string { return filepath.Join(dir, slurmJob(dir, job).commandPrefix()+"-"+job) }
	for _, job := range []string{"1", "2"} {
		if err := errors.Join(os.Mkdir(folderOf(job), 0o700), os.WriteFile(filepath.Join(folderOf(job), "launch"), []byte(job), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	if got := slurmJob(dir, "2").earlierRuns(); !slices.Equal(got, []string{folderOf("2")}) {
		t.Errorf("job 2 repeats %q", got)
	}
}

func TestWhichFoldersWithoutCheckpointsAreDeleted(t *testing.T) {
	// lastSeen leaves the heartbeat of a launch on another machine.
	lastSeen := func(ago time.Duration) func(string) error {
		return func(state string) error {
			file, then := filepath.Join(state, "lock.lease", "holder"), time.Now().Add(-ago)
			return errors.Join(os.Mkdir(filepath.Dir(file), 0o700), os.WriteFile(file, []byte("{}"), 0o600), os.Chtimes(file, then, then))
		}
	}
	addSeed := func(state string) error { return os.WriteFile(filepath.Join(state, seedPrefix+"7"), nil, 0o600) }

	for name, c := range map[string]struct {
		job, squeue  string
		change       func(state string) error
		otherCommand bool
		deleted      bool
	}{
		"a job that has failed":          {job: "1", squeue: "echo 2", deleted: true},
		"an earlier start of this job":   {job: "2", squeue: "echo 2", deleted: true},
		"a job that was requeued":        {job: "1", squeue: "echo 1; echo 2"},
		"another command":                {job: "1", squeue: "echo 2", otherCommand: true},
		"a seed":                         {job: "1", squeue: "echo 2", change: addSeed},
		"a job that was killed":          {job: "1", squeue: "echo 2", change: lastSeen(time.Hour), deleted: true},
		"a job that is suspended":        {job: "1", squeue: "echo 1; echo 2", change: lastSeen(48 * time.Hour)},
		"a job of another Slurm cluster": {job: "1", squeue: "echo 2", change: lastSeen(0)},
		"a silent job without squeue":    {job: "1", squeue: "exit 1", change: lastSeen(time.Hour)},
		"a silent launch outside Slurm":  {job: " on login", squeue: "echo 2", change: lastSeen(time.Hour)},
	} {
		t.Run(name, func(t *testing.T) {
			mockSqueue(t, c.squeue)
			dir := t.TempDir()
			other := slurmJob(dir, c.job)
			if c.otherCommand {
				other.Command = []string{"evaluate"}
			}
			path := leaveState(t, other)
			if c.change != nil {
				if err := c.change(path); err != nil {
					t.Fatal(err)
				}
			}

			f := &first{Config: slurmJob(dir, "2"), log: newLog(io.Discard)}
			f.state = mustCreateState(t, f.Config)
			publishNoJobs(t, f.state.path)
			f.closeState(true, false)

			if _, err := os.Stat(path); (err != nil) != c.deleted {
				t.Errorf("deleted: %t, want %t", err != nil, c.deleted)
			}
		})
	}
}

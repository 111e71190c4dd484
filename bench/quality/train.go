//go:build linux

package main

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/bench/daemons"
	"github.com/lockstep-ml/lockstep/bench/table"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// result holds the test metrics of one training run.
type result struct {
	// Job is a prefix of the SHA-256 of the resolved job. A result is therefore ignored once the job's settings change.
	Job      string  `json:"job"`
	About    string  `json:"about"`
	Loss     float64 `json:"loss"`
	Accuracy float64 `json:"accuracy,omitempty"`
	SHA256   string  `json:"weights_sha256"`
	Repeated int     `json:"repeated_steps,omitempty"`
	// CPUSeconds is the CPU time of the training since its last interruption.
	CPUSeconds int    `json:"cpu_seconds,omitempty"`
	Commit     string `json:"commit"`
}

// results holds the training results from a JSON Lines file.
type results struct {
	file string
	all  []result
}

func readResults(file string) (*results, error) {
	all, err := readLines[result](file)
	return &results{file, all}, err
}

// seeded sets the seed of a resolved job. It returns the resulting job file, and the key under which the training
// result is stored. It removes the job field "scale", which no longer affects the model once the job is resolved.
func seeded(j *prepare.Job, seed int) (text []byte, key string, err error) {
	spec, err := j.Spec.With(job.Setting{Path: "scale"}, job.Setting{Path: "seed", Value: seed})
	if err != nil {
		return nil, "", err
	}
	return spec.Canonical(), fmt.Sprintf("%.8x", sha256.Sum256(spec.Canonical())), nil
}

// find returns the recorded result of a job with the given seed, if there is one.
func (r *results) find(j *prepare.Job, seed int) (result, bool) {
	_, key, _ := seeded(j, seed) // Ignore the error: train reports an invalid job.
	if i := slices.IndexFunc(r.all, func(r result) bool { return r.Job == key }); i >= 0 {
		return r.all[i], true
	}
	return result{}, false
}

// train trains a job with the given seed and records the result, unless a result already exists. It uses a single
// worker, which produces the same model as any cluster.
func (r *results) train(ctx context.Context, program string, threads int, j *prepare.Job, title string, seed int) error {
	text, key, err := seeded(j, seed)
	if _, done := r.find(j, seed); done || err != nil {
		return err
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return err
	}
	// Use a fixed path, so that rerunning the same command resumes an interrupted training.
	dir := filepath.Join(cache, "lockstep-bench", "quality-"+key)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	file, about := filepath.Join(dir, "job.yaml"), fmt.Sprintf("%s, %s, seed %d", title, settings(j), seed)
	if err := os.WriteFile(file, text, 0o644); err != nil {
		return err
	}
	fmt.Fprintln(os.Stderr, time.Now().Format(time.TimeOnly), about)
	cmd := exec.CommandContext(ctx, program, "train", file, "--data-root", j.Root, "--workers", "1", "--threads", fmt.Sprint(threads),
		"--set", "workers.verify=0", "--runs", "none", "--json", "--out", filepath.Join(dir, "model.safetensors"))
	// Interrupt the process instead of killing it, so that it saves a checkpoint.
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	out, err := daemons.Output(cmd)
	var trained struct {
		result
		Metrics result
	}
	if err == nil {
		err = json.Unmarshal(out, &trained)
	}
	if err != nil {
		return err
	}
	return r.add(result{Job: key, About: about, Loss: trained.Loss, Accuracy: trained.Metrics.Accuracy,
		SHA256: trained.SHA256, Repeated: trained.Repeated, CPUSeconds: int((cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds()), Commit: table.Revision()})
}

func (r *results) add(one result) error {
	r.all = append(r.all, one)
	return appendLine(r.file, one)
}

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/app/localcluster"
	"github.com/lockstep-ml/lockstep/internal/app/runner"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
)

// result holds the results of one training.
type result struct {
	Training string             `json:"training"` // the job and its settings
	Sent     int64              `json:"sent"`     // bytes that the first worker sent
	Loss     float64            `json:"loss"`
	Metrics  map[string]float64 `json:"metrics"`
	SHA256   string             `json:"weights_sha256"`
}

// trainer trains jobs on clusters of two workers.
type trainer struct {
	program, data string
	kept          string // file of results; "" keeps none
}

// train returns the result of a job with overrides, from the file if it is there.
func (t *trainer) train(ctx context.Context, job string, set []string) (result, error) {
	training := strings.Join(append([]string{job}, set...), " ")
	if r, ok, err := t.find(training); ok || err != nil {
		return r, err
	}
	fmt.Fprintln(os.Stderr, time.Now().Format(time.TimeOnly), training)
	r, err := t.run(ctx, job, set)
	if err != nil || t.kept == "" {
		return r, err
	}
	r.Training = training
	line, err := json.Marshal(r)
	if err != nil {
		return r, err
	}
	f, err := os.OpenFile(t.kept, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return r, err
	}
	_, err = fmt.Fprintf(f, "%s\n", line)
	return r, errors.Join(err, f.Close())
}

// find looks for a result in the file.
func (t *trainer) find(training string) (r result, ok bool, err error) {
	if t.kept == "" {
		return r, false, nil
	}
	f, err := os.Open(t.kept)
	if errors.Is(err, os.ErrNotExist) {
		return r, false, nil
	}
	if err != nil {
		return r, false, err
	}
	defer f.Close()
	for d := json.NewDecoder(f); ; {
		r = result{}
		if err := d.Decode(&r); errors.Is(err, io.EOF) {
			return result{}, false, nil
		} else if err != nil {
			return r, false, fmt.Errorf("%s: %w", t.kept, err)
		}
		if r.Training == training {
			return r, true, nil
		}
	}
}

// run trains a job on a cluster of its own.
func (t *trainer) run(ctx context.Context, job string, set []string) (r result, err error) {
	dir, err := os.MkdirTemp("", "lockstep-bytes-")
	if err != nil {
		return r, err
	}
	defer os.RemoveAll(dir)
	cluster, err := localcluster.Start(ctx, localcluster.Config{
		Program: t.program, Coordinators: 1, Workers: 2, Threads: 1, Dir: dir,
		Env:   []string{"LOCKSTEP_WORKER_TTL=1m"}, // a pause of a busy machine is not a failure
		Ready: runner.Ready,
	})
	if err != nil {
		return r, err
	}
	err = t.submit(ctx, cluster, job, set, &r)
	if err := errors.Join(err, cluster.Stop()); err != nil {
		return r, err
	}
	r.Sent, err = sent(filepath.Join(dir, "logs", "w1.log"))
	return r, err
}

// submit trains a job on a cluster.
func (t *trainer) submit(ctx context.Context, cluster *localcluster.Cluster, job string, set []string, r *result) error {
	args := []string{"submit", filepath.Join("bench", "bytes", job+".yaml"), "--data-root", filepath.Join(t.data, job),
		"--coordinators", cluster.Coordinators()[0], "--watch", "--json", "--set", "workers.min=2"}
	for _, s := range set {
		args = append(args, "--set", s)
	}
	cmd := exec.CommandContext(ctx, t.program, args...)
	cmd.Stderr, cmd.Env = os.Stderr, append(os.Environ(), secure.Environ(cluster.Security())...)
	out, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("%v: %w", cmd, err)
	}
	lines := strings.Split(strings.TrimSpace(string(out)), "\n")
	var last struct {
		Job struct {
			State   string
			History []struct {
				Loss    float64            `json:"test_loss"`
				Metrics map[string]float64 `json:"test_metrics"`
			}
			SHA256 string `json:"weights_sha256"`
		}
	}
	if err := json.Unmarshal([]byte(lines[len(lines)-1]), &last); err != nil {
		return fmt.Errorf("%v: last line: %w", cmd, err)
	}
	history := last.Job.History
	if last.Job.State != "succeeded" || len(history) == 0 {
		return fmt.Errorf("the job has %s", last.Job.State)
	}
	end := history[len(history)-1]
	r.Loss, r.Metrics, r.SHA256 = end.Loss, end.Metrics, last.Job.SHA256
	return nil
}

var bytesSent = regexp.MustCompile(`generation ended.*"bytes_sent": (\d+)`)

// sent reads from a worker's log how much it has sent in all generations of its ring.
func sent(log string) (total int64, err error) {
	text, err := os.ReadFile(log)
	if err != nil {
		return 0, err
	}
	for _, found := range bytesSent.FindAllSubmatch(text, -1) {
		n, err := strconv.ParseInt(string(found[1]), 10, 64)
		if err != nil {
			return 0, err
		}
		total += n
	}
	if total == 0 {
		return 0, fmt.Errorf("%s does not say how much the worker sent", log)
	}
	return total, nil
}

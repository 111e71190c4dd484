//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/node/localcluster"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/testing/randommodel"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
)

// memoryJob is a LoRA fine-tuning job with the default settings: rank 16 on every dense layer, and AdamW.
const memoryJob = `name: memory
data: {format: language, train: text.txt, length: 512}
model: {pretrained: ./model, mode: lora}
steps: 2
global_batch: 1
`

// qwen returns the dimensions of the Qwen2.5 models, by model size.
func qwen() map[string]randommodel.Llama {
	return map[string]randommodel.Llama{
		"1.5b": {Vocabulary: 151936, Width: 1536, Inner: 8960, Layers: 28, Heads: 12, KVHeads: 2, Tied: true, Qwen2: true},
		"7b":   {Vocabulary: 152064, Width: 3584, Inner: 18944, Layers: 28, Heads: 28, KVHeads: 4, Qwen2: true},
	}
}

// measureMemory measures the peak memory and disk use of two LoRA steps on large models with random weights.
func measureMemory(flags *flag.FlagSet) func(context.Context, io.Writer) error {
	var r randomRuns
	flags.StringVar(&r.lockstep, "lockstep", "dist/lockstep", "the program")
	flags.StringVar(&r.precision, "precision", "int8", "of the job")
	layers := flags.Int("layers", 0, "replaces the number of layers")
	clusterLayers := flags.Int("cluster-layers", 1, "the number of layers of the jobs on a cluster")
	clusterOnly := flags.Bool("cluster-only", false, "run only the jobs on a cluster")
	return func(ctx context.Context, w io.Writer) error {
		if flags.NArg() == 0 {
			return errors.New("name the sizes: 1.5b, 7b or both")
		}
		for _, size := range flags.Args() {
			if _, ok := qwen()[size]; !ok {
				return fmt.Errorf("no size %q: expected 1.5b or 7b", size)
			}
		}
		if !*clusterOnly {
			fmt.Fprint(w, trainHeading)
			if err := r.each(ctx, w, flags.Args(), *layers, r.train); err != nil {
				return err
			}
		}
		fmt.Fprint(w, clusterHeading)
		return r.each(ctx, w, flags.Args(), *clusterLayers, r.submitTwice)
	}
}

const (
	trainHeading = "\nTwo steps of `lockstep train --without-base` on records of 512 tokens, with LoRA of rank 16 on the shape of Qwen2.5 with random bfloat16 weights. " +
		"The peaks are those from the command to the model on disk: the resident memory of all processes together, and all their files with the base.\n\n" +
		"| size | layers | precision | peak memory, GB | peak disk, GB | base, GB | model file, GB | seconds |\n| --- | ---: | --- | ---: | ---: | ---: | ---: | ---: |\n"
	clusterHeading = "\nThat job twice with different seeds, on a cluster of one coordinator and one worker, with `lockstep submit --upload always`. " +
		"The columns are the files that each job leaves in their data directories together. Those of the second grow with the layers, like the model file above.\n\n" +
		"| size | layers | precision | base, GB | first job, GB | second job, GB |\n| --- | ---: | --- | ---: | ---: | ---: |\n"
)

// randomRuns runs memoryJob on models with random weights, using the given lockstep executable and precision.
type randomRuns struct{ lockstep, precision string }

// each writes a table row for each model size. It creates a temporary folder with the job and a random model, and calls
// measure on that folder to get the row's cells.
func (r randomRuns) each(ctx context.Context, w io.Writer, sizes []string, layers int, measure func(ctx context.Context, dir string) (string, error)) error {
	for _, size := range sizes {
		shape := qwen()[size]
		shape.Layers = cmp.Or(layers, shape.Layers)
		dir, err := tempDir()
		if err != nil {
			return err
		}
		var cells string
		err = errors.Join(shape.Write(filepath.Join(dir, "model")), os.WriteFile(filepath.Join(dir, "job.yaml"), []byte(memoryJob), 0o644),
			os.WriteFile(filepath.Join(dir, "text.txt"), []byte(randommodel.Text(2*513)), 0o644))
		if err == nil {
			cells, err = measure(ctx, dir)
		}
		if err = errors.Join(err, os.RemoveAll(dir)); err != nil {
			return err
		}
		fmt.Fprintf(w, "| %s | %d | %s | %s |\n", size, shape.Layers, r.precision, cells)
	}
	return nil
}

// command returns a lockstep command for the job in dir. The command keeps all of its files in that directory.
func (r randomRuns) command(ctx context.Context, dir, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, r.lockstep, append([]string{name, filepath.Join(dir, "job.yaml"), "--set", "precision=" + r.precision}, args...)...)
	cmd.Env = append(os.Environ(), "TMPDIR="+dir)
	for _, variable := range []string{"HOME", "RUNS", "DATA_CACHE", "CHECKPOINT_DIR"} {
		cmd.Env = append(cmd.Env, "LOCKSTEP_"+variable+"="+filepath.Join(dir, strings.ToLower(variable)))
	}
	cmd.Stdout, cmd.Stderr = os.Stderr, os.Stderr
	return cmd
}

func (r randomRuns) train(ctx context.Context, dir string) (cells string, err error) {
	out := filepath.Join(dir, "out.safetensors")
	watching, stop := context.WithCancel(ctx)
	var disk float64
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for ctxtime.Sleep(watching, 200*time.Millisecond) == nil {
			disk = max(disk, diskUse(dir))
		}
	})
	begin := time.Now()
	memory, err := runWatched(r.command(ctx, dir, "train", "--without-base", "--out", out))
	stop()
	watcher.Wait()
	return fmt.Sprintf("%.2f | %.2f | %.2f | %.3f | %.0f", memory/1e9, disk/1e9, diskUse(filepath.Join(dir, "model"))/1e9, diskUse(out)/1e9, time.Since(begin).Seconds()), err
}

func (r randomRuns) submitTwice(ctx context.Context, dir string) (cells string, err error) {
	data := filepath.Join(dir, "cluster")
	cluster, err := localcluster.Start(ctx, localcluster.Config{Program: r.lockstep, Coordinators: 1, Workers: 1, Dir: data, Ready: runner.Ready,
		// Use a long timeout, so that a stall of a busy machine does not count as a worker failure.
		Env: []string{"LOCKSTEP_WORKER_TTL=1m"}})
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, cluster.Stop()) }()
	cells = fmt.Sprintf("%.2f", diskUse(filepath.Join(dir, "model"))/1e9)
	known := map[string]bool{}
	newFiles(data, known)
	for _, seed := range []string{"seed=1", "seed=2"} {
		submit := r.command(ctx, dir, "submit", "--set", seed, "--upload", "always", "--watch",
			"--reconnect-timeout", "1m", "--coordinators", cluster.Coordinators()[0])
		submit.Env = append(submit.Env, secure.Environ(cluster.Security())...)
		if err := submit.Run(); err != nil {
			return "", err
		}
		// Give the cluster time to delete the finished job's checkpoints.
		if err := ctxtime.Sleep(ctx, 5*time.Second); err != nil {
			return "", err
		}
		cells += fmt.Sprintf(" | %.3f", newFiles(data, known)/1e9)
	}
	return cells, nil
}

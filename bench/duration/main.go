// Command duration compares the training time that `lockstep validate` predicts with that of `lockstep train`,
// for jobs of different kinds. Run it in the root of the repository, on an idle machine: make bench-duration.
// It takes about four minutes on two cores, and downloads MiniLM and SmolLM2.
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/bench/table"
	"github.com/lockstep-ml/lockstep/internal/submission/estimate"
)

// job is one benchmark case, with the arguments for `lockstep validate` and `lockstep train`.
type job struct {
	name string
	args []string
}

// jobs returns the benchmark cases. csv is the path of the table that writeTable has generated.
func jobs(csv string) []job {
	const intents = "examples/intents-small/job.yaml"
	const frozen = `model=[{pretrained: {model: "hf://sentence-transformers/all-MiniLM-L6-v2", mode: frozen}}]`
	return []job{
		{"table, default network", []string{csv, "--target", "y", "--set", "early_stop=null", "--set", "epochs=60"}},
		{"small CNN on digits", []string{"examples/digits/job.yaml", "--set", "epochs=120"}},
		{"MiniLM, full", []string{intents, "--set", "epochs=4"}},
		{"MiniLM, frozen features", []string{intents, "--set", frozen, "--set", "epochs=300"}},
		{"SmolLM2-135M, LoRA on chats", []string{"examples/orders/job.yaml"}},
	}
}

func main() {
	table.Main("Predicted and real training time", func(f *flag.FlagSet) func(context.Context, io.Writer) error {
		program := f.String("lockstep", "dist/lockstep", "the program to measure")
		only := f.String("only", "", "run only the jobs whose name contains this")
		return func(ctx context.Context, out io.Writer) error { return compare(ctx, out, *program, *only) }
	})
}

const heading = `
The estimate of ` + "`lockstep validate`" + ` for this machine, against the wall time of one run of ` + "`lockstep train`" + ` with its default
workers and threads. That includes reading the data and calibrating MiniLM, which the estimate leaves out. The jobs are in [bench/duration](../duration/main.go).

| job | steps | workers | method | validate takes, s | predicted, s | real, s | **predicted / real** |
|---|---:|---:|---|---:|---:|---:|---:|
`

func compare(ctx context.Context, out io.Writer, program, only string) error {
	dir, err := os.MkdirTemp("", "lockstep-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	csv := filepath.Join(dir, "table.csv")
	if err := writeTable(csv); err != nil {
		return err
	}
	fmt.Fprint(out, heading)
	for _, j := range jobs(csv) {
		if !strings.Contains(j.name, only) {
			continue
		}
		if err := j.compare(ctx, out, program, filepath.Join(dir, "model")); err != nil {
			return err
		}
	}
	return nil
}

// compare predicts and measures the job's training time, and writes both as a table row.
func (j job) compare(ctx context.Context, out io.Writer, program, model string) error {
	var predicted struct{ Duration estimate.Report }
	var real struct{ Steps, Workers int }
	// Run validate once without timing it, so that the pretrained model is downloaded.
	if _, err := j.run(ctx, nil, program, "validate", "--resolved"); err != nil {
		return err
	}
	validating, err := j.run(ctx, &predicted, program, "validate", "--json")
	if err != nil {
		return err
	}
	training, err := j.run(ctx, &real, program, "train", "--json", "--runs", "none", "--out", model)
	if err != nil {
		return err
	}
	method, seconds := "counted", predicted.Duration.Estimates[0].Seconds
	if predicted.Duration.Timed {
		method = "timed"
	}
	_, err = fmt.Fprintf(out, "| %s | %d | %d | %s | %.1f | %.1f | %.1f | **%.2f** |\n",
		j.name, real.Steps, real.Workers, method, validating, seconds, training, seconds/training)
	return err
}

// run runs a lockstep command on the job, and returns its wall time in seconds. If result is not nil, it decodes the
// command's JSON output into result.
func (j job) run(ctx context.Context, result any, program string, args ...string) (float64, error) {
	cmd := exec.CommandContext(ctx, program, slices.Concat(args, j.args)...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	begin := time.Now()
	text, err := cmd.Output()
	seconds := time.Since(begin).Seconds()
	if err == nil && result != nil {
		err = json.Unmarshal(text, result)
	}
	if err != nil {
		return 0, fmt.Errorf("%s: %w\n%s", cmd, err, &stderr)
	}
	return seconds, nil
}

// writeTable writes 20,000 rows of twelve numbers, a category and the target y.
func writeTable(path string) error {
	random := rand.New(rand.NewPCG(1, 1))
	text := []byte("a,b,c,d,e,f,g,h,i,j,k,l,kind,y\n")
	for row := range 20_000 {
		var x [12]float64
		for i := range x {
			x[i] = random.NormFloat64()
			text = fmt.Appendf(text, "%.3f,", x[i])
		}
		text = fmt.Appendf(text, "k%d,%.3f\n", row%7, float64(x[0]*x[1])+math.Sin(x[2])+random.NormFloat64()/3)
	}
	return os.WriteFile(path, text, 0o644)
}

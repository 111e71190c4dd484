// Bytes trains small networks with the settings for slow networks, and compares how much the
// workers send and how well the models do.
//
//	go run ./bench/bytes --lockstep PROGRAM --data DIR [--results FILE] > bench/results/bytes.md
//
// The job files are in bench/bytes. DIR has a folder for each, with the data of the example of
// that name. FILE keeps the result of every training, so that an interrupted comparison can go on.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"math"
	"os"
	"os/signal"
	"runtime"
	"time"

	"github.com/lockstep-ml/lockstep/bench/table"
)

// comparison is a job file with settings to compare. The first is that of the file.
type comparison struct {
	job      string
	seeds    int    // trainings with each setting
	metric   string // to show beside the loss
	settings []setting
}

type setting struct {
	name string
	set  []string // values for --set
}

// apart lets two lanes train by themselves.
var apart = []string{"lanes=2", "gradients=int4", "local_steps=12", "optimizer.adamw.lr=0.0055"}

var comparisons = []comparison{
	{"fashion-mnist", 3, "accuracy", []setting{
		{"`gradients: int32`", nil},
		{"`gradients: int16`", []string{"gradients=int16"}},
		{"`gradients: int8`", []string{"gradients=int8"}},
	}},
	{"shakespeare-gpt", 2, "perplexity", []setting{
		{"an exchange in every step", nil},
		{"`local_steps: 12`, `gradients: int4`", apart},
	}},
}

func main() {
	program := flag.String("lockstep", "lockstep", "the program")
	data := flag.String("data", ".", "folder with the data of the jobs")
	results := flag.String("results", "", "file that keeps the result of every training")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	t := trainer{program: *program, data: *data, kept: *results}
	if err := compare(ctx, os.Stdout, &t); err != nil {
		fmt.Fprintln(os.Stderr, "bytes:", err)
		os.Exit(1)
	}
}

// compare trains everything and writes the table.
func compare(ctx context.Context, w io.Writer, t *trainer) error {
	fmt.Fprintf(w, `# Communication volume and model quality

Run at commit %s.

%s, %s.

Two workers train the job files of bench/bytes with the setting named. "sent" is what each worker sends to the other in the
whole training, as counted by its ring: gradients, the statistics of every step and the results of evaluations. Loss and metric
are those on the test data after the last epoch: means over the seeds, with the standard deviation.

With local steps there are two lanes and a learning rate of 0.0055, chosen after three trials on seed 1; the job file's 0.0045 is the better of two.

| job | setting | seeds | sent, MB | fewer bytes | loss | | loss against the first |
|---|---|---:|---:|---:|---:|---:|---:|
`, table.Revision(), runtime.Version(), time.Now().UTC().Format(time.DateOnly))
	for _, c := range comparisons {
		var first summary
		for i, s := range c.settings {
			var all []result
			for seed := range c.seeds {
				r, err := t.train(ctx, c.job, append([]string{fmt.Sprintf("seed=%d", seed+1)}, s.set...))
				if err != nil {
					return fmt.Errorf("%s, %s: %w", c.job, s.name, err)
				}
				all = append(all, r)
			}
			now := summarise(all, c.metric)
			if i == 0 {
				first = now
			}
			fmt.Fprintf(w, "| %s | %s | %d | %.1f | %.2f | %s | %s %s | %+.1f %% |\n", c.job, s.name, c.seeds, now.sent/1e6, first.sent/now.sent,
				now.loss, c.metric, now.metric, 100*(now.loss.mean/first.loss.mean-1))
		}
	}
	return nil
}

// summary combines the results of several seeds.
type summary struct {
	sent         float64 // bytes, mean
	loss, metric spread
}

// spread describes the values of several seeds. deviation is NaN for one.
type spread struct{ mean, deviation float64 }

func (s spread) String() string {
	if math.IsNaN(s.deviation) {
		return fmt.Sprintf("%.4f", s.mean)
	}
	return fmt.Sprintf("%.4f ± %.4f", s.mean, s.deviation)
}

func summarise(all []result, metric string) summary {
	values := func(of func(result) float64) (s spread) {
		for _, r := range all {
			s.mean += of(r) / float64(len(all))
		}
		for _, r := range all {
			s.deviation += math.Pow(of(r)-s.mean, 2) / float64(len(all)-1)
		}
		s.deviation = math.Sqrt(s.deviation)
		return s
	}
	return summary{
		sent:   values(func(r result) float64 { return float64(r.Sent) }).mean,
		loss:   values(func(r result) float64 { return r.Loss }),
		metric: values(func(r result) float64 { return r.Metrics[metric] }),
	}
}

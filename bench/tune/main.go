// Tune compares random and Bayesian hyperparameter search, with and without successive halving. It reports the best
// result that each method finds for a given training budget:
//
//	go run ./bench/tune --lockstep PROGRAM --data DIR
//
// It is a tabular benchmark. It trains every combination in the grids of the folder jobs once, and replays the searches
// of package search against the recorded learning curves. DIR must contain wine-quality/winequality-white.csv and
// california-housing/housing.csv.
package main

import (
	"context"
	"flag"
	"fmt"
	"math"
	"os"
	"runtime"
	"slices"
	"time"

	"gonum.org/v1/gonum/stat"

	page "github.com/lockstep-ml/lockstep/bench/table"
)

// budgets lists the training budgets at which the methods are compared, in multiples of one full training.
var budgets = []int{2, 4, 8, 16}

// methods are the searches that are compared.
var methods = []method{{"random", false}, {"bayes", false}, {"random", true}, {"bayes", true}}

type method struct {
	name    string
	halving bool
}

func (m method) String() string {
	if m.halving {
		return m.name + ", halving"
	}
	return m.name
}

func main() {
	program := flag.String("lockstep", "lockstep", "the program")
	data := flag.String("data", ".", "folder with the datasets")
	dir := flag.String("dir", "", "folder that keeps the learning curves for the next run (default: a temporary one)")
	seeds := flag.Int("seeds", 40, "searches of each kind")
	flag.Parse()
	if err := run(context.Background(), *program, *data, *dir, *seeds); err != nil {
		fmt.Fprintln(os.Stderr, "tune:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, program, data, dir string, seeds int) (err error) {
	if dir == "" {
		if dir, err = os.MkdirTemp("", "lockstep-tune-"); err != nil {
			return err
		}
		defer os.RemoveAll(dir)
	}
	fmt.Printf(introduction, page.Revision(), runtime.Version(), time.Now().Format(time.DateOnly), seeds)
	for _, name := range []string{"wine", "housing"} {
		t, err := record(ctx, program, data, dir, name)
		if err != nil {
			return err
		}
		if err := compare(ctx, name, t, seeds); err != nil {
			return err
		}
	}
	return nil
}

const introduction = `# Hyperparameter search: best result against budget

Run at commit %s.

%s, %s; ` + "`make bench-tune`" + `. The budget counts epochs, so the hardware does not matter.

This is a tabular benchmark. Every combination of learning rate, width, dropout and batch size in [bench/tune/jobs](../tune/jobs) is trained once,
and its validation RMSE after each epoch is recorded. The search code of ` + "`lockstep tune`" + ` is then replayed against that table, one trial at a
time, with %d seeds per method. It sees each hyperparameter as an ordered range.

A cell is the mean ± standard error, over the seeds, of the best result when the budget is spent. Only trials that finished within the budget
count, with their last epoch. Stopped trials cost the epochs that they ran; the baseline and the start of a job are not counted.
`

// compare replays every search method on the recorded learning curves in t, and prints a table of the results.
func compare(ctx context.Context, name string, t *table, seeds int) error {
	finals := t.finals()
	fmt.Printf("\n## %s\n\n%d combinations of %d epochs. Validation RMSE of the best: %s, of the median: %s.\n\n| method |",
		name, len(finals), t.epochs, digits(finals[0], finals[0]), digits(finals[len(finals)/2], finals[0]))
	rule := "|---|"
	for _, b := range budgets {
		fmt.Printf(" %d epochs |", b*t.epochs)
		rule += "---:|"
	}
	fmt.Printf("\n%s\n", rule)
	for _, m := range methods {
		results := make([][]float64, len(budgets))
		for seed := range seeds {
			best, err := t.replay(ctx, m, seed, slices.Max(budgets)*t.epochs)
			if err != nil {
				return err
			}
			for i, b := range budgets {
				results[i] = append(results[i], best[b*t.epochs])
			}
		}
		fmt.Printf("| %s |", m)
		for _, r := range results {
			mean, deviation := stat.MeanStdDev(r, nil)
			fmt.Printf(" %s ± %s |", digits(mean, finals[0]), digits(stat.StdErr(deviation, float64(len(r))), finals[0]))
		}
		fmt.Println()
	}
	return nil
}

// digits formats v with a fixed number of decimals. That number is chosen so that the second argument would show four
// significant digits.
func digits(v, scale float64) string {
	return fmt.Sprintf("%.*f", max(0, 3-int(math.Floor(math.Log10(scale)))), v)
}

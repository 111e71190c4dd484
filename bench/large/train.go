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
	"regexp"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/bench/table"
)

// side is one contestant in the comparison: lockstep or PyTorch, with particular settings.
type side struct {
	name     string
	args     []string // args holds flags for peer.py, or overrides for lockstep's job file.
	program  string   // program is the path of another build of lockstep. It is empty for the build that is measured.
	compiled bool     // compiled is true for PyTorch with torch.compile.
}

// These are the names of the main contestants. Additional PyTorch runs are named after their settings.
const (
	ours   = "lockstep" // lockstep in float32
	mixed  = "lockstep, mixed"
	theirs = "PyTorch" // PyTorch in its fastest float32 setting
	// unshared is lockstep in float32 when it computes a shared prompt for every record, as PyTorch does.
	unshared = "lockstep, whole records"
	// otherBuild, followed by the path of a program, is another build of lockstep with its own defaults.
	otherBuild = "lockstep, build "
)

// isPeer reports whether the contestant with this name is PyTorch.
func isPeer(name string) bool { return !strings.HasPrefix(name, ours) }

// comparison holds the flags of the subcommand train.
type comparison struct {
	*setup
	length, compileLimit                time.Duration
	pairs, batch                        int
	compile, avx2, onlyDefault, noTrial bool
	file, trials                        string
	otherBuilds                         []string // otherBuilds holds the paths of further builds of lockstep.
}

// compareTraining compares whole jobs with PyTorch.
func compareTraining(flags *flag.FlagSet) func(context.Context, io.Writer) error {
	c := comparison{setup: newSetup(flags)}
	addRandomWeightsFlag(flags)
	flags.IntVar(&c.pairs, "pairs", 3, "number of alternating runs; the table shows medians")
	flags.IntVar(&c.threads, "threads", 0, "number of threads of both programs; 0 means all cores")
	flags.DurationVar(&c.length, "length", 3*time.Minute, "about the time of PyTorch for each job on two cores; a job has at least 13 steps")
	flags.IntVar(&c.batch, "batch", 0, "global batch, if not that of the job; -batch 2 -length 0 tests the benchmark itself")
	flags.BoolVar(&c.compile, "compile", false, "also run PyTorch's fastest setting with torch.compile")
	flags.DurationVar(&c.compileLimit, "compile-limit", 10*time.Minute, "give up on a compiled job that takes this much longer than the eager one")
	flags.BoolVar(&c.avx2, "avx2", false, "restrict both programs to AVX2")
	flags.BoolVar(&c.onlyDefault, "only-default", false, "run lockstep only with nothing set, and PyTorch only in its fastest setting")
	flags.BoolVar(&c.noTrial, "no-trial", false, "choose PyTorch's setting by the trial in -results; without one, use its default")
	flags.StringVar(&c.trials, "trials", "", "with -no-trial, a JSON file of measurements whose trials are used instead of those in -results")
	flags.StringVar(&c.file, "results", "", "a JSON file of measurements: the chosen networks are replaced in it, and the tables show all")
	return func(ctx context.Context, w io.Writer) error { return c.run(ctx, w, flags.Args()) }
}

// run compares the networks with these names, and writes the tables.
func (c comparison) run(ctx context.Context, w io.Writer, names []string) error {
	chosen, err := choose(names)
	if err != nil {
		return err
	}
	if c.pairs < 1 {
		return errors.New("-pairs must be at least 1")
	}
	programs := strings.Split(c.lockstep, ",")
	c.otherBuilds, c.lockstep = programs[:len(programs)-1], programs[len(programs)-1]

	now := c.conditions(names)
	all, err := readResults(c.file, now.CPU)
	if err != nil {
		return err
	}
	tried, err := readResults(cmp.Or(c.trials, c.file), now.CPU)
	if err != nil {
		return err
	}
	if c.trials != "" && len(tried) == 0 {
		return fmt.Errorf("%s is missing or has no measurements; set -trials to a file that -results has written", c.trials)
	}
	if err := describePeer(ctx, w, c.python); err != nil {
		return err
	}
	if c.avx2 {
		if err := restrictToAVX2(ctx, c.python); err != nil {
			return err
		}
		fmt.Fprintln(w, "**Both programs are restricted to AVX2**, with AVX-VNNI where the CPU has it.")
	}
	var failures []error // Collect errors and continue, so that one failing network does not waste the whole run.
	for _, n := range chosen {
		r, err := c.compare(ctx, n.withBatch(c.batch), tried[n.name].Trial)
		if ctx.Err() != nil {
			failures = append(failures, ctx.Err())
			break
		}
		if err != nil {
			fmt.Fprintln(os.Stderr, n.name, "failed:", err)
			failures = append(failures, fmt.Errorf("%s failed; see above", n.name))
		}
		if len(r.Runs) > 0 {
			r.Conditions = now
			all[n.name] = r
			failures = append(failures, all.write(c.file))
		}
	}
	all.report(w)
	return errors.Join(failures...)
}

func (c comparison) conditions(names []string) conditions {
	command := fmt.Sprintf("go run ./bench/large train -length %v -pairs %d", c.length, c.pairs)
	if c.threads > 0 {
		command += fmt.Sprint(" -threads ", c.threads)
	}
	if c.batch > 0 {
		command += fmt.Sprint(" -batch ", c.batch)
	}
	if c.compile {
		command += " -compile"
	}
	if c.onlyDefault {
		command += " -only-default"
	}
	if c.noTrial {
		command += " -no-trial"
	}
	cpu := fmt.Sprintf("%s, %d cores", table.CPUInfo("model name"), runtime.NumCPU())
	if c.avx2 {
		command, cpu = command+" -avx2", cpu+", restricted to AVX2"
	}
	return conditions{
		CPU:     cpu,
		Date:    time.Now().UTC().Format(time.DateOnly),
		Commit:  table.Revision(),
		Command: strings.Join(append([]string{command}, names...), " "),
	}
}

// sides returns the programs and settings with which to run a job. The first is lockstep in its default precision, and
// the second is PyTorch in its fastest eager setting.
func (c comparison) sides(t task, trial trial) []side {
	inFloat32, overall := trial.fastest()
	byDefault, other := side{name: ours, args: []string{setFloat32}}, side{name: mixed, args: []string{setMixed}}
	if t.mixedByDefault {
		byDefault, other = side{name: mixed}, byDefault
	}
	sides := []side{byDefault, overall.side()}

	for _, program := range c.otherBuilds {
		sides = append(sides, side{name: otherBuild + program, program: program})
	}
	if !c.onlyDefault {
		sides = append(sides, other)
		if overall != inFloat32 {
			sides = append(sides, inFloat32.side())
		}
		if t.group == promptsGroup {
			sides = append(sides, side{name: unshared, args: []string{setFloat32, "shared_prefix=false"}})
		}
	}
	if c.compile && t.compiles() {
		sides = append(sides, side{name: overall.String() + ", compiled", args: []string{overall.flag(), "--compile"}, compiled: true})
	}
	return sides
}

// compiles reports whether torch.compile supports the network. It does not support sparse gradients.
func (n network) compiles() bool { return n.name != "recommender-lazy" }

// compare prepares the network's job for both lockstep and PyTorch, and then measures both.
func (c comparison) compare(ctx context.Context, n network, recorded trial) (r result, err error) {
	t, err := newTask(ctx, n, n.steadyPlan(c.length))
	if err != nil {
		return r, err
	}
	dir, err := tempDir()
	if err != nil {
		return r, err
	}
	defer os.RemoveAll(dir)
	if err := c.validate(ctx, &t); err != nil {
		return r, err
	}
	if t.start, err = newStart(ctx, t, dir); err != nil {
		return r, err
	}
	trial, err := c.chooseTrial(ctx, t, recorded)
	if err != nil {
		return r, err
	}
	return c.alternate(ctx, t, trial)
}

// chooseTrial returns the timings by which PyTorch's setting is chosen. It measures them, unless -avx2 leaves no choice
// or -no-trial selects the recorded timings.
func (c comparison) chooseTrial(ctx context.Context, t task, recorded trial) (trial, error) {
	switch {
	case c.avx2: // PyTorch's other settings need AVX-512.
		return trial{"default": 0}, nil
	case c.noTrial:
		return recorded, nil
	}
	return c.runTrial(ctx, t, c.peerThreads())
}

// alternate runs the job with each program and setting in turn, and reverses their order after every round. A failure
// of lockstep's default precision or of PyTorch's fastest eager setting ends the comparison. If another variant fails,
// the remaining ones continue. A failure of torch.compile is recorded in the result, and is not an error.
func (c comparison) alternate(ctx context.Context, t task, trial trial) (r result, failed error) {
	r = result{Work: t.work, Batch: t.batch, Tokens: t.start.tokens.Count, FirstLoss: t.start.loss,
		MixedByDefault: t.mixedByDefault, Trial: trial, Runs: map[string][]run{}}
	sides := c.sides(t, trial)
	for pair := range c.pairs {
		for _, s := range sides {
			if len(r.Runs[s.name]) < pair { // Skip a variant that has failed in an earlier round.
				continue
			}
			measured, err := c.runSide(ctx, t, s, r)
			switch {
			case err == nil:
				r.Runs[s.name] = append(r.Runs[s.name], measured)
				fmt.Fprintf(os.Stderr, "%s, %d steps, %s: %.1f s, other load %.2f\n", t.name, t.Steps, s.name, measured.Seconds, measured.Others)
			case s.name == r.byDefault() || s.name == r.eagerPeer():
				return result{}, err
			case s.compiled:
				r.CompileFailure = "failed"
				if errors.Is(err, context.DeadlineExceeded) {
					r.CompileFailure = fmt.Sprint("took more than ", c.compileLimit)
				}
				fmt.Fprintf(os.Stderr, "%s: torch.compile %s: %v\n", t.name, r.CompileFailure, err)
				delete(r.Runs, s.name)
			default:
				failed = errors.Join(failed, err)
				delete(r.Runs, s.name)
			}
		}
		for _, runs := range r.Runs {
			if peer := &runs[pair]; peer.stepSeconds != nil {
				peer.Rate = r.Runs[r.byDefault()][pair].timed.rate(t.batch, peer.stepSeconds)
			}
		}
		slices.Reverse(sides)
	}
	return r, failed
}

// runSide runs the job once with one contestant. earlier holds the runs so far. They include an eager run of PyTorch
// before the first compiled one, whose time limit depends on it.
func (c comparison) runSide(ctx context.Context, t task, side side, earlier result) (run, error) {
	if !isPeer(side.name) {
		build := setup{lockstep: cmp.Or(side.program, c.lockstep), threads: c.threads}
		r, err := build.runLockstep(ctx, t, side.args...)
		if err == nil && r.timed.steps() < minSteadySteps {
			err = fmt.Errorf("the trace of %s has %d steady steps, but a step ratio needs %d", t.name, r.timed.steps(), minSteadySteps)
		}
		return r, err
	}

	if side.compiled {
		eager := time.Duration(earlier.median(earlier.eagerPeer(), toExit) * float64(time.Second))
		limited, cancel := context.WithTimeout(ctx, eager+c.compileLimit)
		defer cancel()
		ctx = limited
	}
	r, err := c.runPeer(ctx, t, side.args...)
	if err != nil {
		return r, errors.Join(err, ctx.Err())
	}
	return r, t.checkFirstLoss(r.FirstLoss, slices.Contains(side.args, bfloat16.flag()))
}

// cpuName returns the name under which this CPU's results are stored, such as amd-epyc-avx2. The name ends with the
// instruction sets, because virtual machines report the same model name for several CPU generations.
func cpuName(model, flags string) string {
	model = regexp.MustCompile(`\((r|tm)\)|\b(cpu|processor)\b`).ReplaceAllString(strings.ToLower(model), "")
	words := regexp.MustCompile(`[a-z0-9.]+`).FindAllString(model, -1)
	for _, set := range [][2]string{{"avx2", "avx2"}, {"avx512f", "avx512"}, {"avx512_vnni", "vnni"}, {"avx512_bf16", "bf16"}, {"amx_tile", "amx"}} {
		if slices.Contains(strings.Fields(flags), set[0]) {
			words = append(words, set[1])
		}
	}
	return cmp.Or(strings.Replace(strings.Join(words, "-"), "avx2-avx512", "avx512", 1), runtime.GOARCH)
}

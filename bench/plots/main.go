// Command plots draws the scaling plots of docs/scaling.md, and writes their values to a table. They are
// estimates by package cost: nothing is measured or downloaded, so every machine gives the same files.
// Run it in the root of the repository; it takes some seconds: make plots.
package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"path/filepath"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/app/estimate"
	"github.com/lockstep-ml/lockstep/internal/base/cost"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
)

const heading = `# Speed on many machines: an estimate

**These are estimates, not measurements.** ` + "`make plots`" + ` writes them, with the cost model of ` + "`lockstep validate`" + ` (` + "`go doc ./internal/base/cost`" + `).
It counts the operations of each network at its real size, for generated data. A machine has 16 cores of 90 GFLOP/s, as on an AMD EPYC with
AVX-512, and one worker that is 12.3 times as fast as one core. Links of 10 Gbit/s have a latency of 0.05 ms, those of 1 Gbit/s 0.2 ms,
and all reach their rate at the same time. Starting, evaluations and checkpoints are left out.

The numbers are records per second over those of one machine with the job as it is described. A job uses all machines, up to its number of lanes.
`

var (
	machine  = cost.Worker{Speed: 90e9, Threads: 16}
	machines = []int{1, 2, 4, 8, 16, 32, 64}
)

func main() {
	if err := run(context.Background()); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context) error {
	root, err := os.MkdirTemp("", "lockstep-plots-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(root)
	if err := writeInputs(root); err != nil {
		return err
	}
	table := bytes.NewBufferString(heading)
	for _, p := range plots() {
		if err := p.draw(ctx, root, table); err != nil {
			return fmt.Errorf("%s: %w", p.name, err)
		}
	}
	return os.WriteFile("bench/results/estimates-scaling.md", table.Bytes(), 0o644)
}

// draw writes the plot, and its values to table. The inputs of the job are below root.
func (p plot) draw(ctx context.Context, root string, table io.Writer) error {
	j, err := p.resolve(ctx, root)
	if err != nil {
		return err
	}
	base, gbit, tenGbit := j.Cost(), estimate.Links()[0], estimate.Links()[1]
	step := base.Step([]cost.Worker{machine}, cost.Link{}).Seconds()
	alone := float64(j.Spec.GlobalBatch) / step
	c := chart{title: "Estimate: " + p.title, x: "machines of 16 cores", y: "speed, compared with one machine",
		lines: []line{speedups("10 Gbit/s", j, tenGbit, alone), speedups("1 Gbit/s", j, gbit, alone)}}
	for _, v := range p.variants {
		changed, err := p.resolve(ctx, root, v.set...)
		if err != nil {
			return err
		}
		c.lines = append(c.lines, speedups("1 Gbit/s, "+v.name, changed, gbit, alone))
	}
	fmt.Fprintf(table, "\n## %s\n\n%s A step has %d records in %d lanes, and takes %.3g s on one machine.\nIt trains %.1f of %.1f million parameters, and all-reduces %.0f MB.\n\n",
		p.title, p.about, j.Spec.GlobalBatch, j.Spec.Lanes, step, float64(j.Plan.Trained())/1e6, float64(j.Plan.Parameters())/1e6, base.Bytes/1e6)
	writeRows(table, c.lines)
	most := float64(slices.Max(machines))
	c.lines = append(c.lines, line{name: "ideal", dashed: true, points: []point{{1, 1}, {most, most}}})
	return os.WriteFile(filepath.Join("docs/images", "scaling-"+p.name+".svg"), []byte(c.svg()), 0o644)
}

// resolve fits the job to its data, without reading weights.
func (p plot) resolve(ctx context.Context, root string, set ...string) (*prepare.Job, error) {
	text, err := os.ReadFile(p.file)
	if err != nil {
		return nil, err
	}
	spec, err := job.Decode(p.file, text, slices.Concat(p.set, set))
	if err != nil {
		return nil, err
	}
	return prepare.Resolve(ctx, spec, root)
}

// speedups returns the throughput of a job on each number of machines, over a number of records per second.
func speedups(name string, j *prepare.Job, link cost.Link, alone float64) line {
	l, c := line{name: name}, j.Cost()
	for _, n := range machines {
		step := c.Step(slices.Repeat([]cost.Worker{machine}, n), link).Seconds()
		l.points = append(l.points, point{float64(n), float64(j.Spec.GlobalBatch) / step / alone})
	}
	return l
}

// writeRows writes a table with a row for each line.
func writeRows(w io.Writer, lines []line) {
	titles, rule := "| machines |", "|---|"
	for _, n := range machines {
		titles, rule = titles+fmt.Sprintf(" %d |", n), rule+"---:|"
	}
	fmt.Fprintf(w, "%s\n%s\n", titles, rule)
	for _, l := range lines {
		fmt.Fprintf(w, "| %s |", l.name)
		for _, p := range l.points {
			fmt.Fprintf(w, " %.1f |", p.y)
		}
		fmt.Fprintln(w)
	}
}

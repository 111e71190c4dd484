package clustercmd

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/connection/connect"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// NewWorkers returns the `lockstep workers` command.
func NewWorkers() *cobra.Command {
	var s connect.Session
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "workers",
		Short: "Show the throughput and step time of the workers of a cluster",
		Long: `Show each worker's throughput and the breakdown of its step time.

  RECORDS/S  throughput of the worker's lanes
  MEMORY     used, what the worker may use, and what other programs leave it if that is under half
  RING       speed at which gradients go to the next worker
  STEP       time of one step, how far a long one has come, and the fraction for
    DATA       waiting for records from the disk
    FORWARD    forward pass and loss
    BACKWARD   backward pass
    WAITING    waiting for the gradients of other workers
    UPDATE     optimizer
    OTHER      evaluation and checkpoints
  CPU WAIT   fraction of the time for which its threads are ready to run but get no CPU

A worker with less WAITING than the others is a straggler. If its CPU WAIT is
high, other programs or workers use its cores.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return s.Ask(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				nodes, err := c.Nodes(ctx)
				if err != nil {
					return err
				}
				workers := jobjson.NodesOf(nodes).Workers
				if asJSON {
					return display.JSONLine(cmd.OutOrStdout(), workers)
				}
				jobs, _, err := c.JobSummaries(ctx, false)
				if err != nil {
					return err
				}
				return listWorkers(cmd.OutOrStdout(), workers, jobs)
			})
		},
	}
	cliflag.Session(&s, cmd.Flags())
	cliflag.JSON(cmd, &asJSON)
	return cmd
}

func listWorkers(out io.Writer, workers []jobjson.Worker, jobs []*pb.Job) error {
	fractions := map[string]float64{}
	for _, j := range jobs {
		fractions[j.GetId()] = j.GetStepFraction()
	}
	rows := [][]string{{"WORKER", "JOB", "LANES", "RECORDS/S", "MEMORY", "RING", "STEP", "DATA", "FORWARD", "BACKWARD", "WAITING", "UPDATE", "OTHER", "CPU WAIT"}}
	for _, w := range workers {
		row := []string{w.ID, display.Dash(w.Job), fmt.Sprint(len(w.Lanes))}
		if w.Stopped {
			row[1] = "(stopped)"
		} else if !w.Alive {
			row[1] = "(lost)"
		} else if w.Faulty {
			row[1] = "(faulty)"
		}
		cells := loadCells(w)
		if done := fractions[w.Job]; done > 0 && w.Alive {
			cells[3] = strings.TrimPrefix(cells[3]+", at "+display.Percent(done), "-, ")
		}
		rows = append(rows, append(row, cells...))
	}
	return display.Table(out, rows)
}

// loadCells returns a worker's cells in the table of workers, from the column RECORDS/S to the last column.
func loadCells(w jobjson.Worker) []string {
	cells := []string{"-", "-", "-", "-", "-", "-", "-", "-", "-", "-", "-"}
	l := w.Load
	if l == nil {
		return cells
	}
	cells[1] = roughSize(float64(l.MemoryBytes))
	if w.MemoryLimit > 0 {
		cells[1] += " of " + roughSize(float64(w.MemoryLimit))
	}
	if left := l.AvailableMemoryBytes; left > 0 && left < w.MemoryLimit/2 {
		cells[1] += ", only " + roughSize(float64(left)) + " available"
	}
	if l.CPUWait > 0 { // Workers that cannot measure the wait report 0.
		cells[10] = fmt.Sprintf("%.0f%%", 100*l.CPUWait)
	}
	step := 0.0
	for part, seconds := range l.StepSeconds {
		if part != "ring" { // The ring all-reduce overlaps with the other phases, so it does not add to the step time.
			step += seconds
		}
	}
	if step == 0 {
		return cells
	}
	cells[0] = display.Throughput(l.RecordsPerSecond)
	if l.RingBytesPerSecond > 0 {
		cells[2] = roughSize(float64(l.RingBytesPerSecond)) + "/s"
	}
	cells[3] = fmt.Sprintf("%.3g ms", 1e3*step)
	if step >= 0.9995 {
		cells[3] = display.Roughly(max(step, 1))
	}
	other := 1.0
	for i, part := range []string{"data", "forward", "backward", "waiting", "update"} {
		share := l.StepSeconds[part] / step
		other -= share
		cells[4+i] = fmt.Sprintf("%.0f%%", 100*share)
	}
	cells[9] = fmt.Sprintf("%.0f%%", 100*max(other, 0))
	return cells
}

// roughSize formats a number of bytes with three significant digits, such as 1.25 GB.
func roughSize(n float64) string {
	for _, u := range []struct {
		unit string
		size float64
	}{{"TB", 1e12}, {"GB", 1e9}, {"MB", 1e6}} {
		if n >= u.size {
			return fmt.Sprintf("%.3g %s", n/u.size, u.unit)
		}
	}
	return fmt.Sprintf("%.0f kB", n/1e3)
}

//go:build linux

package main

import (
	"fmt"
	"io"
	"strconv"
	"strings"
)

const qualityHeading = `
## Time to quality

Seconds from submitting to the stored model. The first row of a job is the one-machine job, and the others are its plans.
The quality is the test result, and in brackets its difference from that of the first row. The estimate is that of the cost model.
Where a plan switches to Muon, "times sooner" includes the gain of that optimizer; [with Muon on both sides](#muon) it is smaller.

| job | machines | plan | quality | seeds | to the first step | delivery | **in all** | **times sooner** | estimate | estimate / measured |
|---|---:|---|---|---:|---:|---:|---:|---:|---:|---:|
`

const stepHeading = `
## Steps

A steady step in milliseconds, as the test bed shows it and with the serial code, which dilation hides. Threads is the factor by which that lengthens computing.
The speedup is over the faster of the rows with one machine. Link is the fraction of 1 Gbit/s that a worker sends while its ring is busy; it is an upper bound, because a message may still travel between two sums.
Ring CPU is the part of the step with serial code that is due to the ring's one thread, for packing, TLS and TCP.

| job | machines | test bed | threads | with serial code | records/s | **speedup** | waiting | MB sent | link | ring CPU | estimate | estimate / measured |
|---|---:|---:|---:|---:|---:|---:|---:|---:|---:|---:|---:|---:|
`

const peerHeading = `
## Against DistributedDataParallel

Records per second in steady steps of the plans, both without the serial code. PyTorch %s with Gloo, and the hook that is fastest on eight machines.

| job | machines | lockstep | DDP | hook | **lockstep / DDP** |
|---|---:|---:|---:|---|---:|
`

const muonHeading = `
## Muon

The plans that choose Muon, against the one-machine job with its own optimizer, and against the plan for one machine.

| job | machines | plan | quality | step, ms | waiting | in all | **times sooner** | than Muon on one | estimate / measured |
|---|---|---|---|---:|---:|---:|---:|---:|---:|
`

func writeMuon(w io.Writer, all []series) {
	fmt.Fprint(w, muonHeading)
	for _, s := range all {
		for _, r := range s.muon {
			fmt.Fprintf(w, "| %s |\n", strings.Join([]string{s.title, cluster(r.job), r.plan, r.quality, digits(1e3 * r.step(s.cores)), percent(r.Waiting / r.Step),
				digits(r.total), bold(ratio(s.sooner(r))), ratio(s.muon[0].total / r.total), ratio(r.estimated.total / r.total)}, " | "))
		}
	}
}

// writeTables writes the measured tables.
func writeTables(w io.Writer, all []series) {
	table := func(heading string, cells func(series, row) []string) {
		fmt.Fprint(w, heading)
		for _, s := range all {
			title := s.title
			for _, r := range s.rows {
				if c := cells(s, r); c != nil {
					fmt.Fprintf(w, "| %s | %d | %s |\n", title, r.Workers, strings.Join(c, " | "))
					title = ""
				}
			}
		}
	}
	table(qualityHeading, series.qualityCells)
	table(stepHeading, series.stepCells)
	if version := distinct(all, func(t timing) string { return t.Version }); version != "" {
		table(fmt.Sprintf(peerHeading, version), series.peerCells)
	}
}

func (s series) qualityCells(r row) []string {
	return []string{r.plan, r.quality, strconv.Itoa(r.seeds), digits(r.Start), digits(r.Delivery), bold(digits(r.total)), bold(ratio(s.sooner(r))),
		digits(r.estimated.total), ratio(r.estimated.total / r.total)}
}

func (s series) stepCells(r row) []string {
	ring, step := make([]string, 4), r.step(s.cores)
	if r.Workers > 1 {
		ring = []string{percent(r.Waiting / r.Step), digits(r.Bytes / 1e6), percent(r.utilization()), percent((step - r.compute() - r.Waiting) / step)}
	}
	return []string{digits(1e3 * r.Step), ratio(r.ThreadLoss), digits(1e3 * step), digits(s.rate(r)), bold(ratio(s.speedup(r))), ring[0], ring[1], ring[2], ring[3],
		digits(1e3 * r.estimated.step), ratio(r.estimated.step / step)}
}

func (series) peerCells(r row) []string {
	if r.peer.Step == 0 {
		return nil
	}
	return []string{digits(float64(r.batch) / r.Step), digits(float64(r.batch) / r.peer.Step), r.peer.Hook, bold(ratio(r.peer.Step / r.Step))}
}

// digits rounds to three significant digits.
func digits(x float64) string {
	rounded, _ := strconv.ParseFloat(strconv.FormatFloat(x, 'g', 3, 64), 64) // it is a number
	return strconv.FormatFloat(rounded, 'f', -1, 64)
}

func ratio(x float64) string   { return fmt.Sprintf("%.2f", x) }
func percent(x float64) string { return fmt.Sprintf("%.0f %%", 100*x) }
func bold(text string) string  { return "**" + text + "**" }

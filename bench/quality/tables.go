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

Seconds from submitting to the stored model. The first row of a job is its baseline, and the others are its plan for eight machines.
The quality is the test result, and in brackets its difference from the baseline. A plan that switches to Muon aims only at the quality of [the job as it is written](#muon). The estimate is that of the cost model.

| job | machines | plan | quality | seeds | to the first step | delivery | **in all** | **times sooner** | estimate | estimate / measured |
|---|---:|---|---|---:|---:|---:|---:|---:|---:|---:|
`

const stepHeading = `
## Steps

A steady step in milliseconds, as the test bed shows it and with the serial code, which dilation hides. Threads is the factor by which that lengthens computing. Times are medians of the runs.
The speedup is over the faster of the rows with one machine. Link is the fraction of 1 Gbit/s that a worker sends while its ring is busy; it is an upper bound, because a message may still travel between two sums.
Ring CPU is the part of the step with serial code that is due to the ring's one thread, for packing, TLS and TCP.

| job | machines | runs | test bed | threads | with serial code | records/s | **speedup** | waiting | MB sent | link | ring CPU | estimate | estimate / measured |
|---|---:|---:|---:|---:|---:|---:|---:|---:|---:|---:|---:|---:|---:|
`

const peerHeading = `
## Against DistributedDataParallel

Records per second in steady steps of the plans, both without the serial code. PyTorch %s in float32 (lockstep has mixed precision for the long LoRA), with Gloo and the hook that is fastest on eight machines.

| job | machines | lockstep | DDP | hook | **lockstep / DDP** |
|---|---:|---:|---:|---|---:|
`

const slowHeading = `
## Slow links

The plans for 100 Mbit/s and a round trip of 50 ms, against the same baselines. The links default to CUBIC, but the workers run as root, so they may switch to BBR. The gain of a plan that is not trained holds only if it reaches the quality.

| job | machines | plan | quality | step, ms | waiting | to the first step | in all | **times sooner** | estimate / measured |
|---|---:|---|---|---:|---:|---:|---:|---:|---:|
`

const muonHeading = `
## Muon

Its gain on one machine, which the tables above leave out. The baseline has Muon.

| job | as it is written | quality | in all | quality of the baseline | in all | **times sooner** |
|---|---|---|---:|---|---:|---:|
`

func writeSlowLinks(w io.Writer, all []series) {
	fmt.Fprint(w, slowHeading)
	for _, s := range all {
		for _, r := range s.slow {
			writeRow(w, s.title, strconv.Itoa(r.Workers), r.plan, r.quality, digits(1e3*r.step(s.cores)), percent(r.Waiting/r.step(s.cores)),
				digits(r.Start), digits(r.total), bold(ratio(s.sooner(r))), ratio(r.estimated.total/r.total))
		}
	}
}

func writeMuon(w io.Writer, all []series) {
	fmt.Fprint(w, muonHeading)
	for _, s := range all {
		for _, r := range s.own {
			writeRow(w, s.title, r.plan, r.quality, digits(r.total), s.rows[0].quality, digits(s.rows[0].total), bold(ratio(1/s.sooner(r))))
		}
	}
}

func writeRow(w io.Writer, cells ...string) { fmt.Fprintf(w, "| %s |\n", strings.Join(cells, " | ")) }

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
	return []string{strconv.Itoa(r.runs), digits(1e3 * r.Step), ratio(r.ThreadLoss), digits(1e3 * step), digits(s.rate(r)), bold(ratio(s.speedup(r))), ring[0], ring[1], ring[2], ring[3],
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

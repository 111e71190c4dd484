//go:build linux

package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"html"
	"io"
	"io/fs"
	"math"
	"os"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/bench"
)

const (
	resultsDir = "bench/results/large-train"
	chartFile  = "docs/images/speed.svg"
)

// These constants define the layout of the chart, in pixels.
const (
	chartWidth          = 760
	chartTop, chartFoot = 64, 34
	barsLeft, barsWidth = 200, 530
	rowHeight           = 24
)

// bar is one bar of the chart, which shows the result for one network on one CPU.
type bar struct {
	title string
	// precision is lockstep's default precision, and opponent is the PyTorch setting with the fastest whole job.
	precision, opponent string
	// ratios holds PyTorch's time divided by lockstep's, for each pair of runs.
	ratios []float64
}

// cpuBars holds the chart's bars for one CPU, fastest first. They come from a single file of results.
type cpuBars struct {
	cpu  string
	bars []bar
}

// writeChart draws the chart of the README from the recorded results.
func writeChart() error {
	all, err := readBars(os.DirFS("."))
	if err != nil {
		return err
	}
	return os.WriteFile(chartFile, chart(all), 0o644)
}

// readBars reads the recorded results of all CPUs from the repository.
func readBars(repository fs.FS) (all []cpuBars, err error) {
	names, err := fs.Glob(repository, resultsDir+"/*.json")
	if err != nil {
		return nil, err
	}

	for _, name := range names {
		var recorded results
		text, err := fs.ReadFile(repository, name)
		if err == nil {
			err = json.Unmarshal(text, &recorded)
		}
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", name, err)
		}
		if c := recorded.bars(); len(c.bars) > 0 {
			all = append(all, c)
		}
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("%s has no results to draw; run this command in the root of the repository", resultsDir)
	}
	return all, nil
}

// bars returns a bar for each network whose job had enough steps. It leaves out the job with a shared prompt, whose
// speedup needs an explanation.
func (all results) bars() (c cpuBars) {
	for _, n := range networks() {
		if r, ok := all[n.name]; ok && !r.Work.short() && n.group != promptsGroup {
			peer, _ := r.opponents()
			c.cpu = r.Conditions.CPU
			c.bars = append(c.bars, bar{n.title, r.precision(), r.settingOf(peer), r.ratios(peer, r.byDefault(), seconds)})
		}
	}
	slices.SortStableFunc(c.bars, func(a, b bar) int { return cmp.Compare(bench.Median(b.ratios), bench.Median(a.ratios)) })
	return c
}

// axis is the chart's horizontal scale, given as the ratio at its right end. The left end is 0.
type axis float64

func (a axis) x(ratio float64) float64 { return barsLeft + float64(barsWidth*ratio/float64(a)) }

// chart returns an SVG with a heading for each CPU, and below it a bar for each network.
func chart(all []cpuBars) []byte {
	rows, end := 0, axis(1.5)
	for _, c := range all {
		rows += 1 + len(c.bars)
		for _, b := range c.bars {
			end = max(end, axis(math.Ceil(2*slices.Max(b.ratios))/2))
		}
	}
	var w bytes.Buffer
	bottom := chartTop + rows*rowHeight
	fmt.Fprintf(&w, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" width="%[1]d" font-family="sans-serif" font-size="13" fill="#24292f">
<rect width="100%%" height="100%%" rx="6" fill="#fff"/>
`, chartWidth, bottom+chartFoot)
	drawText(&w, 16, 26, `font-weight="bold" font-size="15"`, "Speedup of whole jobs over PyTorch's fastest setting")
	drawText(&w, 16, 46, `fill="#57606a"`, "Each bar names lockstep's default precision and PyTorch's setting. With several runs, a line shows their range.")
	y := chartTop
	for _, c := range all {
		drawText(&w, 16, y+17, `font-weight="bold"`, c.cpu)
		y += rowHeight
		top := y
		for _, b := range c.bars {
			b.draw(&w, end, y)
			y += rowHeight
		}
		fmt.Fprintf(&w, `<path d="M%.1f %dV%d" stroke="#d55e00" stroke-width="2"/>`+"\n", end.x(1), top, y)
	}
	fmt.Fprintf(&w, `<path d="M%d %dh%d" stroke="#8c959f"/>`+"\n", barsLeft, bottom, barsWidth)
	for ratio := 0.0; ratio <= float64(end); ratio += 0.5 {
		label, style := fmt.Sprintf("%g×", ratio), `text-anchor="middle"`
		if ratio == 1 {
			label, style = "PyTorch", style+` fill="#d55e00" font-weight="bold"`
		}
		fmt.Fprintf(&w, `<path d="M%.1f %dv5" stroke="#8c959f"/>`, end.x(ratio), bottom)
		drawText(&w, end.x(ratio), bottom+20, style, label)
	}
	return append(w.Bytes(), "</svg>\n"...)
}

// draw draws the bar in the row that begins at y.
func (b bar) draw(w io.Writer, a axis, y int) {
	fmt.Fprintf(w, `<rect x="%d" y="%d" width="%.1f" height="16" fill="#56b4e9"/>`, barsLeft, y+4, a.x(bench.Median(b.ratios))-barsLeft)
	fmt.Fprintf(w, `<path d="M%.1f %dH%.1f" stroke="#24292f"/>`, a.x(slices.Min(b.ratios)), y+12, a.x(slices.Max(b.ratios)))
	drawText(w, barsLeft-8, y+17, `text-anchor="end"`, b.title)
	drawText(w, barsLeft+6, y+16, `font-size="11"`, b.precision+" vs. "+b.opponent)
}

func drawText(w io.Writer, x float64, y int, attributes, text string) {
	fmt.Fprintf(w, `<text x="%.1f" y="%d" %s>%s</text>`+"\n", x, y, attributes, html.EscapeString(text))
}

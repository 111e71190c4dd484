//go:build linux

package main

import (
	"bytes"
	"fmt"
	"html"
	"io"
	"strings"
)

// The plot, in pixels. Both axes of a panel go from 0 to maxMachines.
const (
	plotWidth, plotHeight   = 820, 380
	panelWidth, panelHeight = 340, 260
	panelTop                = 40
	maxMachines             = 16
)

// plot returns an SVG with the gain in time and in throughput by the number of machines.
func plot(all []series) []byte {
	var b bytes.Buffer
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" width="%[1]d" font-family="sans-serif" font-size="13" fill="#24292f">
<rect width="100%%" height="100%%" rx="6" fill="#fff"/>
`, plotWidth, plotHeight)
	panel(45).draw(&b, "Times sooner to the quality of one machine", all, series.sooner)
	panel(455).draw(&b, "Records per second, over those of one machine", all, series.speedup)
	for i, s := range all {
		x := 50 + i*(plotWidth-60)/len(all)
		title := s.title
		if strings.HasSuffix(s.rows[len(s.rows)-1].quality, missed) {
			title += ": quality missed"
		}
		fmt.Fprintf(&b, `<circle cx="%d" cy="%d" r="5" fill="%s"/><text x="%d" y="%d">%s</text>`+"\n", x, plotHeight-20, color(i), x+11, plotHeight-15, html.EscapeString(title))
	}
	return append(b.Bytes(), "</svg>\n"...)
}

// color returns one of the colors of Okabe and Ito, which color-blind readers can tell apart.
func color(i int) string {
	colors := []string{"#0072b2", "#d55e00", "#009e73", "#cc79a7", "#e69f00", "#56b4e9"}
	return colors[i%len(colors)]
}

// panel is the left edge of a chart.
type panel float64

func (p panel) x(machines int) float64 {
	return float64(p) + float64(panelWidth*float64(machines)/maxMachines)
}
func (panel) y(gain float64) float64 {
	return panelTop + float64(panelHeight*(1-float64(gain/maxMachines)))
}

func (p panel) draw(w io.Writer, title string, all []series, gain func(series, row) float64) {
	text := func(x, y float64, attributes string, text any) {
		fmt.Fprintf(w, `<text x="%.1f" y="%.1f" %s>%v</text>`+"\n", x, y, attributes, text)
	}
	text(p.x(0), panelTop-16, `font-weight="bold"`, title)
	for n := 0; n <= maxMachines; n += 2 {
		fmt.Fprintf(w, `<path d="M%.1f %.1fh%d" stroke="#e4e7eb"/>`, p.x(0), p.y(float64(n)), panelWidth)
		text(p.x(0)-7, p.y(float64(n))+4, `text-anchor="end"`, n)
	}
	for n := 1; n <= maxMachines; n *= 2 {
		text(p.x(n), p.y(0)+17, `text-anchor="middle"`, n)
	}
	text(p.x(maxMachines/2), p.y(0)+36, `text-anchor="middle"`, fmt.Sprintf("emulated machines of %d cores, at 1 Gbit/s", all[0].cores))
	fmt.Fprintf(w, `<path d="M%.1f %.1fL%.1f %.1f" stroke="#8c959f" stroke-dasharray="4"/>`+"\n", p.x(1), p.y(1), p.x(maxMachines), p.y(maxMachines))
	text(p.x(maxMachines-2), p.y(maxMachines-1.5), `text-anchor="end" fill="#57606a"`, "ideal")
	for i, s := range all {
		points := fmt.Sprintf("%.1f,%.1f", p.x(1), p.y(1))
		for _, r := range s.rows {
			if x, y := p.x(r.Workers), p.y(gain(s, r)); r.Workers > 1 {
				points += fmt.Sprintf(" %.1f,%.1f", x, y)
				fill := color(i)
				if strings.HasSuffix(r.quality, missed) {
					fill = "#fff"
				}
				fmt.Fprintf(w, `<circle cx="%.1f" cy="%.1f" r="3.5" fill="%s" stroke="%s"/>`, x, y, fill, color(i))
			}
		}
		fmt.Fprintf(w, `<polyline points="%s" fill="none" stroke="%s" stroke-width="2"/>`+"\n", points, color(i))
	}
}

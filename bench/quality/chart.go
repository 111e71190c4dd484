package main

import (
	"cmp"
	"fmt"
	"html"
	"math"
	"slices"
	"strings"
)

// chart is a plot of lines over numbers of machines. Both axes are logarithmic.
type chart struct {
	title, x, y string
	lines       []line
}

// line is one series with its name, which stands at its end.
type line struct {
	name   string
	points []point
}

type point struct {
	x, y   float64
	hollow bool
}

// Sizes in pixels.
const (
	width, height = 760, 430
	left, right   = 62, 200
	top, bottom   = 46, 50
)

// colours can be told apart by everybody, on white.
var colours = []string{"#0072b2", "#d55e00", "#009e73", "#cc79a7", "#56b4e9"}

// svg returns the chart as SVG.
func (c chart) svg() string {
	lo, hi := c.lines[0].points[0], c.lines[0].points[0]
	for _, l := range c.lines {
		for _, p := range l.points {
			lo, hi = point{x: min(lo.x, p.x), y: min(lo.y, p.y)}, point{x: max(hi.x, p.x), y: max(hi.y, p.y)}
		}
	}
	place := func(p point) (x, y float64) {
		x = left + float64((width-left-right)*part(p.x, lo.x, hi.x))
		y = height - bottom - float64((height-top-bottom)*part(p.y, lo.y, hi.y))
		return x, y
	}
	var b strings.Builder
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" width="%d" height="%d" font-family="sans-serif" font-size="13">`+"\n", width, height, width, height)
	fmt.Fprintf(&b, "<title>%s</title>\n<rect width=\"100%%\" height=\"100%%\" fill=\"#fff\"/>\n", html.EscapeString(c.title))
	text := func(x, y float64, anchor, colour, s string) {
		fmt.Fprintf(&b, "<text x=\"%.1f\" y=\"%.1f\" text-anchor=\"%s\" fill=\"%s\">%s</text>\n", x, y, anchor, colour, html.EscapeString(s))
	}
	grid := func(a, z point) {
		x, y := place(a)
		u, v := place(z)
		fmt.Fprintf(&b, "<path d=\"M%.1f %.1fL%.1f %.1f\" stroke=\"#ddd\"/>\n", x, y, u, v)
	}
	for _, v := range ticks(lo.x, hi.x) {
		grid(point{x: v, y: lo.y}, point{x: v, y: hi.y})
		x, _ := place(point{x: v, y: lo.y})
		text(x, height-bottom+20, "middle", "#444", short(v))
	}
	for _, v := range ticks(lo.y, hi.y) {
		grid(point{x: lo.x, y: v}, point{x: hi.x, y: v})
		_, y := place(point{x: lo.x, y: v})
		text(left-8, y+4, "end", "#444", short(v))
	}
	text(left, 20, "start", "#111", c.title)
	text(left, 36, "start", "#444", c.y)
	text((left+width-right)/2, height-10, "middle", "#444", c.x)
	ends := c.ends(place)
	for i, l := range c.lines {
		colour := colours[i%len(colours)]
		l.draw(&b, colour, place)
		x, _ := place(l.points[len(l.points)-1])
		text(x+6, ends[i]+4, "start", colour, l.name)
	}
	b.WriteString("</svg>\n")
	return b.String()
}

// draw writes a line and its points.
func (l line) draw(b *strings.Builder, colour string, place func(point) (x, y float64)) {
	var path, marks strings.Builder
	for _, p := range l.points {
		x, y := place(p)
		fill := colour
		if p.hollow {
			fill = "#fff"
		}
		fmt.Fprintf(&path, "%.1f,%.1f ", x, y)
		fmt.Fprintf(&marks, `<circle cx="%.1f" cy="%.1f" r="4" fill="%s"/>`, x, y, fill)
	}
	fmt.Fprintf(b, "<g stroke=\"%s\" stroke-width=\"2\"><polyline points=\"%s\" fill=\"none\"/>%s</g>\n", colour, path.String(), marks.String())
}

// ends returns the heights of the names, which keep a distance from each other.
func (c chart) ends(place func(point) (x, y float64)) []float64 {
	const distance = 16
	y, order := make([]float64, len(c.lines)), make([]int, len(c.lines))
	for i, l := range c.lines {
		_, y[i] = place(l.points[len(l.points)-1])
		order[i] = i
	}
	slices.SortStableFunc(order, func(i, j int) int { return cmp.Compare(y[i], y[j]) })
	for k, i := range order[1:] {
		y[i] = max(y[i], y[order[k]]+distance)
	}
	return y
}

// part returns where v lies between lo and hi, from 0 to 1.
func part(v, lo, hi float64) float64 {
	if hi <= lo {
		return 0
	}
	return math.Log(v/lo) / math.Log(hi/lo)
}

// ticks returns powers of 2, or of 4 or 10 if there are many.
func ticks(lo, hi float64) []float64 {
	for _, base := range []float64{2, 4, 10} {
		var all []float64
		for v := math.Pow(base, math.Ceil(math.Log(lo)/math.Log(base)-1e-9)); v <= hi*(1+1e-9); v *= base {
			all = append(all, v)
		}
		if len(all) <= 8 || base == 10 {
			return all
		}
	}
	return nil
}

// short writes 0.25, 4 or 4,096.
func short(v float64) string {
	s := fmt.Sprintf("%.4g", v)
	if v >= 1000 {
		s = fmt.Sprintf("%d,%03d", int(v)/1000, int(v)%1000)
	}
	return s
}

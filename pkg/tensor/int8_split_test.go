package tensor

import (
	"slices"
	"testing"
)

func TestInt8PartsCoverTheProductEvenly(t *testing.T) {
	k := int8Engine(t, "", nil, 1).k
	for _, panel := range []int{1, 6, 16} {
		for _, m := range []int{1, 7, 47, 256, 289, 1000} {
			for _, threads := range []int{1, 2, 8, 128} {
				p := int8Product{Gemm: Gemm{M: m, N: 576, K: 1536}, across: 9, form: &int8Form{multiply: make([]func(*int8Tile), panel)}}
				p.split(k, threads)
				times, panels := make([]int, m*p.across), make([]int, p.parts)
				for part := range p.parts {
					for run := p.panelsOf(part); run.len() > 0; {
						i, j, rows := p.firstUnit(run)
						for r := range min(rows, p.unitRows) { // a higher unit would not fit the sums
							times[(i+r)*p.across+j]++
						}
						run.from += blocksOf(rows, panel)
						panels[part] += blocksOf(rows, panel)
					}
				}
				if slices.Min(times) != 1 || slices.Max(times) != 1 {
					t.Errorf("%d rows in panels of %d, %d threads: elements are computed %d to %d times", m, panel, threads, slices.Min(times), slices.Max(times))
				}
				if slices.Min(panels) < max(slices.Max(panels)-1, 1) || m > 1 && p.parts < min(threads, p.across) {
					t.Errorf("%d rows in panels of %d, %d threads: the parts have %v panels", m, panel, threads, panels)
				}
			}
		}
	}
}

package profile

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/leak"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
)

// sampleBatch passes the rows of the current batch to the row sample on which the leak checks run.
func (p *Profiler) sampleBatch(first int64, rows int) {
	target := max(slices.Index(p.config.Names, p.config.Targets[0]), 0)
	for i := range rows {
		cellAt := func(at int) leak.Cell {
			e := p.columns[at].batch.entry(i)
			return e.sampled()
		}
		p.sample.Add(first+int64(i), cellAt(target), len(p.columns), cellAt)
	}
}

// findLeaks marks the input columns that leak a target, and adds a warning for each leak.
func (p *Profiler) findLeaks(t *Table) {
	var inputs, targets []leak.Column
	for at, c := range t.Columns {
		switch column := (leak.Column{At: at, Name: c.Name, Type: c.Type}); {
		case c.Task != "":
			targets = append(targets, column)
		case c.Type != Ignore && !p.columns[at].target:
			inputs = append(inputs, column)
		}
	}

	for _, f := range p.sample.Find(inputs, targets) {
		for i, c := range f.Columns {
			if i == 0 || t.Columns[c.At].Leak == "" {
				t.Columns[c.At].Leak = f.How
			}
		}
		t.warnOf(finding.Leak, f.Columns[0].Name, "%s", f.Warning())
	}
}

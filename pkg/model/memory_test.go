package model

import (
	"strings"
	"testing"
)

func TestBatchesFitIntoMemory(t *testing.T) {
	p := open(t, "testdata/flats.safetensors", Options{}).parts
	for _, c := range []struct {
		free          float64
		threads, rows int
	}{{p.Plan.PredictMemory(1), 1, 1}, {2 * p.Plan.PredictMemory(10), 1, 10}, {8 * p.Plan.PredictMemory(10), 4, 10}, {1e12, 4, maxRows}} {
		if rows, err := p.rowsWithin(c.free, c.threads); rows != c.rows || err != nil {
			t.Errorf("%+v: %d rows, %v", c, rows, err)
		}
	}
	if _, err := p.rowsWithin(p.Plan.PredictMemory(1)-1, 1); err == nil || !strings.Contains(err.Error(), "to compute one record") {
		t.Error(err)
	}
}

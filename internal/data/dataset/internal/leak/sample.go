// Package leak detects target leakage in a table. A column can reveal a target through its values, through which of its
// values are missing, or through its words. Two columns can also reveal a target if their sum, difference or product
// equals it.
//
// The tests run on a sample of a few thousand rows. The sample depends only on the row numbers and the targets, so
// every reader of the same rows gets the same findings.
package leak

import (
	"math"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/stats"
)

const (
	minSampleRows  = 100
	maxSampleRows  = 4096
	maxSampleCells = 1 << 21
	maxTextBytes   = 256
	// The sample always keeps the first pinnedRows rows of each of the first pinnedClasses classes. Otherwise it could
	// miss a rare class.
	pinnedRows    = 2 * minEvidence
	pinnedClasses = 16
)

// If a table has more than maxColumns columns, only the first and last endColumns are sampled. Ids, targets and the
// columns that leak them are usually at the ends, with the measurements in between.
const (
	maxColumns = 8192
	endColumns = 500
)

// Place maps the index of a table column to the index of its cell in a sampled row. columns is the number of columns in
// the table. It returns -1 if the column is not sampled.
func Place(at, columns int) int {
	switch {
	case columns <= maxColumns || at < endColumns:
		return at
	case at < columns-endColumns:
		return -1
	}
	return at - columns + 2*endColumns
}

// Cell is the value of one field in a sampled row.
type Cell struct {
	Print  uint64  // fingerprint of the value; 0 if the value is missing
	Number float64 // NaN if the value is not a number
	text   *string // the first bytes of a text value; nil for other values
}

// Missing returns a cell without a value.
func Missing() Cell { return Cell{Number: math.NaN()} }

// Number returns a cell that holds the number v.
func Number(v float64) Cell {
	return Cell{Print: stats.FingerprintWord(math.Float64bits(v+0)) | 1, Number: v}
}

// Word returns a cell for a non-numeric value, such as a category, that is only compared for equality.
func Word(text string) Cell { return Cell{Print: stats.Fingerprint(text) | 1, Number: math.NaN()} }

// Text returns a cell for a text value. Its individual words are also tested for leaks.
func Text(text string) Cell {
	c := Word(text)
	c.text = new(strings.Clone(text[:min(len(text), maxTextBytes)]))
	return c
}

// Sample is a deterministic sample of a table's rows. It keeps a row if the hash of its row number has enough leading
// zero bits, and requires one more zero bit whenever it is full. The zero value is ready to use.
type Sample struct {
	rows    []row
	columns int // number of columns in the table
	zeros   int
	classes []uint64
	counts  [pinnedClasses]int
	pinned  int
}

type row struct {
	draw  uint64
	cells []Cell // cells holds the row's values. The function Place maps a table column to its index here.
}

// Add offers a row to the sample. The first two arguments are the row's number in the file and its first target value
// that is not missing. Add calls cellAt to read the row's fields only if it keeps the row.
func (s *Sample) Add(number int64, target Cell, columns int, cellAt func(column int) Cell) {
	draw := stats.FingerprintWord(uint64(number))
	if s.pin(target.Print) {
		draw = 0
	}
	if !s.takes(draw) {
		return
	}

	cells := make([]Cell, Place(columns-1, columns)+1)
	for at := range columns {
		if i := Place(at, columns); i >= 0 {
			cells[i] = cellAt(at)
		}
	}
	s.rows, s.columns = append(s.rows, row{draw, cells}), columns

	limit := s.pinned + min(maxSampleRows, max(maxSampleCells/len(cells), minSampleRows))
	for len(s.rows) > limit && s.zeros < 64 {
		s.zeros++
		s.rows = slices.DeleteFunc(s.rows, func(r row) bool { return !s.takes(r.draw) })
	}
}

func (s *Sample) takes(draw uint64) bool { return draw>>(64-s.zeros) == 0 }

// pin reports whether a row is one of the first few of its class, and so must always stay in the sample. If it is, pin
// counts the row.
func (s *Sample) pin(class uint64) bool {
	i := slices.Index(s.classes, class)
	if i < 0 && len(s.classes) < pinnedClasses {
		i = len(s.classes)
		s.classes = append(s.classes, class)
	}
	if i < 0 || s.counts[i] == pinnedRows {
		return false
	}

	s.counts[i]++
	s.pinned++
	return true
}

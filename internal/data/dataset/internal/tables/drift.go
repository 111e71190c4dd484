package tables

import (
	"math"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/domain/drift"
)

// This file finds the dates and years of a row that have moved on since training (see package drift). It looks only at
// that row and at the training set, so that a row's anomaly score never depends on the rows that come with it.

const (
	// maxYearsAhead is how far a date or a year may lie beyond the training set and still count as the passing of time.
	// A later value is more likely a typing error, such as 2052 for 2025.
	maxYearsAhead = 3
	yearSeconds   = 366 * 86400
	// All training values of a column of years lie between minYear and maxYear.
	minYear, maxYear = 1800, 2200
)

// yearName matches lowercase column names that contain the word for "year" in a common language.
var yearName = regexp.MustCompile(`year|yr|fy|jahr|jaar|ann[eé]e|ann?o|año|år|rok|год|年|년`)

// drifted returns the columns that have moved on in the row that was just encoded. Only anomaly models need them.
func (c *RowEncoder) drifted() drift.Columns {
	if !c.Opts.unlabelled || !c.Opts.scoresAnomalies() {
		return drift.Columns{}
	}

	var names []string
	for i := range c.Inputs {
		if col := &c.Inputs[i]; !isMissing(c.Rows, col.At, col.Type) && c.hasMovedOn(col) {
			names = append(names, col.Name)
		}
	}
	return drift.New(names)
}

// hasMovedOn reports whether col's value in the current row is a date or a year that follows those of the training set.
// The value must not be missing.
func (c *RowEncoder) hasMovedOn(col *csvColumn) bool {
	switch col.Type {
	case core.ColDate:
		return col.High < col.latest && col.latest <= col.High+maxYearsAhead*yearSeconds
	case core.ColNumber:
		year, err := c.Rows.Parse(col.At, c.Rows.Field(col.At))
		return err == nil && isYear(col.Low) && c.isComingYear(col, year, col.High)
	case core.ColCategory:
		year, err := strconv.ParseFloat(c.Rows.Field(col.At), 64)
		return col.isUnknown && err == nil && c.isComingYear(col, year, lastYear(col.Categories))
	}
	return false
}

// isComingYear reports whether year is one of the years after last, which is col's highest value in training.
//
// A price or a postal code can look like a year. The column's name, or a date in the same row, must therefore confirm
// that the column holds years.
func (c *RowEncoder) isComingYear(col *csvColumn, year, last float64) bool {
	if !isYear(last) || !isYear(year) || year <= last || year > last+maxYearsAhead {
		return false
	}
	return yearName.MatchString(unicode15.ToLower(col.Name)) || slices.ContainsFunc(c.Inputs, func(other csvColumn) bool {
		hasDate := other.Type == core.ColDate && !isMissing(c.Rows, other.At, other.Type)
		return hasDate && float64(time.Unix(int64(other.latest), 0).UTC().Year()) == year
	})
}

func isYear(v float64) bool { return v == math.Trunc(v) && minYear <= v && v <= maxYear }

// lastYear returns the latest year among the categories, or 0 if none of them is a year.
func lastYear(categories []string) (last float64) {
	for _, category := range categories {
		if year, err := strconv.ParseFloat(category, 64); err == nil && isYear(year) {
			last = max(last, year)
		}
	}
	return last
}

package display

import (
	"encoding/csv"
	"io"
)

// CSV writes rows in CSV format. Files and pipes receive the cells unchanged. On a terminal, control characters are
// escaped.
type CSV struct {
	rows     *csv.Writer
	terminal bool
}

// NewCSV returns a CSV writer. Call Flush after the last row.
func NewCSV(out io.Writer) *CSV { return &CSV{csv.NewWriter(Raw(out)), IsTerminal(out)} }

// Write adds a row.
func (c *CSV) Write(cells []string) error {
	if c.terminal {
		cells = oneLineEach(cells)
	}
	return c.rows.Write(cells)
}

// Flush writes the buffered rows.
func (c *CSV) Flush() error {
	c.rows.Flush()
	return c.rows.Error()
}

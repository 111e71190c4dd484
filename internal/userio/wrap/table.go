package wrap

import "strings"

const (
	columnGap = 2
	// minWrapped is the minimum width of a table column whose cells are wrapped.
	minWrapped = 30
)

// Table aligns rows in columns. Columns that do not fit within the given width continue in another table below, which
// repeats the first column. The last column of each table is wrapped if necessary.
func Table(rows [][]string, width int) (lines []string) {
	var widths []int
	for _, row := range rows {
		for c, cell := range row {
			if c == len(widths) {
				widths = append(widths, 0)
			}
			widths[c] = max(widths[c], length(cell))
		}
	}
	for from := 1; ; {
		to := fitting(widths, from, width)
		for _, row := range rows {
			lines = append(lines, rowLines(row, widths, from, to, width)...)
		}
		from = to
		if from >= len(widths) {
			return lines
		}
		lines = append(lines, "")
	}
}

// fitting decides which columns go into the next part of a table that is split to fit the given width. Each part
// repeats column 0, and then has consecutive columns from the given index on. fitting returns the index after the last
// of them. A part gets at least one column if any remain, even if that column is too wide.
func fitting(widths []int, from, width int) (to int) {
	if from >= len(widths) {
		return from
	}
	end := widths[0] + columnGap + widths[from]
	for to = from + 1; to < len(widths) && end+columnGap+min(widths[to], minWrapped) <= width; to++ {
		end += columnGap + widths[to]
	}
	return to
}

// rowLines formats one row of a table, which consists of its first cell and the cells in the range [from, to).
func rowLines(row []string, widths []int, from, to, width int) []string {
	if len(row) == 0 {
		return []string{""}
	}
	line, start := row[0], widths[0]+columnGap
	for c := from; c < min(to, len(row)); c++ {
		if start+length(row[c]) > width {
			return Paragraph(line, start, row[c], width)
		}
		line += strings.Repeat(" ", start-length(line)) + row[c]
		start += widths[c] + columnGap
	}
	return []string{strings.TrimRight(line, " ")}
}

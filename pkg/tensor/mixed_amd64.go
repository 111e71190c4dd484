//go:build !purego

package tensor

import "unsafe"

// arrangeGroups puts a panel into the order in which it is summed: group after group, each from its
// last word to its first. A Row has one word of each column.
func arrangeGroups[Row any](t *mixedTile) {
	panel, rows, to := unsafe.Slice((*Row)(t.b), t.words), unsafe.Slice((*Row)(t.c), t.words), 0
	copy(rows, panel)
	for group := range t.groups {
		for from := t.words - t.groups + group; from >= 0; from -= t.groups {
			panel[to] = rows[from]
			to++
		}
	}
}

package tables

import (
	"math"

	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/tablefile"
)

// rowKey stands for the key of a row in a JSON document, in place of the index of a column.
const rowKey = math.MaxInt

// keptColumns locates the fields of Record.Kept.
type keptColumns struct {
	at []int
	// withoutKeys is the error if at has rowKey, and the first row has no key.
	withoutKeys error
}

// findKept locates the columns to keep. In a table without such a column, "id" names the keys of the rows.
func findKept(rows *tablefile.Rows, names []string) (kept keptColumns, err error) {
	for _, name := range names {
		at, err := rows.Find([]string{name})
		if err != nil && name != "id" {
			return kept, err
		} else if err != nil {
			at, kept.withoutKeys = []int{rowKey}, err
		}
		kept.at = append(kept.at, at...)
	}
	return kept, nil
}

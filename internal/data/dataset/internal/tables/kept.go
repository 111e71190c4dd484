package tables

import (
	"math"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
)

// rowKey is a special column index that selects the key under which a row is stored in a JSON document.
const rowKey = math.MaxInt

// keptColumns holds the positions of the fields that are copied unchanged into Record.Kept, so that they can be shown
// beside a prediction.
type keptColumns struct {
	at []int
	// withoutKeys is the error to return if the user asked to keep the JSON key of each row, but the first row turns
	// out to have no key.
	withoutKeys error
}

// findKept returns the positions of the columns that the user wants to keep beside the predictions. If the table has no
// column called "id", that name selects the JSON key of each row.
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

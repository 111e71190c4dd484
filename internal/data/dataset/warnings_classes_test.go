package dataset

import (
	"fmt"
	"strings"
	"testing"
)

func TestStratifiedValidationMakesNoClassRare(t *testing.T) {
	for perClass, rare := range map[int]bool{9: true, 10: false} {
		table := lines("x,y", 12*perClass, func(i int) string { return fmt.Sprintf("%d.5,%c", i*7919%1009, 'a'+i%12) })
		spec := decodeSpec(t, map[string]any{"format": "csv", "train": "t.csv", "target": "y",
			"columns": map[string]any{"y": "category"}, "validation": map[string]any{"fraction": 0.1, "stratify": true}})

		_, seen, err := Inspect(t.Context(), spec, writeFiles(t, map[string][]byte{"t.csv": []byte(table)}))
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(seen.Warnings); strings.Contains(got, "some classes have very few records") != rare {
			t.Errorf("%d records per class: warnings %s", perClass, got)
		}
	}
}

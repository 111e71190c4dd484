package dataset

import (
	"fmt"
	"strings"
	"testing"
)

// The file is large enough for its rows to come from the cache, which skips those of other splits.
func TestHeldOutRecordsKeepTheirIDs(t *testing.T) {
	const rows = 12000
	var records []string
	for i := range rows {
		records = append(records, fmt.Sprintf(`"%d-a": {"x": %[1]d, "y": %d}%s`, i, i%7, strings.Repeat(" ", 80)))
	}
	root := writeFiles(t, map[string][]byte{"t.json": []byte("{" + strings.Join(records, ",") + "}")})
	spec, train, test := build(t, map[string]any{"format": "csv", "train": "t.json", "target": "y", "test": map[string]any{"fraction": 0.1}}, root)
	if columns := train.Fit.Columns; len(columns) != 1 || columns[0].Name != "x" {
		t.Errorf("the inputs are %v, want only x", columns)
	}

	s, err := StreamSplit(spec, root, test)
	if err != nil {
		t.Fatal(err)
	}
	s.Keep = []string{"x"}
	seen := 0
	err = s.Each(t.Context(), func(r *Record) error {
		if seen++; r.ID != r.Kept[0]+"-a" {
			return fmt.Errorf("record %s has the id %q", r.Kept[0], r.ID)
		}
		return nil
	})
	if err != nil || seen != rows/10 {
		t.Errorf("%d records, %v", seen, err)
	}
}

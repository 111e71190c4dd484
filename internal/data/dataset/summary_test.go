package dataset

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

// What a summary says of each format, and what is suspicious.
func TestSummary(t *testing.T) {
	var shops strings.Builder
	shops.WriteString("Shops of 2024;;;\nid;town;sales;size\n")
	for i := range 20 {
		town := []string{"Köln", "Bonn", "N/A", "bonn"}[i%4]
		fmt.Fprintf(&shops, "%d;%s;%d,%d €;%s\n", i+1, town, 10+i, i%7, []string{"1.250", "2.125", ""}[i%3])
	}
	shops.WriteString(";;;\nTotal;Köln;390,0 €;1.500\n")
	root := writeFiles(t, map[string][]byte{
		"shops.csv": []byte(shops.String()),
		"new.csv":   []byte("id,town,sales,size,staff\nx,Bonn,1500 €,1.5,3\n"),
		"mail.csv":  []byte("kind,text\nham,see you soon\nspam,you won a prize\nham,you know you do\n"),
		"new.txt":   []byte("kind,text\nham,quite other words\n"),
		"t.txt":     []byte("to be or not to be\n"),
		"images":    idxFile(ramp(24), 4, 2, 3), "labels": idxFile(labels(4, 3), 4),
	})
	var got strings.Builder
	for _, c := range []struct {
		name    string
		section map[string]any
	}{
		{"table", map[string]any{"format": "csv", "train": "shops.csv", "test": "new.csv", "target": "sales", "missing": "drop",
			"columns": map[string]any{"town": "category", "id": "ignore"}}},
		{"classes", map[string]any{"format": "csv", "train": "mail.csv", "test": "new.txt", "target": "kind",
			"columns": map[string]any{"kind": "category", "text": "text"}, "length": 3}},
		{"running text", map[string]any{"format": "text", "train": "t.txt", "tokens": "word", "length": 2}},
		{"images", idxSection},
	} {
		_, seen, err := Inspect(t.Context(), decodeSpec(t, c.section), root)
		if err != nil {
			t.Fatal(err)
		}
		text, err := json.MarshalIndent(seen, "", " ")
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&got, "# %s\n%s\n", c.name, text)
		for _, w := range seen.Warnings {
			fmt.Fprintln(&got, w)
		}
		fmt.Fprintln(&got)
	}
	golden(t, "summary.txt", got.String())
}

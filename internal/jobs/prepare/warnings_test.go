package prepare

import (
	"fmt"
	"strings"
	"testing"
)

// A batch_norm that sees few records at once learns badly, which nobody would notice.
func TestSmallBatchNorm(t *testing.T) {
	root := t.TempDir()
	table := "x,kind\n"
	for i := range 40 {
		table += fmt.Sprintf("%d,%c\n", i*i%37, 'a'+i%2)
	}
	writeTable(t, root, table)
	for _, c := range []struct{ model, batch, lanes, want string }{
		{"[{dense: 4}, batch_norm, {dense: 2}]", "32", "8", ""},
		{"[{dense: 4}, {batch_norm: {over: lane}}, {dense: 2}]", "32", "1", ""},
		{"[{dense: 4}, {batch_norm: {over: lane}}, {dense: 2}]", "32", "8", "lanes: the batch_norm layer 1 computes its statistics from only 4 records per lane"},
		{"[{dense: 4}, {batch_norm: {over: lane}}, {dense: 2}]", "8", "8", "computes its statistics from only one record per lane"},
		{"[{dense: 4}, batch_norm, {dense: 2}]", "4", "1", "global_batch: the batch_norm layer 1 computes its statistics from only 4 records per batch"},
		{"[{dense: 4}, {batch_norm: {lr_factor: 0}}, {dense: 2}]", "4", "1", ""},
		{"[{dense: 4}, batch_norm, {dense: 2}]", "13", "1", "drop_last: the last batch of an epoch has one record"},
	} {
		j, err := New(t.Context(), continuedJob(t, "x: number", c.model, "global_batch="+c.batch, "lanes="+c.lanes), root)
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(j.Notes(), "\n"); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%+v: notes %q", c, got)
		}
	}
}

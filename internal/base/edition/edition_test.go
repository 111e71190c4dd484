package edition

import (
	"strings"
	"testing"
)

func TestEveryDifferenceIsDescribed(t *testing.T) {
	for d, row := range table() {
		if row.release == "" || row.change == "" || row.touches == nil || row.until < 1 || row.until > Newest {
			t.Errorf("difference %d is incomplete: %+v", d, row)
		}
		if !Difference(d).In(Newest) || Difference(d).In(row.until) == row.kept {
			t.Errorf("difference %d applies to the wrong editions: %+v", d, row)
		}
	}
}

func TestReasonsNameOnlyWhatTouchesAJob(t *testing.T) {
	norm := map[string]bool{"batch_norm": true}
	for _, c := range []struct {
		edition int
		job     Job
		want    string
	}{
		{5, Job{}, "other scales"},
		{6, Job{}, ""},
		{7, Job{Kinds: norm, Lanes: 2}, ""},
		{7, Job{Kinds: norm, Lanes: 4}, "fixed point"},
		{8, Job{Kinds: norm, Lanes: 4}, ""},
		{8, Job{Kinds: norm, SingleRecordBatch: true}, "one record"},
		{9, Job{Kinds: norm, SingleRecordBatch: true}, ""},
		{8, Job{Kinds: map[string]bool{"muon": true}}, ""},
	} {
		got := strings.Join(Reasons(c.edition, c.job), "\n")
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("edition %d, %+v: got %q, want %q", c.edition, c.job, got, c.want)
		}
	}
}

package datacmd

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/submission/estimate"
)

func TestPrintDuration(t *testing.T) {
	var out strings.Builder
	err := printDuration(&out, &estimate.Report{AtMost: true, Estimates: []estimate.Estimate{
		{Machines: 1},
		{Machines: 8, LinkGbit: 1, Workers: 8, Seconds: 4e5, Limit: "lanes", Advice: "raise them"},
		{Machines: 8, LinkGbit: 10, Workers: 8, Seconds: 40000, Limit: "lanes", Advice: "raise them"},
		{Machines: 32, LinkGbit: 10, Workers: 32, Seconds: 130},
	}})
	want := `
estimated training time, from counted operations; early stopping may shorten it:
MACHINES    LINKS      WORKERS  TIME               LIMITED BY
this one    -          -        too little memory  -
8 like it   1 Gbit/s   8        4.6 days           too few lanes
8 like it   10 Gbit/s  8        11 h               too few lanes
32 like it  10 Gbit/s  32       2.2 min            -
too few lanes: raise them
`
	if diff := cmp.Diff(want, out.String()); err != nil || diff != "" {
		t.Errorf("%v (-want +got)\n%s", err, diff)
	}
}

func TestPrintDurationComparesAPlan(t *testing.T) {
	var out strings.Builder
	err := printDuration(&out, &estimate.Report{
		Unplanned: &estimate.Estimate{Machines: 1, Workers: 2, Seconds: 40},
		Estimates: []estimate.Estimate{
			{Machines: 1, Workers: 1, Seconds: 50},
			{Machines: 8, LinkGbit: 1, Workers: 4, Seconds: 20, Limit: "local_steps", Advice: "not printed"},
		},
		Plan: []estimate.Estimate{
			{Machines: 1, Cores: 16, Workers: 1, Seconds: 30},
			{Machines: 8, Cores: 16, LinkGbit: 10, Workers: 8, Seconds: 10, Limit: "global_batch", Advice: "plan again"},
		},
	})
	want := `
estimated training time, from counted operations:
JOB           MACHINES         LINKS      WORKERS  TIME  SPEEDUP  LIMITED BY
without plan  this one         -          2        40 s  1.0      -
with plan     this one         -          1        50 s  0.8      -
without plan  1 with 16 cores  -          1        30 s  1.0      -
with plan     8 with 16 cores  10 Gbit/s  8        10 s  3.0      small batch
small batch: plan again
`
	if diff := cmp.Diff(want, out.String()); err != nil || diff != "" {
		t.Errorf("%v (-want +got)\n%s", err, diff)
	}
}

func TestRecordCounts(t *testing.T) {
	for want, v := range map[string]checkedView{
		"9,000 training records":                            {Records: 9000},
		"9,000 training and 50 test records":                {Records: 9000, TestRecords: 50},
		"9,000 training and 20 validation records":          {Records: 9000, Validation: 20},
		"9,000 training, 20 validation and 50 test records": {Records: 9000, Validation: 20, TestRecords: 50},
	} {
		if got := v.recordCounts(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

package datacmd

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/app/estimate"
	"github.com/lockstep-ml/lockstep/pkg/job"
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
8 like it   1 Gbit/s   8        4.6 days           lanes
8 like it   10 Gbit/s  8        11 h               lanes
32 like it  10 Gbit/s  32       2.2 min            -
lanes: raise them
`
	if diff := cmp.Diff(want, out.String()); err != nil || diff != "" {
		t.Errorf("%v (-want +got)\n%s", err, diff)
	}
}

func TestPlannedTimesNoteComparesCores(t *testing.T) {
	for cores, differs := range map[int]bool{2: true, 16: false} {
		note := plannedTimesNote(&job.Scale{Cores: 16}, cores)
		if !strings.Contains(note, "without a plan") || strings.Contains(note, "16 cores, but") != differs {
			t.Errorf("%d cores: %s", cores, note)
		}
	}
}

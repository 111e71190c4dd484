package cli

import (
	"encoding/json"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/app/estimate"
)

func TestValidatePredictsTheDuration(t *testing.T) {
	out, err := typed(t, "validate", "--json", "../../../examples/digits/job.yaml")
	var got struct{ Duration estimate.Report }
	if err == nil {
		err = json.Unmarshal([]byte(out), &got)
	}
	if err != nil || !got.Duration.Timed || len(got.Duration.Estimates) != 5 {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, e := range got.Duration.Estimates {
		if e.Seconds < 948*e.StepSeconds || e.StepSeconds <= 0 || e.Machines == 32 && e.Limit == "" { // it has 8 lanes
			t.Errorf("%+v", e)
		}
	}
}

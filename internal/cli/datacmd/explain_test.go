package datacmd

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestReasonsStayBesideTheirValuesInANarrowTerminal(t *testing.T) {
	var out strings.Builder
	err := printSettings(&out, [][]string{
		{"SETTING", "VALUE", "ORIGIN", "REASON"},
		{"name", "penguins", "user", ""},
		{"data.validation.fraction", "0.1", "default", "the usual size of this split, at most about 20000 records"},
		{"data.columns.flipper_length_in_mm", "number", "default", "integers"},
	}, 80)

	want := `SETTING                                 ORIGIN AND REASON
name: penguins                          user
data.validation.fraction: 0.1           default: the usual size of this split,
                                        at most about 20000 records
data.columns.flipper_length_in_mm: number
                                        default: integers
`
	if diff := cmp.Diff(want, out.String()); err != nil || diff != "" {
		t.Errorf("%v (-want +got)\n%s", err, diff)
	}
}

package job

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/nn"
)

func TestANewerEditionIsTheOnlyProblem(t *testing.T) {
	_, err := Decode("job.yaml", []byte("edition: 99\nnovelty: true\n"), nil)
	if err == nil || !strings.Contains(err.Error(), "install a newer release") || strings.Contains(err.Error(), "novelty") {
		t.Errorf("got %v", err)
	}
}

// A resolved job leaves out the fields that have their schema's default, so its model depends on those defaults.
func TestReleasedDefaultsStay(t *testing.T) {
	present := slices.Concat(defaultLines("", Schema()), defaultLines("every layer: ", nn.LayerFields()))
	for _, e := range (Reader{}).Catalogue() {
		present = append(present, defaultLines(e.Class+" "+e.Name+": ", e.Fields)...)
	}

	released, err := os.ReadFile("testdata/defaults.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(released)) {
		if !slices.Contains(present, line) {
			t.Errorf("keep this default, and let resolving write a better value into new jobs: %s", line)
		}
	}
}

func defaultLines(place string, fields []nn.Field) (lines []string) {
	for _, f := range fields {
		if f.Default != nil {
			lines = append(lines, fmt.Sprintf("%s%s = %q\n", place, f.Name, fmt.Sprint(f.Default)))
		}
		lines = append(lines, defaultLines(place+f.Name+".", f.Fields)...)
	}
	return lines
}

package cli

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
)

// The JSON form is a list of objects. Each has a name, a kind, a summary and a list of fields,
// which may be empty. Layers also have their shapes.
func TestLayersForPrograms(t *testing.T) {
	out, err := typed(t, "layers", "--json")
	if err != nil {
		t.Fatal(err)
	}
	var all []struct {
		Name, Kind, Summary, Shapes string
		Fields                      *[]map[string]any
	}
	if err := json.Unmarshal([]byte(out), &all); err != nil {
		t.Fatal(err)
	}
	kinds := map[string]int{}
	for _, e := range all {
		kinds[e.Kind]++
		layer := e.Kind == "layer" || e.Kind == "activation"
		if e.Name == "" || e.Summary == "" || e.Fields == nil || layer != (e.Shapes != "") {
			t.Errorf("%+v", e)
		}
	}
	for _, kind := range strings.Fields("layer activation loss optimizer schedule metric augmentation recipe") {
		if kinds[kind] < 5 {
			t.Errorf("%d of kind %s", kinds[kind], kind)
		}
	}
	if out, err := typed(t, "layers"); err != nil || !strings.Contains(out, "filters=? kernel=3") || !strings.Contains(out, "(a, b) -> (b, a)") {
		t.Errorf("%v: the list has no defaults or no shapes:\n%s", err, out)
	}
}

func TestLayersNamesTheNearest(t *testing.T) {
	for given, want := range map[string]string{"dens": `did you mean "dense"?`, "conv": `did you mean "conv`, "zebra": "`lockstep layers` lists all"} {
		_, err := typed(t, "layers", given)
		if !usererr.IsUsage(err) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v, want a usage error with %q", given, err, want)
		}
	}
}

func TestLayersFitEightyColumns(t *testing.T) {
	commands := [][]string{{"layers"}}
	for _, name := range []string{"lstm", "series", "gan", "repeat"} {
		commands = append(commands, []string{"layers", name})
	}
	for _, args := range commands {
		out, err := typed(t, args...)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.SplitSeq(out, "\n") {
			if n := len([]rune(line)); n > 80 {
				t.Errorf("%v: %d columns: %s", args, n, line)
			}
		}
	}
}
